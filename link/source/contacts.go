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

// contactLasts is how long a refused request, or a health alert from the other cluster, is still
// reported. Both recur at least once a second while the problem lasts.
const contactLasts = 3 * time.Second

// Contacts summarizes the refusals, alerts and encryption settings seen on the link port in the
// last few seconds.
type Contacts struct {
	Refused string // the host of a reader whose token is missing or wrong
	// Unfenced is the host of a promoted cluster that tries to fence this one with a token that
	// may only read.
	Unfenced string
	Alerts   []wire.Alert // the alerts of the standbys' nodes, sorted by node
	// Plain and Encrypting name the standbys and backups that store the log unencrypted and encrypted.
	// A standby whose nodes differ is in both.
	Plain, Encrypting []string
	// Sites has the name that each standby last reported for its site, however long ago.
	Sites map[string]string
	// Readiness has each standby's own account.
	Readiness map[string]wire.Readiness
}

// storage records whether a standby or backup encrypts the log that it stores.
type storage struct {
	reader    string
	encrypted bool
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
	storages          map[storage]time.Time
	sites             map[string]string                 // by reader
	readiness         map[string]dated[*wire.Readiness] // by reader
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

// noteReadiness keeps a standby's best recent account. Each of its nodes speaks for the whole site, but one that is
// cut off or has just started knows less than the others.
func (c *contacts) noteReadiness(now time.Time, q *wire.Beat) {
	if q.Readiness == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readiness == nil {
		c.readiness = map[string]dated[*wire.Readiness]{}
	}
	maps.DeleteFunc(c.readiness, func(_ string, r dated[*wire.Readiness]) bool { return r.current(now) == nil })
	known := c.readiness[q.Reader].value
	switch {
	case known == nil && len(c.readiness) >= readersMax:
	case known == nil, known.Obstacle != "", q.Readiness.Obstacle == "" && q.Readiness.CompleteUntil >= known.CompleteUntil:
		c.readiness[q.Reader] = dated[*wire.Readiness]{q.Readiness, now}
	}
}

func (c *contacts) noteSite(q *wire.Beat) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sites, q.Reader)
	if q.Site == "" {
		return
	}
	if c.sites == nil || len(c.sites) >= readersMax { // the connected standbys repeat their names
		c.sites = map[string]string{}
	}
	c.sites[q.Reader] = q.Site
}

func (c *contacts) noteStorage(now time.Time, q *wire.Beat) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.storages == nil {
		c.storages = map[storage]time.Time{}
	}
	maps.DeleteFunc(c.storages, func(_ storage, at time.Time) bool { return now.Sub(at) > contactLasts })
	if len(c.storages) < 2*readersMax && len(q.Positions) > 0 {
		c.storages[storage{q.Reader, q.Encrypted}] = now
	}
}

func (c *contacts) at(now time.Time) Contacts {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := Contacts{Refused: c.refused.current(now), Unfenced: c.unfenced.current(now), Sites: maps.Clone(c.sites)}
	for _, key := range slices.Sorted(maps.Keys(c.alerts)) {
		if a := c.alerts[key].current(now); a != nil {
			all.Alerts = append(all.Alerts, *a)
		}
	}
	for reader, dated := range c.readiness {
		if r := dated.current(now); r != nil {
			if all.Readiness == nil {
				all.Readiness = map[string]wire.Readiness{}
			}
			all.Readiness[reader] = *r
		}
	}
	for s, at := range c.storages {
		switch {
		case now.Sub(at) > contactLasts:
		case s.encrypted:
			all.Encrypting = append(all.Encrypting, s.reader)
		default:
			all.Plain = append(all.Plain, s.reader)
		}
	}
	slices.Sort(all.Plain)
	slices.Sort(all.Encrypting)
	return all
}

// Contacts returns the recently refused callers of the link port, and the standbys' recent health
// alerts.
func (s *Server) Contacts() Contacts { return s.contacts.at(time.Now()) }
