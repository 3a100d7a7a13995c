package session

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

// policyOf returns the session policy of a connection, and logs a policy whose pattern reached the
// backtracking limit.
func (b *Broker) policyOf(a Attach) (core.SessionPolicy, error) {
	p, err := b.policy(a.Vhost, a.User, cmp.Or(ConnectionName(a.Properties), a.ClientID))
	if p.Undecided != "" {
		limits.PatternSteps.Report(b.log, fmt.Sprintf("policy '%s' in vhost '%s'", p.Undecided, a.Vhost))
	}
	return p, err
}

// infallible returns Options.Policy, which may be nil, as an Options.FindPolicy.
func infallible(policy func(vhost, user, name string) core.SessionPolicy) func(string, string, string) (core.SessionPolicy, error) {
	return func(vhost, user, name string) (core.SessionPolicy, error) {
		if policy == nil {
			return NoPolicy, nil
		}
		return policy(vhost, user, name), nil
	}
}

// cappedExpiry returns the expiry that a session gets. Bridges and the parts of a connection ask
// for an expiry that no user chose, so their cap is not reported.
func (b *Broker) cappedExpiry(a Attach, asked uint32) uint32 {
	if b.bounds.expiry == 0 || asked <= b.bounds.expiry {
		return asked
	}
	if _, bridge := a.Properties.Get("x-session-bridge"); !bridge && a.Part == nil {
		limits.SessionExpiry.Report(b.log, fmt.Sprintf("a session of user '%s' in vhost '%s', which asked for %d s and got %d s",
			a.User, a.Vhost, asked, b.bounds.expiry))
	}
	return b.bounds.expiry
}
