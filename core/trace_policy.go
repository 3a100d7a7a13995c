package core

import (
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/message"
)

// TracePolicies returns the vhosts that have a policy with the key "trace".
func (m *View) TracePolicies() (vhosts []string) {
	for _, v := range m.vhosts {
		for _, p := range v.policies {
			if _, ok := p.parsed.Definition.Get(policies.KeyTrace); ok {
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
	merged := policies.Merge(own.only(policies.KeyTrace), operator.only(policies.KeyTrace), v.header.Level)
	if value, there := merged.Get(policies.KeyTrace); there {
		return policies.SamplingOf(value)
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
