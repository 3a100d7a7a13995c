package core

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A policy supplies arguments to the queues and exchanges whose names match its pattern. Each gets
// the matching policy with the highest priority, and likewise one operator policy
// (policy_match.go). A queue's behaviour therefore depends only on its own arguments and its
// vhost's policies.

type policyRow struct {
	Vhost      uint32
	Operator   bool
	Name       string
	Pattern    string
	ApplyTo    string
	Priority   int64
	Definition []byte
}

type policy struct {
	meta
	policyRow
	parsed  policies.Parsed
	ofVhost bool // it applies to the vhost itself
}

func (p *policy) key(dst []byte) []byte {
	kind := uint64(0)
	if p.Operator {
		kind = 1
	}
	return append(codec.Key(dst, tablePolicy, uint64(p.Vhost), kind), p.Name...)
}

func (p *policyRow) code(c *codec.Coder) {
	c.U32(&p.Vhost)
	c.Bool(&p.Operator)
	c.Text(&p.Name)
	c.Text(&p.Pattern)
	c.Text(&p.ApplyTo)
	c.I64(&p.Priority)
	c.Bytes(&p.Definition)
}

// CheckPolicy returns an error if a policy is invalid.
func CheckPolicy(x *entry.PolicySet) error {
	_, err := newPolicy(0, x, entry.Level)
	return err
}

// compileSteps is the cost of compiling the patterns of a policy, which may be nil.
func (p *policy) compileSteps() int {
	const perInstruction, perByte = 60, 400 // bytes cost much, because a short character class may compile to a large one
	if p == nil {
		return 0
	}
	instructions := p.parsed.Pattern.Size() + p.parsed.Users.Size()
	return instructions*perInstruction + (len(p.Pattern)+len(p.parsed.Definition.Text(policies.KeyUser)))*perByte
}

// sameAs reports whether two policies with the same name are equal. It is false if either is nil.
func (p *policy) sameAs(o *policy) bool {
	return p != nil && o != nil && p.Pattern == o.Pattern && p.ApplyTo == o.ApplyTo &&
		p.Priority == o.Priority && bytes.Equal(p.Definition, o.Definition)
}

// UnknownPolicyKeys returns the keys of a definition that neither this broker nor any version of
// RabbitMQ or its plugins knows. They are probably typos, or belong to a third-party plugin.
func UnknownPolicyKeys(definition []byte) (unknown []string) {
	for _, f := range message.TableOf(definition) {
		if !policies.KnowsKey(f.Key) {
			unknown = append(unknown, f.Key)
		}
	}
	return unknown
}

// newPolicy creates a policy, unless it is invalid at the feature level.
func newPolicy(vhost uint32, x *entry.PolicySet, level uint64) (*policy, error) {
	own := *x
	own.Definition = clone(x.Definition)
	parsed, err := policies.Accept(&own, level)
	if err != nil {
		return nil, err
	}
	return &policy{parsed: parsed, policyRow: policyRow{Vhost: vhost, Operator: x.Operator, Name: x.Name, Pattern: x.Pattern,
		ApplyTo: x.ApplyTo, Priority: x.Priority, Definition: own.Definition}}, nil
}

// read parses a policy that was loaded from its row.
func (p *policy) read() (err error) {
	p.parsed, err = policies.Parse(p.Name, p.Pattern, p.Definition)
	return err
}

// withChosen merges a queue's or exchange's own arguments with those from its policies. of is the queue's type,
// or 0 for an exchange.
func (v *vhost) withChosen(own message.Table, c chosen, of settings.Types) message.Table {
	if c == (chosen{}) {
		return own
	}
	level := v.header.Level
	merged := policies.Merge(c.policy.argumentTable(), c.operator.argumentTable(), level)
	return policies.Overlay(own, policies.AsArguments(merged, of, level), level)
}

func (v *vhost) searchPolicy(name string, operator bool) (int, bool) {
	return slices.BinarySearchFunc(v.policies, name, func(p *policy, name string) int {
		if p.Operator != operator {
			if operator {
				return -1
			}
			return 1
		}
		return cmp.Compare(p.Name, name)
	})
}

// MergeDefinitions returns the definition that results from a policy and an operator policy. It may share memory with own.
func MergeDefinitions(own, operator message.Table) message.Table {
	return policies.Merge(own, operator, entry.Level)
}

