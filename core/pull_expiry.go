package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// A message with a short TTL can expire before a pull takes it to an idle consumer of another fragment.
// This file finds the queues of such messages for the operator. The findings are not replicated
// state, and no command reads them.

const (
	shortTTL          = 1000 // a pull may take this many milliseconds
	shortExpiriesKept = 32   // the queues of a group whose short expiries are reported
)

// ShortExpiry describes a queue in which a message expired sooner than it could be pulled.
type ShortExpiry struct {
	Vhost, Queue string
	Fragments    entry.Fragments
	At           int64 // the time of the last such expiry, Unix ms
}

type shortExpiry struct {
	queue *queue
	at    int64
}

// watchExpiry notes that a message expires in a fragment.
func (m *Machine) watchExpiry(q *queue, r *ready.Ref) {
	arrived := cmp.Or(q.vhost.arrivedAt(r.Number), m.header.Stamp) // an arrival is recorded at the end of its entry
	if q.vhost.isPulled(r) || q.expiresAt(r)-arrived >= shortTTL {
		return
	}
	m.shortExpiries = slices.DeleteFunc(m.shortExpiries, func(x shortExpiry) bool { return x.queue == q })
	if len(m.shortExpiries) == shortExpiriesKept {
		m.shortExpiries = slices.Delete(m.shortExpiries, 0, 1)
	}
	m.shortExpiries = append(m.shortExpiries, shortExpiry{q, m.header.Stamp})
}

// ShortExpiries returns the queues of fragments in which a message with a TTL of less than a second has
// last expired, at most 32.
func (m *View) ShortExpiries() (list []ShortExpiry) {
	for _, x := range m.shortExpiries {
		if v := x.queue.vhost; !x.queue.gone && !v.hidden() {
			list = append(list, ShortExpiry{Vhost: v.Name, Queue: x.queue.Name, Fragments: v.Fragments, At: x.at})
		}
	}
	return list
}
