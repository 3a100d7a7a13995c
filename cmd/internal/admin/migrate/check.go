package migrate

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// Report says what would block, or change with, the migration of a running RabbitMQ.
type Report struct {
	Version  string    `json:"version"` // RabbitMQ's version
	InTheWay []Finding `json:"in_the_way"`
	Differs  []Finding `json:"differs"` // features that work, but differently from RabbitMQ
	Clients  []Client  `json:"clients"`
	Queues   int       `json:"queues"`
	Messages uint64    `json:"messages"`
	Bytes    uint64    `json:"bytes"` // total size of the message bodies
	Seconds  float64   `json:"seconds"`
	// NotCarried are the uses of RabbitMQ in which an application may miss messages while two brokers share them. With
	// Caveats, all messages arrive, but with a difference.
	NotCarried []Finding `json:"not_carried"`
	Caveats    []Finding `json:"caveats"`
	// Unseen are further uses that are not carried. Only the operator can tell whether they occur.
	Unseen []Finding `json:"unseen"`
	// Switches are those of RabbitMQ's keys on which applications may rely, and that the check has not seen.
	Switches []Finding `json:"switches"`
	// Settings are the equivalents of RabbitMQ's configuration, without passwords, if it was given.
	Settings map[string]string `json:"settings,omitempty"`
	// OlderRules are the settings that restore the rules of RabbitMQ's version for its present queues. An import applies them.
	OlderRules map[string]string `json:"older_rules,omitempty"`
	// Ignored are the keys of that configuration that have no effect here.
	Ignored []string `json:"ignored,omitempty"`
	// Logins are the translated login settings, if RabbitMQ's settings file was given.
	Logins *rabbitconf.Translation `json:"logins,omitempty"`
	// Trials are the results of sample logins with the translated login settings.
	Trials []Trial `json:"trials,omitempty"`

	defined api.Definitions // the definitions exported from RabbitMQ
}

// Finding is a blocker of the migration, or a difference from RabbitMQ.
type Finding struct {
	What   string `json:"what"`
	Remedy string `json:"remedy"` // for a difference: how this broker behaves
	// Objects has all objects of a usage that is not carried, or has a caveat.
	Objects []string `json:"objects,omitempty"`
}

func finding(what, remedy string) Finding { return Finding{What: what, Remedy: remedy} }

// Conservative transfer rates, from which the duration of a migration is estimated.
const (
	messagesPerSecond = 5_000
	bytesPerSecond    = 20 << 20
)

// Get returns the body of the response to a GET request to a management API.
type Get func(path string) ([]byte, error)

// Check examines a running RabbitMQ for migration blockers and differences. Its definitions are
// validated against rules, as for a new cluster. conf is the translation of its configuration, or
// nil.
func Check(get Get, rules definitions.State, conf *rabbitkeys.Result) (*Report, error) {
	rules.Vhost = func(name string) (definitions.Vhost, bool) { return definitions.Vhost{}, name == "/" }
	b, err := readBroker(get)
	if err != nil {
		return nil, err
	}
	var vhosts []vhost
	if err := into(get, "/api/vhosts?columns=name,tracing", &vhosts); err != nil {
		return nil, err
	}
	plan, err := definitions.Check(b.file, rules, true)
	if err != nil {
		return nil, err
	}
	r := &Report{Version: b.Version, Queues: len(b.queues), InTheWay: []Finding{}, Differs: []Finding{}, Clients: clientsOf(b.connections)}
	r.defined = *b.definitions
	r.OlderRules = map[string]string{}
	r.NotCarried = b.notCarried()
	r.Caveats = b.findSplits(caveats)
	r.Unseen = unseen
	for _, fault := range plan.LeftOut {
		r.InTheWay = append(r.InTheWay, finding(fault, "change it in RabbitMQ, or skip it with migrate import --skip-refused"))
	}
	for _, q := range b.queues {
		r.Messages += q.Messages
		r.Bytes += q.Bytes
	}
	r.Seconds = max(float64(r.Messages)/messagesPerSecond, float64(r.Bytes)/bytesPerSecond)
	r.InTheWay = append(r.InTheWay, slices.Concat(b.filledStreams(), foreign(b.connections), b.refusedRetries(), b.crowdedVhosts())...)
	r.Differs = append(r.Differs, slices.Concat(
		b.unknownVersion(),
		differencesOf(b.withPolicies()),
		bridgeFindings(b.definitions.Parameters),
		firehoses(vhosts),
		otherPlugins(b.plugins),
		protocolPlugins(b.plugins))...)
	r.addConfiguration(b.plugins, conf)
	r.InTheWay = append(r.InTheWay, shardedExchanges(b)...)
	r.addRules(b)
	return r, nil
}

