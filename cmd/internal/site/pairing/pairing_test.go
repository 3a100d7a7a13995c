package pairing

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
)

func TestEveryTruncationOrChangeOfAnInvitationIsRefusedWithoutQuotingIt(t *testing.T) {
	v := invitation{Cluster: "c", Secret: "the secret", Nodes: []api.PairNode{{ID: 1, Key: "k", Address: "h:1"}}}
	text := v.text()
	if got, err := parseInvitation(" " + text[:40] + "\r\n" + text[40:] + "\n"); err != nil || got.Secret != v.Secret {
		t.Fatalf("a wrapped invitation: %v", err)
	}
	for i := range text {
		for _, bad := range []string{text[:i], text[:i] + "!" + text[i+1:], text[:i] + text[i+1:], text + text} {
			if _, err := parseInvitation(bad); err == nil || strings.Contains(err.Error(), text[30:40]) {
				t.Fatalf("%q: %v", bad, err)
			}
		}
	}
	if _, err := readInvitation(platform.Host{}, text); err == nil || strings.Contains(err.Error(), text[30:40]) {
		t.Errorf("an invitation in place of a path: %v", err)
	}
}

func TestViewsOfAPairConvergeInAnyOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	nodes := func() (list []api.PairNode) {
		for range random.IntN(4) {
			list = with(list, api.PairNode{ID: random.Uint64N(3) + 1, Key: []string{"", "a", "b"}[random.IntN(3)], Address: "h:1"})
		}
		return mergeNodes(list, nil)
	}
	view := func() api.Pair {
		return api.Pair{Nodes: nodes(), Other: api.PairSite{Epoch: random.Uint64N(3), Nodes: nodes()}, Follows: random.IntN(2) == 0}
	}
	for range 2000 {
		a := view()
		b := view()
		c := view()
		x, y := merge(merge(a, b), c), merge(b, merge(c, merge(a, a)))
		if !bytes.Equal(encode(x), encode(y)) {
			t.Fatalf("%s\n%s", encode(x), encode(y))
		}
	}
}

func TestTwoSitesOfTheLargestSizeFitTheRegisterAndAnInvitation(t *testing.T) {
	var all, nodes []api.PairNode
	for id := range uint64(3 * placement.NodesMax) {
		n := api.PairNode{ID: id + 1, Version: 1}
		if id%3 == 0 { // the others were removed
			n.Key, n.Address = digest(encode(id)), strings.Repeat("h", nameBytesMax-len(digest(nil)))
			nodes = append(nodes, n)
		}
		all = append(all, n)
	}
	all = mergeNodes(all, nil)
	if i := slices.IndexFunc(nodes, func(n api.PairNode) bool { return !pinned(all, n.Key) }); i >= 0 {
		t.Errorf("node %d is not pinned", nodes[i].ID)
	}
	r := register{Pair: api.Pair{Nodes: all, Other: api.PairSite{Nodes: all}}}
	r.Invitations = slices.Repeat([]issued{{ID: digest(nil), Members: slices.Repeat([]uint64{1000}, len(nodes))}}, invitationsMax)
	if size, text := len(encode(r)), (invitation{Nodes: nodes}).text(); size > registerBytes || len(text) > invitationBytesMax {
		t.Errorf("the register has %d bytes, and the invitation %d", size, len(text))
	}
}

func TestAnInvitationAdmitsEachNodeOfOneClusterOnce(t *testing.T) {
	r := register{Invitations: []issued{{ID: digest([]byte("s")), Expires: 100}, {ID: digest([]byte("t")), Expires: 300}}}
	for _, step := range []struct {
		secret, key string
		node        uint64
		at          int64
		want        string
		final       bool
	}{
		{"guess", "a", 1, 0, "does not know", true},
		{"s", "a", 1, 101, "expired at", true},
		{"s", "b", 2, 0, "node 1 of this site", false},
		{"s", "a", 1, 0, "", false},
		{"s", "a", 1, 200, "", false}, // a repeated redemption succeeds even after the expiry
		{"s", "x", 1, 0, "used by a node 1", true},
		{"s", "b", 2, 100, "", false},
		{"s", "c", 3, 101, "--join", true},
		{"t", "y", 1, 200, "paired with another cluster", true},
		{"s", "a", 1, 0, "", false},
	} {
		_, err := r.redeem(redemption{
			Secret:  step.secret,
			Node:    step.node,
			Members: []uint64{1, 2, 3},
			Cluster: "c",
		}, step.key, time.UnixMilli(step.at))
		if (err == nil) != (step.want == "") || (err != nil && !strings.Contains(err.Error(), step.want)) ||
			errors.As(err, new(refusal)) != step.final {
			t.Fatalf("%+v: %v", step, err)
		}
		if pinned(r.Pair.Other.Nodes, step.key) != (err == nil) {
			t.Fatalf("%+v: pinned are %v", step, r.Pair.Other.Nodes)
		}
	}
}

