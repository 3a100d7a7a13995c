package auth

import (
	"sync"
	"time"
)

// The further kinds of resource that a Question can be about.
const (
	Vhost = "vhost"
	Topic = "topic"
)

// Question is one permission check for an Authorizer.
type Question struct {
	Vhost     string
	Kind      string    // Vhost, Queue, Exchange or Topic
	Name      string    // of the queue or exchange
	Key       string    // the routing key, for Topic
	Operation Operation // never Any; unused for Vhost
	ClientID  string    // an MQTT client's id, for Topic
}

// Authorizer has another server decide one user's permission. It is called from any goroutine, and
// may block. An error means that there is no decision; its text is for the client.
type Authorizer func(Question) (bool, error)

// failurePause is the time after a failure of an Authorizer in which a Remote fails at once. One
// command with several checks thus waits for only one timeout.
const failurePause = time.Second

// Remote is the Grants of one connection or HTTP request whose permissions an Authorizer decides.
// In may block, so its caller must hold no lock. Remote is safe from
// any goroutine.
type Remote struct {
	authorize Authorizer

	mu       sync.Mutex
	vhosts   map[string]bool // the decisions about vhosts, which are final
	revoked  map[string]bool // the queues that RecheckReads has found unreadable, until a later decision allows them
	failure  error
	failedAt time.Time
}

var _ Grants = (*Remote)(nil)

// NewRemote returns a Remote without decisions.
func NewRemote(authorize Authorizer) *Remote {
	return &Remote{authorize: authorize, vhosts: map[string]bool{}}
}

// Remote returns the user's Grants if an Authorizer decides them, or else nil. who may be nil.
func (who *Identity) Remote() *Remote {
	if who == nil {
		return nil
	}
	r, _ := who.Grants.(*Remote)
	return r
}

// Fresh returns a Remote for the same user, without decisions or failures.
func (r *Remote) Fresh() *Remote { return NewRemote(r.authorize) }

// Failure returns the Authorizer's latest error, however old, or nil.
func (r *Remote) Failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}

// RecentFailure returns the error of an Authorizer that has just failed, or nil. r may be nil.
func (r *Remote) RecentFailure() error {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.failedAt) >= failurePause {
		return nil
	}
	return r.failure
}

func (r *Remote) ask(q Question) (bool, error) {
	if err := r.RecentFailure(); err != nil {
		return false, err
	}
	ok, err := r.authorize(q)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failure = err
		r.failedAt = time.Now()
		return false, err
	}
	if q.Kind == Vhost {
		r.vhosts[q.Vhost] = ok
	}
	if ok && q.Kind == Queue && q.Operation == Read {
		delete(r.revoked, q.Name)
	}
	return ok, nil
}

// RecheckReads asks the user's Authorizer, if there is one, whether consumers may still read their queues. After a denial it
// drops the cached decisions, and calls the watchers. A failure revokes nothing. RecheckReads may block.
func (l *Lease) RecheckReads(vhost string, queues func() []string) {
	r := l.Identity().Remote()
	if r == nil {
		return
	}
	revoked := map[string]bool{}
	for _, queue := range queues() {
		ok, err := r.authorize(Question{Vhost: vhost, Kind: Queue, Name: queue, Operation: Read})
		if err != nil {
			break
		}
		if !ok {
			revoked[queue] = true
		}
	}
	if len(revoked) == 0 {
		return
	}
	r.mu.Lock()
	r.revoked = revoked
	r.mu.Unlock()
	l.mu.Lock()
	now := l.current.Load().external
	l.set(now.who, now.ended)
	l.mu.Unlock()
	l.notify()
}

func (r *Remote) stillReads(queue string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.revoked[queue]
}

// In implements Grants. It returns nil if the Authorizer fails.
func (r *Remote) In(vhost string) Rights {
	r.mu.Lock()
	ok, known := r.vhosts[vhost]
	r.mu.Unlock()
	if !known {
		ok, _ = r.ask(Question{Vhost: vhost, Kind: Vhost})
	}
	if !ok {
		return nil
	}
	return remoteRights{}
}

// remoteRights allow nothing by themselves: an Access passes each check to the Authorizer.
type remoteRights struct{}

func (remoteRights) Allows(Operation, string) bool            { return false }
func (remoteRights) AllowsSome(Operation) bool                { return true }
func (remoteRights) AllowsKey(Operation, string, string) bool { return false }
func (remoteRights) AllowsEveryKey(Operation, string) bool    { return false }
