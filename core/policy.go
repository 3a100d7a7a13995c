package core

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/pattern"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A policy supplies arguments to the queues and exchanges whose names match its pattern. Each gets
// the matching policy with the highest priority, and likewise one operator policy
// (policy_match.go). A queue's behaviour therefore depends only on its own arguments and its
// vhost's policies.

// Bounds of a policy, in bytes.
const (
	policyPatternMax    = 1024
	policyDefinitionMax = 64 << 10
)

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
	pattern     *pattern.Pattern
	ofVhost     bool             // it applies to the vhost itself
	users       *pattern.Pattern // the users to whom a session policy applies
	definition  message.Table
	arguments   message.Table // the keys of definition that correspond to arguments
	unsupported queueTypes    // the queue types that do not support one of its keys
}

func (p *policy) key(dst []byte) []byte {
	kind := uint64(0)
	if p.Operator {
		kind = 1
	}
	return append(keyOf(dst, tablePolicy, uint64(p.Vhost), kind), p.Name...)
}

func (p *policyRow) code(c *rowCoder) {
	c.u32(&p.Vhost)
	c.boolean(&p.Operator)
	c.str(&p.Name)
	c.str(&p.Pattern)
	c.str(&p.ApplyTo)
	c.i64(&p.Priority)
	c.bytes(&p.Definition)
}

// policyKey describes a policy key of RabbitMQ or its plugins: the queue types that do not support
// it, the corresponding argument if it has an effect here, and the gate that introduced
// that effect.
type policyKey struct {
	key, argument string
	unsupported   queueTypes
	check         argumentCheck
	since         feature.Gate
}

var policyKeys = []policyKey{
	{key: "message-ttl", argument: "x-message-ttl", unsupported: stream, check: checkTime},
	{key: "expires", argument: "x-expires", unsupported: stream, check: checkExpires},
	{key: "max-length", argument: "x-max-length", unsupported: stream, check: checkNotNegative},
	{key: "max-length-bytes", argument: "x-max-length-bytes", check: checkNotNegative},
	{key: "overflow", argument: "x-overflow", unsupported: stream, check: oneOf("invalid_overflow", overflowNames...)},
	{key: "dead-letter-exchange", argument: "x-dead-letter-exchange", unsupported: stream, check: checkText},
	{key: "dead-letter-routing-key", argument: "x-dead-letter-routing-key", unsupported: stream, check: checkText},
	{
		key:         "dead-letter-strategy",
		argument:    argumentStrategy,
		unsupported: classic | stream,
		check:       checkStrategy,
		since:       feature.DeadLettersAwaitRoute,
	},
	{key: "delivery-limit", argument: argumentDeliveryLimit, unsupported: classic | stream, check: checkInteger},
	{key: "consumer-timeout", argument: "x-consumer-timeout", check: checkExpires},
	{key: policyTimeoutAction, argument: argumentTimeoutAction, check: checkTimeoutAction, since: feature.ReleasingTimeouts},
	{key: "delayed-retry-type", argument: "x-delayed-retry-type", check: checkRetry, since: feature.RetryPolicies},
	{key: "delayed-retry-min", argument: "x-delayed-retry-min", check: checkTime, since: feature.RetryPolicies},
	{key: "delayed-retry-max", argument: "x-delayed-retry-max", check: checkTime, since: feature.RetryPolicies},
	{key: "alternate-exchange", argument: argumentAlternate, check: checkText},
	{key: "mqtt-single-receiver", argument: argumentSingleReceiver, check: checkBool, since: feature.RecordedAttempts},
	{key: policyTrace, check: checkTrace, since: feature.Tracing},
	{key: argumentDeduplication, argument: argumentDeduplication, check: checkBool, since: feature.Deduplication},
	{key: argumentCacheSize, argument: argumentCacheSize, check: checkPositive, since: feature.Deduplication},
	{key: argumentCacheTTL, argument: argumentCacheTTL, check: checkPositive, since: feature.Deduplication},
	{key: argumentCachePersistence, check: checkPersistence, since: feature.Deduplication},

	{key: "consumer-disconnected-timeout"},
	{key: "federation-upstream"},
	{key: "federation-upstream-pattern"},
	{key: "federation-upstream-set"},
	{key: "ha-mode", unsupported: quorum | stream},
	{key: "ha-params", unsupported: quorum | stream},
	{key: "ha-promote-on-failure", unsupported: quorum | stream},
	{key: "ha-promote-on-shutdown", unsupported: quorum | stream},
	{key: "ha-sync-batch-size", unsupported: quorum | stream},
	{key: "ha-sync-mode", unsupported: quorum | stream},
	{key: "initial-cluster-size", unsupported: classic | quorum},
	{key: "max-age", argument: argumentMaxAge, unsupported: classic | quorum, check: checkAge, since: feature.Streams},
	{key: "max-in-memory-bytes", unsupported: classic | stream},
	{key: "max-in-memory-length", unsupported: classic | stream},
	{key: "queue-leader-locator"},
	{key: "queue-master-locator", unsupported: quorum | stream},
	{key: "queue-mode", unsupported: quorum | stream},
	{key: "queue-version"},
	{key: "routing-key"},
	{key: "shards-per-node"},
	{key: "stream-filter-size-bytes"},
	{
		key:         "stream-max-segment-size-bytes",
		argument:    argumentSegment,
		unsupported: classic | quorum,
		check:       checkNotNegative,
		since:       feature.Streams,
	},
	{key: "target-group-size", unsupported: classic | stream},
}