func keyring(t *testing.T) *Keyring {
	t.Helper()
	dir, err := datadir.Open(nil, t.TempDir(), datadir.Program{Version: "test", Level: entry.Level})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	k, err := Open(dir)
	if err == nil {
		err = k.Adopt(api.Pair{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func (k *Keyring) pin(t *testing.T, epoch uint64, other *Keyring) {
	if err := k.Adopt(api.Pair{Other: api.PairSite{Epoch: epoch, Nodes: []api.PairNode{{ID: 1, Key: other.key()}}}}); err != nil {
		t.Fatal(err)
	}
}

func TestTheKeyIsKeptInADirectoryOfItsOwner(t *testing.T) {
	k := keyring(t)
	again, err := Open(k.dir)
	if err != nil || again.key() != k.key() {
		t.Errorf("after a restart: %v", err)
	}
	if info, err := os.Stat(k.dir.Path(Dir)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

// In this test the link's handler admits every caller, as it does when a CA verifies the
// certificates.
func TestOnlyPinnedKeysPassOnASharedPortAndItsOtherCallersAreServedAsBefore(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		server := keyring(t)
		friend := keyring(t)
		stranger := keyring(t)
		certificate := keyring(t)
		server.pin(t, 1, friend)
		friend.pin(t, 1, server)
		stranger.pin(t, 1, server)
		cfg := config.Default()
		configured := certificate.clientTLS(func(c *tls.ConnectionState) bool { return peerKey(c) == certificate.key() })
		configured.ServerName = ""
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if scheme == "https" {
			cfg.LinkTLSCert = "set"
		}
		if l = NewPort(platform.Host{}, server, &cfg).Share(l); scheme == "https" {
			l = tls.NewListener(l, server.ShareTLS(certificate.serverTLS()))
		}
		s := New(Options{Keys: server, Groups: groups.New(1, 1, nil), Logger: slog.New(slog.DiscardHandler)})
		web := &http.Server{
			Handler:  s.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})),
			ErrorLog: log.New(io.Discard, "", 0),
		}
		go web.Serve(l)
		defer web.Close()
		status := func(c *http.Client, scheme string) int {
			r, err := c.Get(scheme + "://" + l.Addr().String() + "/link/v1/read")
			if err != nil {
				return 0
			}
			r.Body.Close()
			return r.StatusCode
		}
		open := newClient(platform.Host{}, friend.ClientTLS())
		got := [5]int{
			status(open, "https"),
			status(newClient(platform.Host{}, stranger.ClientTLS()), "https"),
			status(newClient(platform.Host{}, certificate.ClientTLS()), "https"),
			status(newClient(platform.Host{}, configured), scheme),
		}
		server.pin(t, 2, stranger)
		if got[4] = status(open, "https"); got != [5]int{200, 403, 0, 200, 403} {
			t.Errorf("%s: pinned, not pinned, distrusting, configured, replaced: %v", scheme, got)
		}
	}
}

func TestTheLinkAddressFollowsFromTheSettings(t *testing.T) {
	for _, c := range []struct{ peer, link, listen, advertised string }{
		{"10.0.0.1:7400", "", "10.0.0.1:7500", "10.0.0.1"},
		{"a:7402", "", "a:7502", "a"},
		{"a:7400", ":9", ":9", "a"},
		{"127.0.0.1:7400", "b:9", "b:9", "b"},
		{"0.0.0.0:7400", "", "0.0.0.0:7500", ""},
	} {
		p := NewPort(platform.Host{}, nil, &config.Config{NodeID: 1, Peer: c.peer, Link: c.link})
		if host, port := p.listenAddress(); net.JoinHostPort(host, port) != c.listen || p.advertisedHost(host) != c.advertised {
			t.Errorf("%+v: %s, %s, %s", c, host, port, p.advertisedHost(host))
		}
	}
}

func TestSpentInvitationsVoidNoValidOne(t *testing.T) {
	const now, later = 100, 200
	valid := issued{ID: "valid", Expires: later}
	paired := issued{ID: "paired", Expires: later, Cluster: "c", Members: []uint64{1}}
	former := issued{ID: "former", Expires: later, Cluster: "b", Members: []uint64{7}}
	pairing := paired
	pairing.Members = []uint64{1, 2}
	for name, x := range map[string]struct {
		first     []issued
		forgotten string
	}{
		"an expired one":                 {[]issued{valid, paired, {ID: "expired", Expires: now - 1}}, "expired"},
		"a former site's":                {[]issued{valid, paired, former}, "former"},
		"the paired site's, if complete": {[]issued{valid, paired}, "paired"},
		"else the oldest":                {[]issued{valid, pairing}, "valid"},
	} {
		r := register{Pair: api.Pair{Other: api.PairSite{Invitation: "paired", Nodes: []api.PairNode{{ID: 1}}}}, Invitations: x.first}
		for i := range invitationsMax + 1 - len(x.first) {
			r.issue(issued{ID: strings.Repeat("n", i+1), Expires: later}, time.UnixMilli(now))
		}
		if len(r.Invitations) != invitationsMax || slices.ContainsFunc(r.Invitations, func(i issued) bool { return i.ID == x.forgotten }) {
			t.Errorf("%s should make way, but these are remembered: %+v", name, r.Invitations)
		}
	}
}
