package rabbitkeys

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

type entry = rabbitfile.Entry

// Node describes the node for which a configuration is translated.
type Node struct {
	Own         map[string]string // Understudy's own settings that were given; "" is off
	Data        string            // the data directory; "" if no node is started, as in "migrate check"
	Hostname    string
	MemoryBytes uint64
	Ceilings    map[string]int64     // the highest values of some settings
	AskIssuer   rabbitconf.AskIssuer // may be nil
}

// Result is a translated configuration.
type Result struct {
	Settings map[string]Setting      // by Understudy's names
	Ignored  []string                // the keys that have no effect
	Findings []Finding               // the keys that cannot be honoured
	Warnings []string                // about values that may not be what was intended
	Logins   *rabbitconf.Translation // nil for a node with only local users

	// The remaining fields have no setting.
	Parameters       []api.GlobalParameter // with their secrets
	UserTags         *string               // of the default user, separated by commas; nil for administrator
	UserPermissions  *api.Permission       // of the default user, without its name and vhost; nil for all
	UserVhosts       []string              // further vhosts of a new cluster, in which the default user has all permissions
	OnlyDefinedUsers bool                  // the users of the definitions replace the default user
	External         bool                  // clients may log in with their certificates
	ImpliedSecret    bool                  // peer-secret is the Erlang cookie, and no setting says whether it is optional
	OnlyTLS13        []string              // the listeners that refuse TLS 1.2, by the setting of their certificate
	ChainLength      int                   // the most certificates in an AMQP client's chain, with the root; 0 for any number
	Formation        *discovery.Plan       // how the node finds its cluster; nil if it opens no port for that
	DataPlaces       []string              // the directories that variables name for RabbitMQ's data
}

// Setting is the value of one of Understudy's settings, and the place that it came from.
type Setting struct{ Text, Origin string }

// Finding is a part of a configuration that cannot be honoured.
type Finding struct {
	Key, Origin, Remedy string
	Blocker             bool // it concerns security, access or data
}

// Subject returns the key and its place.
func (f Finding) Subject() string {
	if f.Origin == "" || f.Origin == f.Key {
		return f.Key
	}
	return f.Key + " (" + f.Origin + ")"
}

func (f Finding) String() string { return f.Subject() + " cannot be honoured: " + f.Remedy }

// Matches reports whether a pattern, in which * is any text, names the finding's key or a section
// above it.
func (f Finding) Matches(pattern string) bool {
	return glob(pattern, f.Key) || glob(pattern+".*", f.Key)
}

type translator struct {
	Result
	Node
	entries     rabbitfile.Entries // those whose outcome is applied
	used        map[string]bool
	pluginNames []string // as in enabled_plugins
	faults      []error
}

// steps translate the keys that are applied. A key that no step uses, such as a certificate
// without a TLS listener, is listed as ignored.
var steps = []func(*translator){
	(*translator).amqpListeners,
	(*translator).frontEndListeners,
	(*translator).webOrigins,
	(*translator).clientTLS,
	(*translator).anonymousUser,
	(*translator).mqtt,
	(*translator).stomp,
	(*translator).adminListeners,
	(*translator).metrics,
	(*translator).defaultUser,
	(*translator).passwordHashing,
	(*translator).otherLogins,
	(*translator).loopbackUsers,
	(*translator).mechanisms,
	(*translator).logins,
	(*translator).definitions,
	(*translator).limits,
	(*translator).alarms,
	(*translator).messages,
	(*translator).cookie,
	(*translator).peerTLS,
	(*translator).cluster,
	(*translator).zone,
	(*translator).places,
	(*translator).logs,
	(*translator).plugins,
}