// UnknownPolicyKeys returns the keys of a definition that neither this broker nor any version of
// RabbitMQ or its plugins knows. They are probably typos, or belong to a third-party plugin.
func UnknownPolicyKeys(definition []byte) (unknown []string) {
	for _, f := range tableOf(definition) {
		known := slices.Contains([]string{policyConfirm, policyMaxLag, policyOnLoss}, f.Key)
		for i := range policyKeys {
			known = known || policyKeys[i].key == f.Key
		}
		for i := range sessionPolicyChecks {
			known = known || sessionPolicyChecks[i].key == f.Key
		}
		if !known {
			unknown = append(unknown, f.Key)
		}
	}
	return unknown
}

func checkText(value any, _ message.Table) string {
	if _, ok := value.(string); !ok {
		return unacceptable(value)
	}
	return ""
}

// policyTargets are the valid values of a policy's apply-to. Policies for connections or the vhost
// match no queue or exchange.
var policyTargets = []string{"all", "queues", "classic_queues", "quorum_queues", "exchanges", "streams", "connections", "vhost"}

// CheckPolicy returns an error if a policy is invalid.
func CheckPolicy(x *entry.PolicySet) error {
	_, err := newPolicy(0, x, entry.Level)
	return err
}

func (p *policy) level() uint64 {
	return max(p.pattern.Level(), p.users.Level())
}

// compileSteps is the cost of compiling the patterns of a policy, which may be nil.
func (p *policy) compileSteps() int {
	const perInstruction, perByte = 60, 400 // bytes cost much, because a short character class may compile to a large one
	if p == nil {
		return 0
	}
	return (p.pattern.Size()+p.users.Size())*perInstruction + (len(p.Pattern)+len(text(p.definition, keyUser)))*perByte
}

// sameAs reports whether two policies with the same name are equal. It is false if either is nil.
func (p *policy) sameAs(o *policy) bool {
	return p != nil && o != nil && p.Pattern == o.Pattern && p.ApplyTo == o.ApplyTo &&
		p.Priority == o.Priority && bytes.Equal(p.Definition, o.Definition)
}

// checkSize refuses patterns that are too large. Older versions have accepted them.
func (p *policy) checkSize() error {
	if err := p.pattern.CheckSize(); err != nil {
		return fmt.Errorf("pattern of policy '%s': %w", p.Name, err)
	}
	if err := p.users.CheckSize(); err != nil {
		return fmt.Errorf("definition of policy '%s': invalid '%s': %w", p.Name, keyUser, err)
	}
	return nil
}