func (p *policy) table() message.Table {
	if p == nil {
		return nil
	}
	return p.parsed.Definition
}

func (p *policy) argumentTable() message.Table {
	if p == nil {
		return nil
	}
	return p.parsed.Arguments
}

// configure computes a queue's settings from its arguments and policies, and reports whether they
// changed.
func (v *vhost) configure(q *queue) bool {
	args, _ := message.ParseTable(q.Arguments) // the declare has validated the arguments
	s := settings.OfQueue(v.withChosen(args, q.chosen, settings.TypeOf(args)))
	s.MaxLength, s.MaxBytes = v.share(s.MaxLength), v.share(s.MaxBytes)
	_, s.DeadAlways = args.Get(settings.ArgumentDeadExchange)
	_, ownKey := args.Get("x-dead-letter-routing-key")
	s.DeadOwn = s.DeadAlways && ownKey == s.HasDeadKey
	if s.RetryMax == none && v.has(feature.RetryPolicies) {
		s.RetryMax = s.RetryMin
	}
	if q.grouped() {
		s.Groups = settings.GroupsOf(args)
	}
	s.Ranked = s.Quorum && s.MaxPriority == 0 && !q.grouped() && v.has(feature.QuorumPriorities)
	s.Deduplicates = s.Deduplicates && v.has(feature.Deduplication) && !v.fragmented()
	if q.set != nil && s == *q.set {
		return false
	}
	if q.set != nil {
		v.countQueue(q, -1)
	}
	if v.settings == nil || s != *v.settings {
		next := s // copied here, so that s does not escape to the heap on every call
		v.settings = &next
	}
	q.set = v.settings
	q.kind = kindOfQueue(q.Name, q.set)
	ignored, _ := v.ignoredOf(q.set, args)
	v.ignoring.setQueue(q, ignored != "")
	v.setPaused(q, q.Paused)
	q.ready.Ranked = s.Ranked
	limited := s.MaxLength != none || s.MaxBytes != none
	q.trims = limited && s.Overflow == settings.DropHead
	q.plain = s.TTL == none && s.Expires == none && !limited && s.MaxPriority == 0 && !s.Deduplicates && !q.grouped()
	v.countQueue(q, 1)
	return true
}

// exchangeSettings merges an exchange's arguments with those from its policies.
func (v *vhost) exchangeSettings(x *exchange) message.Table {
	return v.withChosen(message.TableOf(x.Arguments), x.chosen, 0)
}

// configureExchange passes the settings from an exchange's arguments and policies to the router.
func (v *vhost) configureExchange(x *exchange) {
	if len(x.Arguments) == 0 && x.chosen == (chosen{}) && !x.configured {
		return
	}
	x.configured = true
	t := v.exchangeSettings(x)
	alternate := t.Text(settings.ArgumentAlternate)
	v.router.Configure(x.Name, alternate, v.hashed(t))
	v.ignoring.setExchange(x, Builtin(alternate).Writer == WrittenByBroker)
	if x.Cache != 0 {
		v.configureCache(x, t)
	}
	if x.Delayed && v.has(feature.DelaysAnywhereOnRoute) {
		v.router.Delay(x.Name)
	}
}

// nameOf is a policy's name, for listings.
func (p *policy) nameOf() string {
	if p == nil {
		return ""
	}
	return p.Name
}

// insertPolicy adds a policy at an index of the list of a vhost that has no queue or exchange yet.
func (v *vhost) insertPolicy(cx *context, at int, p *policy) {
	v.policies = slices.Insert(v.policies, at, p)
	list := v.rankingOf(p.Operator)
	rank, _ := slices.BinarySearchFunc(*list, p, byRank)
	*list = slices.Insert(*list, rank, p)
	cx.steps += p.compileSteps() + v.matchOwn(p)
	cx.touch(p)
}

func (m *Machine) loadPolicy(c *codec.Coder) {
	p := &policy{meta: meta{stored: true}}
	p.code(c)
	v := m.vhostOf(c, p.Vhost)
	if v == nil {
		return
	}
	if err := p.read(); err != nil {
		c.Fail(err.Error())
		return
	}
	at, _ := v.searchPolicy(p.Name, p.Operator)
	v.policies = slices.Insert(v.policies, at, p)
}
