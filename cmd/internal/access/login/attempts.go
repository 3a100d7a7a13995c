package login

import (
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// attempts counts logins since the node started, by protocol. Logins that could not be checked are
// not counted.
type attempts struct{ amqp091, http, mqtt, stomp tally }

type tally struct{ succeeded, failed atomic.Uint64 }

func (t *tally) note(refusal error) {
	if refusal != nil {
		t.failed.Add(1)
	} else {
		t.succeeded.Add(1)
	}
}

func (t *tally) row(protocol string) api.LoginAttempts {
	failed := t.failed.Load()
	succeeded := t.succeeded.Load()
	return api.LoginAttempts{Protocol: protocol, All: failed + succeeded, Failed: failed, Succeeded: succeeded}
}

// Attempts returns the login counters of this node.
func (s *Service) Attempts() []api.LoginAttempts {
	rows := []api.LoginAttempts{s.attempts.amqp091.row("amqp091"), s.attempts.http.row("http")}
	for _, row := range []api.LoginAttempts{s.attempts.mqtt.row("mqtt"), s.attempts.stomp.row("stomp")} {
		if row.All > 0 {
			rows = append(rows, row)
		}
	}
	return rows
}