// newPolicy creates a policy, and validates the keys that have an effect at the feature level.
func newPolicy(vhost uint32, x *entry.PolicySet, level uint64) (*policy, error) {
	switch {
	case x.Name == "" || len(x.Name) > 255:
		return nil, fmt.Errorf("a policy needs a name of at most 255 bytes")
	case len(x.Pattern) > policyPatternMax:
		return nil, fmt.Errorf("pattern of policy '%s' has %d bytes, at most %d are allowed", x.Name, len(x.Pattern), policyPatternMax)
	case len(x.Definition) > policyDefinitionMax:
		return nil, fmt.Errorf("definition of policy '%s' has %d bytes, at most %d are allowed",
			x.Name, len(x.Definition), policyDefinitionMax)
	case feature.PolicySizeLimits.In(level) && len(text(tableOf(x.Definition), keyUser)) > policyPatternMax:
		return nil, fmt.Errorf("definition of policy '%s': '%s' is longer than the limit of %d bytes", x.Name, keyUser, policyPatternMax)
	case !slices.Contains(policyTargets, x.ApplyTo):
		return nil, fmt.Errorf("policy '%s' cannot apply to '%s': use one of %v", x.Name, x.ApplyTo, policyTargets)
	}
	p := &policy{policyRow: policyRow{Vhost: vhost, Operator: x.Operator, Name: x.Name, Pattern: x.Pattern, ApplyTo: x.ApplyTo,
		Priority: x.Priority, Definition: clone(x.Definition)}}
	if err := p.read(); err != nil {
		return nil, err
	}
	if err := p.checkSize(); err != nil && feature.PolicySizeLimits.In(level) {
		return nil, err
	}
	if feature.Deduplication.In(level) && x.ApplyTo == stream.target() && asksForDeduplication(p.definition) {
		return nil, fmt.Errorf("definition of policy '%s': %s", p.Name, textStreamDuplicates)
	}
	if err := checkConfirm(p.definition); err != nil {
		return nil, fmt.Errorf("definition of policy '%s': %w", p.Name, err)
	}
	check := func(key string, check argumentCheck) error {
		if value, ok := p.definition.Get(key); ok {
			if wrong := check(value, p.definition); wrong != "" {
				return fmt.Errorf("definition of policy '%s': invalid '%s': %s", x.Name, key, wrong)
			}
		}
		return nil
	}
	for i := range policyKeys {
		if k := &policyKeys[i]; k.check != nil && k.since.In(level) {
			if err := check(k.key, k.check); err != nil {
				return nil, err
			}
		}
	}
	for i := range sessionPolicyChecks {
		if err := check(sessionPolicyChecks[i].key, sessionPolicyChecks[i].check); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// read compiles the policy's patterns and parses its definition.
func (p *policy) read() (err error) {
	if p.pattern, err = pattern.Compile(p.Pattern); err != nil {
		return fmt.Errorf("pattern of policy '%s': %w", p.Name, err)
	}
	if p.definition, err = message.ParseTable(p.Definition); err != nil {
		return fmt.Errorf("definition of policy '%s': %w", p.Name, err)
	}
	p.users = patternOf(p.definition, keyUser)
	for i := range policyKeys {
		if _, ok := p.definition.Get(policyKeys[i].key); ok {
			p.unsupported |= policyKeys[i].unsupported
		}
	}
	p.arguments = slices.DeleteFunc(slices.Clone(p.definition), func(f message.Field) bool {
		return !slices.ContainsFunc(policyKeys, func(k policyKey) bool { return k.key == f.Key && k.argument != "" })
	})
	return nil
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

// definitionFor merges a policy and an operator policy, and translates their keys into arguments.
// of is the queue's type, or 0 for an exchange.
func (v *vhost) definitionFor(own, operator *policy, of queueTypes) message.Table {
	if own == nil && operator == nil {
		return nil
	}
	merged := mergeDefinitions(own.argumentTable(), operator.argumentTable(), v.header.Level)
	var t message.Table
	for i := range policyKeys {
		k := &policyKeys[i]
		if value, ok := merged.Get(k.key); ok && k.argument != "" && k.counts(value, merged, of, v.header.Level) {
			t = append(t, message.Field{Key: k.argument, Value: value})
		}
	}
	return t
}

// counts reports whether a key's value takes effect. A policy stored before the key was supported
// may have an invalid value, which is ignored.
func (k *policyKey) counts(value any, all message.Table, of queueTypes, level uint64) bool {
	if k.since == 0 {
		return true
	}
	if !k.since.In(level) || of.rejects(k.argument) {
		return false
	}
	return k.check == nil || k.check(value, all) == ""
}

// MergeDefinitions merges the definitions of a policy and an operator policy. If both set a key,
// the smaller number wins, or else the operator's value. The result may share memory with own.
func MergeDefinitions(own, operator message.Table) message.Table {
	return mergeDefinitions(own, operator, entry.Level)
}

func mergeDefinitions(own, operator message.Table, level uint64) message.Table {
	if len(operator) == 0 {
		return own
	}
	t := slices.Clone(own)
	for _, f := range operator {
		if value, ok := own.Get(f.Key); !ok || !tighter(f.Key, value, f.Value, level) {
			t = set(t, f.Key, f.Value)
		}
	}
	return t
}

func (p *policy) table() message.Table {
	if p == nil {
		return nil
	}
	return p.definition
}

func (p *policy) argumentTable() message.Table {
	if p == nil {
		return nil
	}
	return p.arguments
}

// tighter reports whether a is a stricter limit than b. A negative delivery limit means unlimited.
func tighter(key string, a, b any, level uint64) bool {
	x, xIsInt := message.Integer(a)
	y, yIsInt := message.Integer(b)
	isDeliveryLimit := key == "delivery-limit" || key == argumentDeliveryLimit
	if feature.UnlimitedDeliveryLimit.In(level) && isDeliveryLimit && min(x, y) < 0 {
		x, y = y, x
	}
	return xIsInt && yIsInt && x < y
}

// withPolicy merges a queue's or exchange's own arguments with those from its policies. If both set
// a key, the smaller number wins, or else the own argument; overrules has the exceptions.
func (v *vhost) withPolicy(own, definition message.Table) message.Table {
	if len(definition) == 0 {
		return own
	}
	t := slices.Clone(own)
	for _, f := range definition {
		if value, ok := own.Get(f.Key); !ok || tighter(f.Key, f.Value, value, v.header.Level) ||
			(v.has(feature.PolicyOverrulesArgument) && overrules(f.Key, own)) {
			t = set(t, f.Key, f.Value)
		}
	}
	return t
}

// overrules reports whether a policy's value overrides the queue's argument. It does for all keys
// of a stream, for those of deduplication, and for a quorum queue's overflow and retry type.
func overrules(key string, own message.Table) bool {
	if key == argumentTimeoutAction {
		return timeoutActionOf(own) == actionUnset // the queue's own value is invalid
	}
	of := typeOf(own)
	isMode := key == "x-overflow" || key == "x-delayed-retry-type"
	return of == stream || isDeduplicationKey(key) || (isMode && of == quorum)
}

// configure computes a queue's settings from its arguments and policies, and reports whether they
// changed.
func (v *vhost) configure(q *queue) bool {
	args, _ := message.ParseTable(q.Arguments) // the declare has validated the arguments
	of := typeOf(args)
	s := settingsOf(v.withPolicy(args, v.definitionFor(q.policy, q.operator, of)))
	s.maxLength, s.maxBytes = v.share(s.maxLength), v.share(s.maxBytes)
	_, s.deadAlways = args.Get(argumentDeadExchange)
	_, ownKey := args.Get("x-dead-letter-routing-key")
	s.deadOwn = s.deadAlways && ownKey == s.hasDeadKey
	if s.retryMax == none && v.has(feature.RetryPolicies) {
		s.retryMax = s.retryMin
	}
	if q.grouped() {
		s.groupSettings = groupSettingsOf(args)
	}
	s.ranked = s.quorum && s.maxPriority == 0 && !q.grouped() && v.has(feature.QuorumPriorities)
	s.deduplicates = s.deduplicates && v.has(feature.Deduplication) && !v.fragmented()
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
	q.ready.ranked = s.ranked
	limited := s.maxLength != none || s.maxBytes != none
	q.trims = limited && s.overflow == dropHead
	q.plain = s.ttl == none && s.expires == none && !limited && s.maxPriority == 0 && !s.deduplicates && !q.grouped()
	v.countQueue(q, 1)
	return true
}

// exchangeSettings merges an exchange's arguments with those from its policies.
func (v *vhost) exchangeSettings(x *exchange) message.Table {
	return v.withPolicy(tableOf(x.Arguments), v.definitionFor(x.policy, x.operator, 0))
}

// configureExchange passes the settings from an exchange's arguments and policies to the router.
func (v *vhost) configureExchange(x *exchange) {
	if len(x.Arguments) == 0 && x.chosen == (chosen{}) && !x.configured {
		return
	}
	x.configured = true
	t := v.exchangeSettings(x)
	alternate := text(t, argumentAlternate)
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
