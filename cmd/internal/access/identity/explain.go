package identity

import (
	"context"
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// rightsShownMax is the largest number of permissions that the explanation of a login lists.
const rightsShownMax = 1000

// Explain checks a secret as Login does, and returns each check and the rights in the given vhosts.
// It lists no rights of a local user.
func (s *Service) Explain(ctx context.Context, x Secret, vhosts []string) api.Explanation {
	t := &Trace{}
	who, err := s.Login(ctx, x, t)
	if r := (*auth.Refusal)(nil); errors.As(err, &r) && !t.failed() {
		_ = t.Fail("password", "%s", r.Reason)
	} else if err != nil && !t.failed() {
		_ = t.Fail("backend", "%v", err)
	}
	e := api.Explanation{
		Accepted: err == nil, Backend: t.backend, Checks: t.checks,
		Tags: []string{}, Scopes: []string{}, Ignored: append([]api.IgnoredScope{}, t.ignored...), Rights: []api.Right{},
	}
	if err != nil {
		return e
	}
	e.User = who.User
	e.Owner = who.Owner
	e.Tags = append(e.Tags, who.Tags...)
	if !who.Expires.IsZero() {
		e.ExpiresAt = new(who.Expires.UnixMilli())
	}
	scopes, ok := who.Grants.(*Scopes)
	if !ok {
		return e
	}
	e.Scopes, e.Ignored = append(e.Scopes, scopes.Used()...), append(e.Ignored, scopes.Ignored()...)
	for _, vhost := range slices.Sorted(slices.Values(vhosts)) {
		if e.Rights = append(e.Rights, scopes.rightsIn(vhost)...); len(e.Rights) > rightsShownMax {
			e.Rights = e.Rights[:rightsShownMax]
			e.RightsOmitted = true
			break
		}
	}
	return e
}