func (b *broker) filledStreams() (list []Finding) {
	for _, q := range b.queues {
		if q.isStream() && q.Messages > 0 {
			list = append(list, finding(fmt.Sprintf("queue %s is a stream with %s", called(q.Name, q.Vhost), plural(q.Messages, "message")),
				"a stream's messages are not migrated: switch its publishers first, and its readers once they have read everything"))
		}
	}
	return list
}

// Duration is how long the messages take to move.
func (r *Report) Duration() time.Duration {
	return max(time.Second, time.Duration(r.Seconds*float64(time.Second))).Round(time.Second)
}

func into(get Get, path string, to any) error {
	text, err := get(path)
	if err == nil {
		err = jsontext.Explain(json.Unmarshal(text, to))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

type queue struct {
	Name, Vhost, Type string
	Exclusive         bool
	Durable           bool
	AutoDelete        bool `json:"auto_delete"`
	Consumers         int
	Counters          object `json:"message_stats"`
	Messages          uint64
	Bytes             uint64 `json:"message_bytes"`
	Arguments         object
	Policy            object `json:"effective_policy_definition"`

	migrating    bool // a migration runs in the queue's vhost
	applications int  // the consumers without the migration's
}

// object is a JSON object of RabbitMQ's API. Some versions write an empty one as a list.
type object map[string]json.RawMessage

func (o *object) UnmarshalJSON(text []byte) error {
	if text[0] != '{' {
		return nil
	}
	return json.Unmarshal(text, (*map[string]json.RawMessage)(o))
}

var supportedProtocol = regexp.MustCompile(`^(AMQP|Direct|(Web )?(MQTT|STOMP)) `)

// foreign returns a finding for each unsupported protocol that a connected client uses.
func foreign(all []connection) (list []Finding) {
	by := map[string][]string{}
	for _, c := range all {
		if c.Protocol != "" && !supportedProtocol.MatchString(c.Protocol) { // without statistics, RabbitMQ names none
			by[c.Protocol] = append(by[c.Protocol], c.Name)
		}
	}
	for protocol, names := range by {
		list = append(list, finding(fmt.Sprintf("%s over %s",
			some(len(names), "client", names[0]), protocol),
			"switch these clients to AMQP 0-9-1 or 1.0"))
	}
	slices.SortFunc(list, func(a, b Finding) int { return strings.Compare(a.What, b.What) })
	return list
}

// some formats a count with an example, as in "2 clients (such as NAME)".
func some(n int, what, such string) string {
	if n > 1 {
		such = "such as " + such
	}
	return fmt.Sprintf("%s (%s)", plural(uint64(n), what), such)
}

var pluralPredicates = strings.NewReplacer(
	"that is ", "that are ", "and has ", "and have ", "and keeps ", "and keep ", "by its ", "by their ",
	"that rejects", "that reject", "that deduplicates", "that deduplicate", "that dead-letters", "that dead-letter")

func plural(n uint64, what string) string {
	if n == 1 {
		return "1 " + what
	}
	// The first word of the phrase is its noun.
	word, rest, _ := strings.Cut(what, " ")
	if stem, y := strings.CutSuffix(word, "y"); y {
		word = stem + "ie"
	}
	return strings.TrimSpace(fmt.Sprintf("%d %ss %s", n, word, pluralPredicates.Replace(rest)))
}

// differencesOf returns a finding for each kind of definition that behaves differently on this
// broker.
func differencesOf(d *api.Definitions) (list []Finding) {
	for _, x := range differences {
		if n, such := x.find(d); n > 0 {
			list = append(list, finding(some(n, x.what, such), x.here))
		}
	}
	return list
}
