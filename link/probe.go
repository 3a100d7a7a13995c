package link

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/wire"
)

// ProbeFence returns nil if a node of the primary accepts this node's credentials for a switchover
// or a fence. It changes nothing: it sends a switchover's first request, to stop taking messages,
// without the required switchover id, which every release refuses with a conflict after it has
// checked the credentials.
func (l *Link) ProbeFence(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	addresses := l.addresses()
	results := make(chan error, len(addresses))
	for _, address := range addresses {
		go func() {
			results <- panics.Try(l.o.Logger, panics.Link, func() error {
				return l.shared.client.call(ctx, address, wire.PathDrain, wire.Drain{}, new(wire.DrainAnswer))
			})
		}()
	}
	var failure error
	for range addresses {
		err := <-results
		if r := (*refusal)(nil); errors.As(err, &r) && r.status == http.StatusConflict {
			return nil
		}
		if failure == nil || isRefusal(err) || (isUntrusted(err) && !isRefusal(failure)) {
			failure = err
		}
	}
	return failure
}

// isRefusal reports whether an exchange reached a node, and failed on credentials or settings.
func isRefusal(err error) bool {
	if r := (*refusal)(nil); errors.As(err, &r) {
		return r.status < http.StatusInternalServerError
	}
	return err != nil && remedy(err) != ""
}

// untrusted is the error for a node whose certificate this one does not accept. That node runs, and may serve clients.
type untrusted struct{ error }

func (u untrusted) Unwrap() error { return u.error }

func isUntrusted(err error) bool { return errors.As(err, new(untrusted)) }

// markingUntrusted returns a configuration whose own check of the server fails with untrusted.
func markingUntrusted(secure *tls.Config) *tls.Config {
	if secure == nil || secure.VerifyConnection == nil {
		return secure
	}
	marking := secure.Clone()
	marking.VerifyConnection = func(c tls.ConnectionState) error {
		if err := secure.VerifyConnection(c); err != nil {
			return untrusted{err}
		}
		return nil
	}
	return marking
}

func isRejection(err error) bool {
	r := (*refusal)(nil)
	return errors.As(err, &r) && (r.status == http.StatusUnauthorized || r.status == http.StatusForbidden)
}

// PrimaryAnswers reports whether a node answers now at an address of the primary, if only with a refusal.
func (l *Link) PrimaryAnswers(ctx context.Context) bool {
	err := l.ProbeFence(ctx)
	return err == nil || isRefusal(err) || isUntrusted(err)
}
