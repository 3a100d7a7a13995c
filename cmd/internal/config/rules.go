package config

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
)

// ruleNames lists the rules: the settings that decide which messages a cluster accepts and keeps. The cluster stores their
// values, so that they survive an election, a failover and a restore. A node uses the stored value unless it sets its own.
var ruleNames = strings.Fields(`consumer-timeout-seconds default-consumer-prefetch history-hours max-message-bytes
	mqtt-packet-bytes-max mqtt-session-expiry-max parked-sessions-per-user-max mqtt-wills-per-user-max mqtt-will-bytes-per-user-max
	mqtt-retained-per-user-max mqtt-retained-bytes-per-user-max quorum-delivery-limit quorum-nack-counts quorum-relaxed-checks
	quorum-requeue-to-back quorum-timeout-releases session-expiry-max sessions-per-user-max mqtt-ignore-retain mqtt-queue-type
	stomp-nack-requeue`)

// consumerTimeoutMax is the longest consumer timeout in seconds. The state machine treats it as none.
const consumerTimeoutMax = 3650 * 24 * 3600

// IsRule reports whether a cluster stores the value of a setting.
func IsRule(name string) bool { return slices.Contains(ruleNames, name) }

// Rules has the values of some rules, as in a settings file. It is the value of api.RulesParameter.
type Rules map[string]string

// ParseRules reads a value of api.RulesParameter without checking the rules in it. It returns no nil map.
func ParseRules(value []byte) (Rules, error) {
	var raw map[string]json.RawMessage
	rules := Rules{}
	if json.Unmarshal(value, &raw) != nil {
		return rules, fmt.Errorf(`the parameter '%s' must be an object such as {"quorum-delivery-limit":-1}. It cannot be deleted: `+
			"to end a rule, give it its default value", api.RulesParameter)
	}
	for name, text := range raw {
		rules[name] = string(bytes.Trim(text, `"`))
	}
	return rules, nil
}

// Check returns an error for a name that is no rule, or for a value that its setting cannot have.
func (r Rules) Check() error {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if c := Default(); !c.setRule(name, r[name]) {
			return fmt.Errorf("the parameter '%s' cannot have %.50q with the value %.50q: the reference marks the rules, and gives their values",
				api.RulesParameter, name, r[name])
		}
	}
	return nil
}

// setRule gives a rule a value, and reports whether both are valid. Otherwise it changes nothing.
func (c *Config) setRule(name, text string) bool {
	changed, flags := *c, pflag.NewFlagSet("", pflag.ContinueOnError)
	changed.bind(flags)
	f := flags.Lookup(name)
	concerns := func(err error) bool {
		x, ok := err.(fault)
		return ok && x.key == name
	}
	if !IsRule(name) || !kindOf(f).set(f.Value, text, f.DefValue) || slices.ContainsFunc(changed.faults(), concerns) {
		return false
	}
	*c = changed
	return true
}

// withRules returns r with the stored rules in force. A value that a node sets wins, even if it is the default.
func (r running) withRules(stored Rules) *running {
	r.stored = stored
	r.own = Rules{}
	r.chosen = map[string]bool{}
	r.inForce = r.Config
	defaults := new(Default()).settings()
	for i, s := range r.Config.settings() {
		_, given := r.given[s.name]
		if text, isStored := stored[s.name]; IsRule(s.name) && (given || !s.value.Equal(defaults[i].value)) {
			r.own[s.name] = s.shown()
			r.chosen[s.name] = true
		} else if isStored {
			r.chosen[s.name] = r.inForce.setRule(s.name, text) // a newer release may have stored others
		}
	}
	return &r
}

// Adopt puts the cluster's stored rules into force, and calls apply if they have changed. It returns the rules that this node sets,
// which the caller must not change.
func (l *Live) Adopt(stored Rules, apply func(before, after *Config)) (own Rules) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.now.Load()
	if !maps.Equal(before.stored, stored) {
		l.now.Store(before.withRules(stored))
		apply(&before.inForce, l.Now())
	}
	return before.own
}

// GroupRules are the rules that the state machine of each data group needs.
type GroupRules struct {
	Timeout entry.ConsumerTimeout
	Quotas  entry.Quotas
	Quorum  entry.QuorumRules
	Clients entry.ClientRules
}

// GroupRules returns a group's rules with the values that this node sets, or that the cluster has stored. It keeps all others:
// a node that has not yet read the stored rules would otherwise put a default in their place, which may drop messages.
func (l *Live) GroupRules(g GroupRules) GroupRules {
	now := l.now.Load()
	c, quotas, quorum := &now.inForce, now.inForce.Quotas(), now.inForce.QuorumRules()
	choose(now, "consumer-timeout-seconds", &g.Timeout.Millis, int64(math.Ceil(cmp.Or(c.ConsumerTimeoutSeconds, consumerTimeoutMax)*1000)))
	choose(now, "parked-sessions-per-user-max", &g.Quotas.ParkedSessions, quotas.ParkedSessions)
	choose(now, "mqtt-wills-per-user-max", &g.Quotas.Wills, quotas.Wills)
	choose(now, "mqtt-will-bytes-per-user-max", &g.Quotas.WillBytes, quotas.WillBytes)
	choose(now, "mqtt-retained-per-user-max", &g.Quotas.Retained, quotas.Retained)
	choose(now, "mqtt-retained-bytes-per-user-max", &g.Quotas.RetainedBytes, quotas.RetainedBytes)
	choose(now, "quorum-delivery-limit", &g.Quorum.HasLimit, quorum.HasLimit)
	choose(now, "quorum-delivery-limit", &g.Quorum.Limit, quorum.Limit)
	choose(now, "quorum-nack-counts", &g.Quorum.NackCounts, quorum.NackCounts)
	choose(now, "quorum-requeue-to-back", &g.Quorum.RequeueToBack, quorum.RequeueToBack)
	choose(now, "quorum-timeout-releases", &g.Quorum.TimeoutReleases, quorum.TimeoutReleases)
	choose(now, "quorum-relaxed-checks", &g.Clients.RelaxedChecks, c.QuorumRelaxedChecks)
	choose(now, "default-consumer-prefetch", &g.Clients.Prefetch, uint32(c.DefaultConsumerPrefetch))
	return g
}

func choose[T any](r *running, name string, field *T, value T) {
	if r.chosen[name] {
		*field = value
	}
}
