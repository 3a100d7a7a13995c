package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// version is a version of RabbitMQ: its major, minor and patch numbers.
type version [3]int

// parseVersion reads a version such as 3.13.7 or 4.1.0+beta.2. An unknown version counts as the last of
// RabbitMQ 3, which most users run.
func parseVersion(text string) (v version) {
	if n, _ := fmt.Sscanf(text, "%d.%d.%d", &v[0], &v[1], &v[2]); n < 2 { // the patch number may be missing
		return version{3, 13, 7}
	}
	return v
}

func (v version) before(other version) bool { return slices.Compare(v[:], other[:]) < 0 }

// within reports whether a version is in a range that excludes until. A zero bound is no bound.
func (v version) within(from, until version) bool {
	return !v.before(from) && (until == version{} || v.before(until))
}

// newestKnown is the last release series of RabbitMQ that the rules cover.
var newestKnown = version{4, 4}

// unknownVersion returns a warning if the rules may not cover the broker's version.
func (b *broker) unknownVersion() []Finding {
	series := version{b.version[0], b.version[1]}
	switch {
	case !strings.HasPrefix(b.Version, series.series()):
		return []Finding{finding(fmt.Sprintf("RabbitMQ's version %q cannot be read", b.Version), "the check assumes "+series.series())}
	case newestKnown.before(series):
		return []Finding{finding(
			fmt.Sprintf("RabbitMQ %s is newer than this check, which knows versions up to %s", series.series(), newestKnown.series()),
			"later changes are not listed: read RabbitMQ's release notes, or use a newer Understudy",
		)}
	}
	return nil
}

func (v version) series() string { return fmt.Sprintf("%d.%d", v[0], v[1]) }

// rule is a behaviour that RabbitMQ has in some versions, and that this broker lacks by default.
// docs/differences.md lists these rules.
type rule struct {
	from, until version // the first version with the rule, and the first without; zero for no bound
	there       string  // the rule, as it concerns the affected objects
	here        string
	// setting and value restore the rule; "" if nothing does.
	setting, value string
	// affected describes the objects that the rule concerns, or returns "" if there are none.
	affected func(*broker) string
}

var (
	quorumQueues  = listed("queue of the type quorum", (*queue).isQuorum)
	allQueues     = listed("queue", func(*queue) bool { return true })
	deadLettering = listed("queue with a dead-letter exchange", having("dead-letter-exchange"))
)

const (
	oldMessageBytes = "128MiB"
	deathsRestart   = "the count in x-death starts again if a client publishes a dead letter again"
	deathsContinue  = "it continues, so a limit on that count is reached sooner"
)

var rules = []rule{
	{
		until: version{4, 3}, affected: quorumQueues,
		there:   "a nack counts toward the delivery limit and x-delivery-count",
		here:    "it does not, so a failing message can block its queue",
		setting: "quorum-nack-counts", value: "true",
	},
	{
		until: version{4}, affected: unlimitedQueues,
		there: "there is no default delivery limit", here: "a message is dropped or dead-lettered after 21 failed deliveries",
		setting: "quorum-delivery-limit", value: "-1",
	},
	{
		from: version{3, 10}, until: version{4, 3}, affected: unlimitedQueues,
		there: "a requeued message goes to the back", here: "it returns to its old position",
		setting: "quorum-requeue-to-back", value: "true",
	},
	{
		until: version{4}, affected: allQueues,
		there: "a message may have 128 MiB by default", here: "it may have 16 MiB",
		setting: "max-message-bytes", value: oldMessageBytes,
	},
	{
		until: version{4}, affected: plugin("rabbitmq_mqtt"),
		there: "a packet may be as large as a message", here: "it may have 16 MiB",
		setting: "mqtt-packet-bytes-max", value: oldMessageBytes,
	},
	{
		until: version{3, 8, 15}, affected: allQueues,
		there: "consumers have no timeout by default", here: "a channel is closed if a delivery is not acknowledged in 30 minutes",
		setting: "consumer-timeout-seconds", value: "0",
	},
	{
		from: version{4, 3}, affected: listed("queue of the type classic", func(q *queue) bool { return q.Type == "classic" }),
		there: "consumers have no timeout",
		here:  "a channel is closed if a delivery is not acknowledged in 30 minutes: raise consumer-timeout-seconds for slow consumers",
	},
	{
		from: version{4, 3}, affected: quorumQueues,
		there: "a consumer's timeout requeues its messages and leaves its channel or link open", here: "the channel or link is closed",
		setting: "quorum-timeout-releases", value: "true",
	},
	{
		until: version{3, 10}, affected: quorumQueues,
		there: "messages never expire", here: "they expire by their property expiration, and by a policy with message-ttl",
	},
	{
		until: version{4}, affected: quorumQueues,
		there: "priorities are ignored", here: "a message with a higher priority is always delivered first",
	},
	{
		from: version{4}, until: version{4, 3}, affected: quorumQueues,
		there: "there are two priorities, delivered two to one", here: "there are 32, and a higher one is always delivered first",
	},
	{
		until: version{4, 4}, affected: quorumQueues,
		there: "a publisher's x-opt-delivery-time is ignored", here: "such a message waits until that time",
	},
	{
		from: version{3, 13}, until: version{3, 13, 3}, affected: deadLettering,
		there: deathsRestart, here: deathsContinue,
	},
	{
		from: version{4}, affected: deadLettering,
		there: deathsRestart, here: deathsContinue,
	},
	{
		until: version{4, 2, 6}, affected: restrictedUsers,
		there: "a passive declare needs no permission",
		here:  "it gets 403 without any permission on the queue or exchange: give such users the permission to read it",
	},
	{
		until: version{3, 13}, affected: defined("exchange with hash-header", exchanges(hashesHeader)),
		there: "the header's type is hashed with its value",
		here:  "only the value is hashed, as from RabbitMQ 3.13 on, so keys move to other queues: let the consumers empty the queues first",
	},
}

