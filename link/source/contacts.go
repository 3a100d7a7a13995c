package source

import (
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

// contactLasts is how long a refusal or an alert is current. Callers repeat both every second or
// more often.
const contactLasts = 3 * time.Second

// Contacts is what callers of the link port have revealed in the last seconds.
type Contacts struct {
	Refused string // the host of a reader whose token is missing or wrong
	// Unfenced is the host of a promoted cluster that tries to fence this one with a token that
	// may only read.
	Unfenced string
	Alerts   []wire.Alert // of the standbys' nodes, by node
}

type dated[T any] struct {
	value T
	at    time.Time
}

func (d dated[T]) current(now time.Time) (value T) {
	if now.Sub(d.at) <= contactLasts {
		value = d.value
	}
	return value
}

type contacts struct {
	mu                sync.Mutex
	refused, unfenced dated[string]
	alerts            map[string]dated[*wire.Alert] // by node and reader
}

func (c *contacts) noteRefusal(now time.Time, r *http.Request, status int) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case r.URL.Path == wire.PathBeat && status == http.StatusUnauthorized:
		c.refused = dated[string]{host, now}
	case r.URL.Path == wire.PathFence && status == http.StatusForbidden:
		c.unfenced = dated[string]{host, now}
	}
}

func (c *contacts) noteAlert(now time.Time, q *wire.Beat) {
	if q.Alert == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.alerts == nil {
		c.alerts = map[string]dated[*wire.Alert]{}
	}
	maps.DeleteFunc(c.alerts, func(_ string, a dated[*wire.Alert]) bool { return a.current(now) == nil })
	if len(c.alerts) < readersMax {
		c.alerts[q.Alert.Node+" "+q.Reader] = dated[*wire.Alert]{q.Alert, now}
	}
}

func (c *contacts) at(now time.Time) Contacts {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := Contacts{Refused: c.refused.current(now), Unfenced: c.unfenced.current(now)}
	for _, key := range slices.Sorted(maps.Keys(c.alerts)) {
		if a := c.alerts[key].current(now); a != nil {
			all.Alerts = append(all.Alerts, *a)
		}
	}
	return all
}

// Contacts returns the current refusals and alerts.
func (s *Server) Contacts() Contacts { return s.contacts.at(time.Now()) }
