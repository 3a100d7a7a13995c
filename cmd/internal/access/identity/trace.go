package identity

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// Trace records the checks of a login, to show an administrator why it succeeds or fails. A nil
// Trace records nothing. No argument of its methods may contain a secret.
type Trace struct {
	backend string
	checks  []api.LoginCheck
	ignored []api.IgnoredScope // scopes that were discarded before ParseScopes
}

// Pass records a check that succeeded.
func (t *Trace) Pass(check, format string, args ...any) {
	if t != nil {
		t.checks = append(t.checks, api.LoginCheck{Name: check, Passed: true, Detail: fmt.Sprintf(format, args...)})
	}
}

// Fail records a check that failed, and returns the *auth.Refusal for it.
func (t *Trace) Fail(check, format string, args ...any) error {
	detail := fmt.Sprintf(format, args...)
	if t != nil {
		t.checks = append(t.checks, api.LoginCheck{Name: check, Detail: detail})
	}
	return &auth.Refusal{Reason: check + ": " + detail}
}

func (t *Trace) ignore(scope, reason string) {
	if t != nil {
		t.ignored = append(t.ignored, api.IgnoredScope{Scope: scope, Reason: reason})
	}
}

func (t *Trace) failed() bool { return len(t.checks) > 0 && !t.checks[len(t.checks)-1].Passed }