// Translate translates a configuration. The error lists the values that RabbitMQ would refuse too.
func Translate(all rabbitfile.Entries, n Node) (*Result, error) {
	t := &translator{Node: n, entries: rabbitfile.Entries{}, used: map[string]bool{}}
	t.Settings = map[string]Setting{}
	for _, e := range all.Below(rabbitfile.Plugin) {
		t.pluginNames = append(t.pluginNames, strings.TrimPrefix(e.Key, rabbitfile.Plugin))
	}
	for _, e := range all.Below("") {
		if section, _, _ := strings.Cut(e.Key, "."); t.isOff(section) {
			continue
		}
		switch r := rowOf(e); r.outcome {
		case applied:
			t.entries[e.Key] = e
		case problem, blocker:
			t.report(r.outcome, e, r.text)
		}
	}
	for _, step := range steps {
		step(t)
	}
	for _, e := range all.Below("") {
		if !t.used[e.Key] {
			t.Ignored = append(t.Ignored, e.Key)
		} else if e.Quoted && rabbitconf.IsSecret(e.Key) {
			t.Warnings = append(t.Warnings, originOf(e)+": the double quotes are removed, but RabbitMQ keeps them as part of the value")
		}
	}
	return &t.Result, errors.Join(t.faults...)
}

func originOf(e entry) string {
	if e.Origin == e.Key {
		return e.Key
	}
	return e.Key + " in " + e.Origin
}

func (t *translator) report(o outcome, e entry, remedy string) {
	t.used[e.Key] = true
	f := Finding{e.Key, e.Origin, strings.ReplaceAll(remedy, "`", ""), o == blocker}
	if !slices.Contains(t.Findings, f) {
		t.Findings = append(t.Findings, f)
	}
}

func (t *translator) invalid(e entry, expected string) {
	t.faults = append(t.faults, fmt.Errorf("%s: %q is not %s", originOf(e), e.Value, expected))
}

// get returns the entry of the first key that is set, or the zero entry.
func (t *translator) get(keys ...string) entry {
	for _, key := range keys {
		if e, ok := t.entries[key]; ok {
			t.used[key] = true
			return e
		}
	}
	return entry{}
}

func isSet(e entry) bool { return e.Key != "" }

// items returns the entries below a key, and one entry to name as their origin. The list is empty
// if the key itself is "none".
func (t *translator) items(key string) (list []entry, origin entry) {
	if e := t.get(key); isSet(e) {
		if e.Value != "none" {
			t.invalid(e, "none: list the values as "+key+".NAME")
		}
		return nil, e
	}
	list = t.entries.Below(key + ".")
	for _, e := range list {
		item := t.get(e.Key)
		origin = cmp.Or(origin, item)
	}
	return list, origin
}

func hasValue(list []entry, values ...string) bool {
	return slices.ContainsFunc(list, func(e entry) bool { return slices.Contains(values, e.Value) })
}

// isOn reports whether an entry is set to true.
func (t *translator) isOn(e entry) bool {
	on, ok := units.Switch(e.Value)
	if isSet(e) && !ok {
		t.invalid(e, "true or false")
	}
	return on
}

// owns reports whether one of the settings was given to Understudy itself.
func (t *translator) owns(settings ...string) bool {
	return slices.ContainsFunc(settings, func(name string) bool {
		_, given := t.Own[name]
		return given
	})
}

// value returns the value that a setting has so far.
func (t *translator) value(setting string) string {
	return cmp.Or(t.Own[setting], t.Settings[setting].Text)
}

// set gives a setting a text that comes from an entry, if that entry is set.
func (t *translator) set(setting, text string, from entry) {
	switch {
	case t.owns(setting):
		delete(t.used, from.Key)
	case isSet(from):
		t.Settings[setting] = Setting{text, originOf(from)}
	}
}

// carry gives a setting the value of the first key that is set.
func (t *translator) carry(setting string, keys ...string) {
	e := t.get(keys...)
	t.set(setting, e.Value, e)
}

// choose gives a setting the equivalent of an entry's keyword.
func (t *translator) choose(setting string, e entry, equivalents map[string]string) {
	if text, ok := equivalents[e.Value]; ok {
		t.set(setting, text, e)
	} else if isSet(e) {
		t.invalid(e, "one of "+strings.Join(slices.Sorted(maps.Keys(equivalents)), ", "))
	}
}