// listed returns a function that describes the matching queues.
func listed(what string, is func(*queue) bool) func(*broker) string {
	return func(b *broker) string {
		return describe(what, b.queues, is, func(q *queue) string { return called(q.Name, q.Vhost) })
	}
}

// defined returns a function that describes the definitions that find selects.
func defined(what string, find func(*api.Definitions) (int, string)) func(*broker) string {
	return func(b *broker) string {
		if n, such := find(b.definitions); n > 0 {
			return some(n, what, such)
		}
		return ""
	}
}

// unlimitedQueues describes the quorum queues without a delivery limit. From RabbitMQ 4 on, only a
// negative limit turns the default off.
func unlimitedQueues(b *broker) string {
	return listed("queue of the type quorum without a delivery limit", func(q *queue) bool {
		limit, set := q.deliveryLimit()
		return q.isQuorum() && (limit < 0 || (!set && b.version.before(version{4})))
	})(b)
}

func plugin(name string) func(*broker) string {
	return func(b *broker) string {
		if api.Enables(b.plugins, name) {
			return "plugin " + name
		}
		return ""
	}
}

func (q *queue) isQuorum() bool { return q.Type == "quorum" }

// restrictedUsers describes the permissions that leave some names without any right.
func restrictedUsers(b *broker) string {
	matchesAll := func(pattern string) bool { return slices.Contains([]string{".*", ".+"}, strings.Trim(pattern, "^$")) }
	return describe("user with restricted permissions", b.definitions.Permissions,
		func(p *api.Permission) bool {
			return !slices.ContainsFunc([]string{p.Configure, p.Write, p.Read}, matchesAll)
		},
		func(p *api.Permission) string { return called(p.User, p.Vhost) })
}

// deliveryLimit returns the highest limit that the queue's arguments and policies set, and whether any
// does.
func (q *queue) deliveryLimit() (limit int64, set bool) {
	for _, value := range []json.RawMessage{q.Arguments["x-delivery-limit"], q.Policy["delivery-limit"]} {
		if n, err := strconv.ParseInt(string(value), 10, 64); err == nil && (!set || n > limit) {
			limit, set = n, true
		}
	}
	return limit, set
}

// addRules adds the rules of RabbitMQ's version that concern it to the report, with the settings that
// restore them. A setting that RabbitMQ's own configuration has determined stays.
func (r *Report) addRules(b *broker) {
	for _, x := range rules {
		if _, configured := r.Settings[x.setting]; configured || !b.version.within(x.from, x.until) {
			continue
		}
		objects := x.affected(b)
		if objects == "" {
			continue
		}
		f := finding(fmt.Sprintf("%s: in RabbitMQ %s, %s", objects, b.version.series(), x.there), x.here)
		if x.setting != "" {
			f.Remedy += fmt.Sprintf(": migrate import sets %s to %s", x.setting, x.value)
			r.OlderRules[x.setting] = x.value
		}
		r.Differs = append(r.Differs, f)
	}
}

// WithRules adds the rules of RabbitMQ's version to its definitions, and describes them. It adds them whatever queues RabbitMQ has
// now, because applications declare others later. A rule that this cluster has stored stays.
func WithRules(here, there Get, text []byte) (_ []byte, notes []string, err error) {
	var about overview
	var stored []api.GlobalParameter
	var source api.Definitions
	var file object
	err = errors.Join(into(there, "/api/overview", &about), into(here, "/api/global-parameters", &stored),
		json.Unmarshal(text, &source), json.Unmarshal(text, &file))
	if err != nil || source.ProductName == "Understudy" { // its definitions have its rules
		return text, nil, err
	}
	var kept config.Rules
	if at := slices.IndexFunc(stored, func(p api.GlobalParameter) bool { return p.Name == api.RulesParameter }); at >= 0 {
		kept, _ = config.ParseRules(stored[at].Value) // an older release has stored any value under this name
	}
	v, added := parseVersion(about.Version), config.Rules{}
	for _, x := range rules {
		if x.setting == "" || !v.within(x.from, x.until) {
			continue
		}
		if value, has := kept[x.setting]; !has {
			added[x.setting] = x.value
			notes = append(notes, fmt.Sprintf("%s becomes %s in all vhosts, as in RabbitMQ %s", x.setting, x.value, v.series()))
		} else if value != x.value {
			notes = append(notes, fmt.Sprintf("%s stays %s; RabbitMQ %s has %s by default", x.setting, value, v.series(), x.value))
		}
	}
	if len(added) == 0 {
		return text, notes, nil
	}
	all := append(source.GlobalParameters, api.GlobalParameter{Name: api.RulesParameter, Value: jsontext.Marshal(added)})
	file["global_parameters"] = jsontext.Marshal(all)
	return jsontext.Marshal(file), notes, nil
}
