package policies

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/pattern"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Bounds of a policy, in bytes.
const (
	policyPatternMax    = 1024
	policyDefinitionMax = 64 << 10
)

// policyTargets are the valid values of a policy's apply-to. Policies for connections or the vhost
// match no queue or exchange.
var policyTargets = []string{"all", "queues", "classic_queues", "quorum_queues", "exchanges", "streams", "connections", "vhost"}

// Parsed is a policy's pattern and definition, ready for use.
type Parsed struct {
	Pattern     *pattern.Pattern
	Users       *pattern.Pattern // the users to whom a session policy applies
	Definition  message.Table
	Arguments   message.Table  // the keys of Definition that correspond to arguments
	Unsupported settings.Types // the queue types that do not support one of its keys
}

// Accept parses a new policy, and validates the keys that have an effect at the feature level. The result
// may refer to x.Definition.
func Accept(x *entry.PolicySet, level uint64) (p Parsed, err error) {
	switch {
	case x.Name == "" || len(x.Name) > 255:
		return p, fmt.Errorf("a policy needs a name of at most 255 bytes")
	case len(x.Pattern) > policyPatternMax:
		return p, fmt.Errorf("pattern of policy '%s' has %d bytes, at most %d are allowed", x.Name, len(x.Pattern), policyPatternMax)
	case len(x.Definition) > policyDefinitionMax:
		return p, fmt.Errorf("definition of policy '%s' has %d bytes, at most %d are allowed",
			x.Name, len(x.Definition), policyDefinitionMax)
	case feature.PolicySizeLimits.In(level) && len(message.TableOf(x.Definition).Text(KeyUser)) > policyPatternMax:
		return p, fmt.Errorf("definition of policy '%s': '%s' is longer than the limit of %d bytes", x.Name, KeyUser, policyPatternMax)
	case !slices.Contains(policyTargets, x.ApplyTo):
		return p, fmt.Errorf("policy '%s' cannot apply to '%s': use one of %v", x.Name, x.ApplyTo, policyTargets)
	}
	if p, err = Parse(x.Name, x.Pattern, x.Definition); err != nil {
		return p, err
	}
	if err := p.checkSize(x.Name); err != nil && feature.PolicySizeLimits.In(level) {
		return p, err
	}
	if feature.Deduplication.In(level) && x.ApplyTo == settings.Stream.Target() && settings.AsksForDeduplication(p.Definition) {
		return p, fmt.Errorf("definition of policy '%s': %s", x.Name, settings.TextStreamDuplicates)
	}
	if err := CheckConfirm(p.Definition); err != nil {
		return p, fmt.Errorf("definition of policy '%s': %w", x.Name, err)
	}
	check := func(key string, check settings.Check) error {
		if value, ok := p.Definition.Get(key); ok {
			if wrong := check(value, p.Definition); wrong != "" {
				return fmt.Errorf("definition of policy '%s': invalid '%s': %s", x.Name, key, wrong)
			}
		}
		return nil
	}
	for i := range policyKeys {
		if k := &policyKeys[i]; k.check != nil && k.since.In(level) {
			if err := check(k.key, k.check); err != nil {
				return p, err
			}
		}
	}
	for i := range sessionPolicyChecks {
		if err := check(sessionPolicyChecks[i].key, sessionPolicyChecks[i].check); err != nil {
			return p, err
		}
	}
	return p, nil
}

// Parse compiles a policy's patterns and parses its definition, to which the result may refer.
func Parse(name, expression string, definition []byte) (p Parsed, err error) {
	if p.Pattern, err = pattern.Compile(expression); err != nil {
		return p, fmt.Errorf("pattern of policy '%s': %w", name, err)
	}
	if p.Definition, err = message.ParseTable(definition); err != nil {
		return p, fmt.Errorf("definition of policy '%s': %w", name, err)
	}
	p.Users = patternOf(p.Definition, KeyUser)
	for i := range policyKeys {
		if _, ok := p.Definition.Get(policyKeys[i].key); ok {
			p.Unsupported |= policyKeys[i].unsupported
		}
	}
	p.Arguments = slices.DeleteFunc(slices.Clone(p.Definition), func(f message.Field) bool {
		return !slices.ContainsFunc(policyKeys, func(k policyKey) bool { return k.key == f.Key && k.argument != "" })
	})
	return p, nil
}

// Level returns the feature level that the policy's patterns need.
func (p *Parsed) Level() uint64 { return max(p.Pattern.Level(), p.Users.Level()) }

// checkSize refuses patterns that are too large. Older versions have accepted them.
func (p *Parsed) checkSize(name string) error {
	if err := p.Pattern.CheckSize(); err != nil {
		return fmt.Errorf("pattern of policy '%s': %w", name, err)
	}
	if err := p.Users.CheckSize(); err != nil {
		return fmt.Errorf("definition of policy '%s': invalid '%s': %w", name, KeyUser, err)
	}
	return nil
}
