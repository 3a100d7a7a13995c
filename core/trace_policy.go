package core

import (
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
)

// policyTrace is the policy key that sets the trace sampling for publishes to an exchange, directly
// to a queue, or in a vhost. It overrides the nodes' setting.
const policyTrace = "trace"

// Sampling says which messages are traced.
type Sampling struct {
	Off   bool
	Share float64 // fraction to trace of the messages without a trace context; others follow their sampled flag
}

// ParseSampling parses "follow", "off", or a fraction such as 0.01.
func ParseSampling(text string) (s Sampling, ok bool) {
	switch text {
	case "follow":
		return s, true
	case "off":
		return Sampling{Off: true}, true
	}
	share, err := strconv.ParseFloat(text, 64)
	return Sampling{Share: share}, err == nil && share >= 0 && share <= 1
}

func samplingOf(value any) (s Sampling, ok bool) {
	switch x := value.(type) {
	case string:
		return ParseSampling(x)
	case float64:
		return Sampling{Share: x}, x >= 0 && x <= 1
	}
	n, isInt := message.Integer(value)
	return Sampling{Share: float64(n)}, isInt && (n == 0 || n == 1)
}

func checkTrace(value any, _ message.Table) string {
	if _, ok := samplingOf(value); !ok {
		return "it must be follow, off, or a sampling ratio from 0 to 1 such as 0.01"
	}
	return ""
}

// TracePolicies returns the vhosts that have a policy with the key "trace".
func (m *View) TracePolicies() (vhosts []string) {
	for _, v := range m.vhosts {
		for _, p := range v.policies {
			if _, ok := p.definition.Get(policyTrace); ok {
				vhosts = append(vhosts, v.Name)
				break
			}
		}
	}
	return vhosts
}

// TracePolicy returns the sampling that policies set for publishes with this exchange and routing
// key, or false if they set none.
func (m *View) TracePolicy(vhost, exchange, key string) (s Sampling, ok bool) {
	v := m.vhost[vhost]
	if v == nil {
		return s, false
	}
	var own, operator *policy
	if x := v.exchange[exchange]; exchange != "" && x != nil {
		own, operator = x.policy, x.operator
	} else if q := v.queueByName[key]; exchange == "" && q != nil {
		own, operator = q.policy, q.operator
	}
	if s, ok = v.samplingBy(own, operator); !ok {
		s, ok = v.samplingBy(v.ownPolicies())
	}
	return s, ok
}

func (v *vhost) samplingBy(own, operator *policy) (s Sampling, ok bool) {
	if value, there := mergeDefinitions(own.only(policyTrace), operator.only(policyTrace), v.header.Level).Get(policyTrace); there {
		return samplingOf(value)
	}
	return s, false
}

// only returns the fields of a policy's definition that have a key; p may be nil.
func (p *policy) only(key string) (t message.Table) {
	for _, f := range p.table() {
		if f.Key == key {
			t = append(t, f)
		}
	}
	return t
}
