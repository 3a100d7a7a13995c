package session

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// external is the additional state of a session whose user is not a local one. A
// token's scopes without a routing key allow no key of a topic exchange, so the type of an exchange
// matters for most publishes.
type external struct {
	lease   *auth.Lease
	unwatch func()
	typeOf  func(exchange string) (kind string, known bool)

	// The following fields belong to the goroutine that issues commands.
	declared   map[string]bool // exchanges that this session declared; false for topic exchanges
	plain      map[string]bool // exchanges that were just seen not to be topic exchanges
	plainUntil time.Time
}

const (
	// plainInterval is how long a session caches that an exchange is not a topic exchange, so that
	// publishes need not wait to read the group's state.
	plainInterval = 250 * time.Millisecond
	declaredMax   = 1024 // exchanges that a session remembers; their declarations are soon applied
	// unreadableBytesMax limits an attach command's list of the queues that the user may no longer
	// read. Unsettled deliveries from queues that do not fit are requeued later, when the time for
	// resuming their consumers has passed.
	unreadableBytesMax = 64 << 10
)

// isTopic reports whether an exchange is, or may be, a topic exchange.
func (x *external) isTopic(exchange string) bool {
	if time.Until(x.plainUntil) <= 0 || len(x.plain) >= declaredMax {
		x.plain = map[string]bool{}
		x.plainUntil = time.Now().Add(plainInterval)
	}
	if x.plain[exchange] {
		return false
	}
	kind, known := x.typeOf(exchange)
	if !known {
		return !x.declared[exchange]
	}
	if kind != "topic" {
		x.plain[exchange] = true
	}
	return kind == "topic"
}

// note records a permitted command that changes the type of an exchange.
func (x *external) note(cmd entry.Addressed) {
	switch c := cmd.(type) {
	case *entry.ExchangeDeclare:
		if c.Passive {
			return
		}
		if x.declared == nil || len(x.declared) >= declaredMax {
			x.declared = map[string]bool{}
		}
		x.declared[c.Name] = c.Type != "topic"
		delete(x.plain, c.Name)
	case *entry.ExchangeDelete:
		delete(x.declared, c.Name)
		delete(x.plain, c.Name)
	}
}

// refuseAccess encodes a refusal for lack of permission. An external user who lacks only a routing
// key for an exchange that does not exist is told that it does not exist.
func (s *Session) refuseAccess(channel uint16, kind entry.Kind, op auth.Operation, exchange, text string) {
	if x := s.external; x != nil && exchange != "" && !Announces(exchange) {
		_, declared := x.declared[exchange]
		if _, known := x.typeOf(exchange); !known && !declared && s.access.May(op, auth.Exchange, exchange) == "" {
			s.refuse(channel, kind, core.CodeNotFound, fmt.Sprintf("no exchange '%s' in vhost '%s'", exchange, s.vhost))
			return
		}
	}
	s.refuse(channel, kind, core.CodeAccessRefused, text)
}

// sourceOf returns the exchange from which a command binds, or "".
func sourceOf(cmd entry.Addressed) string {
	switch x := cmd.(type) {
	case *entry.QueueBind:
		return x.Source
	case *entry.ExchangeBind:
		return x.Source
	}
	return ""
}

// useLease makes s the session of an external user.
func (b *Broker) useLease(s *Session, lease *auth.Lease) error {
	if err := lease.Check(); err != nil {
		return ended(err)
	}
	s.external = &external{lease: lease, unwatch: func() {}, typeOf: func(exchange string) (string, bool) {
		if b.o.ExchangeType == nil {
			return "", false
		}
		return b.o.ExchangeType(s.vhost, exchange)
	}}
	return nil
}

// watchLease arranges for the session's permissions to be checked again when its external user's
// credential is refreshed or expires.
func (s *Session) watchLease(log *slog.Logger) {
	if s.external == nil {
		return
	}
	s.external.unwatch = s.external.lease.Watch(log, func() { s.reauthorize(s.endsByChannel()) })
}

func ended(why error) *Error {
	return &Error{Code: core.CodeConnectionForced, Text: why.Error(), Credential: true}
}

// owner returns the id that tells the session's external user from others of the same name, or ""
// for a local user.
func (s *Session) owner() string {
	if s.external == nil {
		return ""
	}
	return s.external.lease.Identity().Owner
}

// unreadable returns the queues from which a named session holds deliveries that its user may no
// longer read, as entry.AttachOwned.Unreadable.
func (b *Broker) unreadable(s *Session, key string) (string, error) {
	if key == "" || s.access == nil || b.o.HeldFrom == nil {
		return "", nil
	}
	queues, err := b.o.HeldFrom(s.vhost, s.user, s.owner(), key)
	if err != nil {
		return "", unavailable(err)
	}
	var lines strings.Builder
	for _, queue := range queues {
		if !strings.HasPrefix(queue, replyTo) && s.access.May(auth.Read, auth.Queue, queue) != "" && lines.Len() < unreadableBytesMax {
			if err := s.access.Remote().RecentFailure(); err != nil {
				return "", unavailable(err)
			}
			lines.WriteString(queue + "\n")
		}
	}
	return lines.String(), nil
}

// External returns the identities of the external users that have a session on this node.
func (b *Broker) External() (list []*auth.Identity) {
	b.eachSession(func(s *Session) {
		if s.external != nil {
			s.group.whileAttached(s, func() { list = append(list, s.external.lease.Identity()) })
		}
	})
	return list
}
