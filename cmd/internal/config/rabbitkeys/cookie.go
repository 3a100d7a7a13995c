package rabbitkeys

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// cookie makes the Erlang cookie the secret of the peer port. A node that has peer-tls-cert or
// ignores erlang.cookie does without, as released versions do.
func (t *translator) cookie() {
	if t.hasSecret() || t.Own["peer-tls-cert"] != "" || t.ignoresCookie() {
		return
	}
	e := t.get("RABBITMQ_ERLANG_COOKIE", "RABBITMQ_ERL_COOKIE", rabbitfile.SetCookie, rabbitfile.Cookie)
	if strings.TrimSpace(e.Value) != "" && t.Data != "" { // "migrate check" prints the settings
		t.set("peer-secret", e.Value, e)
		t.ImpliedSecret = !t.owns("peer-secret-optional")
	}
}

func (t *translator) ignoresCookie() bool {
	ignore := strings.FieldsFunc(t.Own["rabbitmq-ignore"], func(r rune) bool { return strings.ContainsRune(", \t\n", r) })
	return slices.ContainsFunc(ignore, Finding{Key: rabbitfile.Cookie}.Matches)
}

// hasSecret reports whether the node has a secret for its peers.
func (t *translator) hasSecret() bool {
	return cmp.Or(t.value("peer-secret"), t.Own["peer-secret-file"]) != ""
}

// protectPeers reports a blocker if nothing protects the port of a node that has peers. "migrate
// check" does not know the cookie of the node's host.
func (t *translator) protectPeers(origin entry) {
	if t.hasSecret() || t.Own["peer-tls-cert"] != "" || t.Data == "" {
		return
	}
	if file, found := t.entries[rabbitfile.Cookie]; found && file.Value == "" {
		t.report(blocker, file, "the cookie's file is empty or unreadable: write the cookie into it, and give the node's user access")
		return
	}
	t.report(blocker, entry{Key: rabbitfile.Cookie, Origin: origin.Origin},
		"no cookie protects the port between the nodes: give all nodes the same RABBITMQ_ERLANG_COOKIE or peer-secret")
}
