package identity

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/session/auth"
)

const directoryName = "ldap"

// DefaultOrder returns the names of all backends, in the order in which a node tries them by
// default.
func DefaultOrder() []string { return []string{OAuthName, LocalName, directoryName, httpauth.Name} }

// Uses reports whether a backend may admit users.
func (s *Service) Uses(backend string) bool { return slices.Contains(s.o.Order, backend) }

// candidates returns the backends that check a secret, in order. There is at least one.
func (s *Service) candidates(x Secret) (names []string) {
	if x.Bearer {
		return []string{OAuthName}
	}
	token := auth.IsToken(x.Password)
	forOAuth := token && s.oauth.Enabled() && s.Uses(OAuthName)
	complete := x.User != "" && x.Password != "" && len(x.User) <= nameBytesMax
	u, _ := s.o.Host.Local(x.User)
	for _, name := range s.o.Order {
		var applies bool
		switch name {
		case OAuthName:
			applies = forOAuth
		case LocalName:
			applies = u.PasswordHash != "" && !forOAuth
		case directoryName: // the directory admits nobody under the name of a local user with a password
			applies = complete && !token && s.o.Directory != nil && s.o.Directory.Enabled() && u.PasswordHash == ""
		case httpauth.Name:
			applies = complete && s.o.HTTP != nil
		}
		if applies {
			names = append(names, name)
		}
	}
	if names == nil {
		return []string{LocalName}
	}
	// The users of later backends need not wait for a service that does not react.
	if i := slices.Index(names, httpauth.Name); i >= 0 && s.o.HTTP.LoginsHang() {
		return append(slices.Delete(names, i, i+1), httpauth.Name)
	}
	return names
}

// BackendFor returns the name of the first backend that checks a secret.
func (s *Service) BackendFor(x Secret) string { return s.candidates(x)[0] }

// BackendOf returns the name of the backend under which a login is counted. who is nil after a
// refusal.
func (s *Service) BackendOf(x Secret, who *auth.Identity) string {
	names := s.candidates(x)
	switch {
	case who != nil && who.Origin != nil:
		return who.Origin.Backend()
	case who != nil && slices.Contains(names, LocalName):
		return LocalName
	}
	return names[0]
}

// Login returns the identity from the first backend that accepts a secret. t may be nil. Errors:
// Unavailable if any backend could not decide, or else *auth.Refusal.
func (s *Service) Login(ctx context.Context, x Secret, t *Trace) (*auth.Identity, error) {
	var undecided error
	var reasons []string
	refusedByHTTP := false
	for _, backend := range s.candidates(x) {
		who, err := s.loginAt(ctx, backend, x, t)
		var refusal *auth.Refusal
		switch {
		case err == nil:
			return who, nil
		case errors.As(err, &refusal):
			reasons = append(reasons, refusal.Reason)
			refusedByHTTP = refusedByHTTP || backend == httpauth.Name
		default:
			undecided = err
		}
	}
	if refusedByHTTP { // counted only now, because a later backend's user has made no wrong guess
		s.httpFailures.Failed(x.User, x.Peer)
	}
	if undecided != nil {
		return nil, undecided
	}
	return nil, &auth.Refusal{Reason: strings.Join(reasons, "; ")}
}
