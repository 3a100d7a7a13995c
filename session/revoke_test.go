package session

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

// backend stands for a login backend, whose work may be expensive. It fails the test if it is
// called with a lock held that the apply goroutine needs. The tests use it from one goroutine at a
// time.
type backend struct {
	t        *testing.T
	broker   *Broker
	group    *fakeGroup
	sessions []*Session

	next     *auth.Identity // the identity after a change of the login rules
	ended    error
	verdicts int    // calls of Allows
	during   func() // is called once, by the next call of Allows
}

func newBackend(t *testing.T) *backend {
	x := &backend{t: t, group: &fakeGroup{}}
	x.broker = newBroker(x.group)
	x.broker.o.Access = auth.NewRegistry()
	return x
}

func (x *backend) checkLocks(call string) {
	locks := []*sync.Mutex{&x.broker.group(1).mu}
	for _, s := range x.sessions {
		locks = append(locks, &s.consumers.mu)
	}
	for _, mu := range locks {
		if !mu.TryLock() {
			x.t.Errorf("%s was called under a lock that the apply goroutine takes", call)
			return
		}
		mu.Unlock()
	}
}

func (x *backend) Backend() string { return "test" }
func (x *backend) Record() []byte  { return nil }

func (x *backend) Current(who *auth.Identity) (*auth.Identity, error) {
	x.checkLocks("Current")
	for _, s := range x.sessions {
		s.external.lease.Watch(nil, func() {})() // would deadlock under the lease's lock
	}
	if x.next != nil {
		who = x.next
	}
	return who, x.ended
}

// prefixRights allow everything on the names that have a prefix.
type prefixRights struct {
	auth.Rights
	backend *backend
	prefix  string
}

func (r prefixRights) In(string) auth.Rights {
	r.backend.checkLocks("In")
	return r
}

func (r prefixRights) Allows(_ auth.Operation, name string) bool {
	x := r.backend
	x.checkLocks("Allows")
	x.verdicts++
	if during := x.during; during != nil {
		x.during = nil
		during()
	}
	return strings.HasPrefix(name, r.prefix)
}

func (x *backend) identity(prefix string) *auth.Identity {
	return &auth.Identity{User: "u", Owner: "test:u", Grants: prefixRights{backend: x, prefix: prefix}, Origin: x}
}

// connect attaches a user who may read every queue. It must run in a synctest bubble.
func (x *backend) connect(links bool, expires time.Time) (*Session, *auth.Lease, *fakeEndpoint) {
	who, e := x.identity(""), &fakeEndpoint{}
	who.Expires = expires
	lease := auth.NewLease(who)
	var s *Session
	go func() {
		var err error
		if s, err = x.broker.Attach(x.t.Context(), Attach{
			Vhost:  "/",
			User:   "u",
			Lease:  lease,
			Client: &Client{Links: links},
		}, e); err != nil {
			x.t.Error(err)
		}
	}()
	synctest.Wait()
	request := x.group.last().(*entry.AttachOwned).Request
	id := uint64(len(x.sessions) + 1)
	x.broker.Dispatch(1, &core.Effects{List: []Event{{Kind: core.EffectAttached, Session: id, Epoch: 1, Node: 7, Request: request}}})
	synctest.Wait()
	x.sessions = append(x.sessions, s)
	x.t.Cleanup(s.Detach)
	return s, lease, e
}

func consume(s *Session, channel uint16, tag, queue string) {
	s.Do(&entry.Consume{Ref: entry.Ref{Channel: channel}, Tag: tag, Queue: queue})
}

// Each change of a user's rights must be checked without the apply goroutine's locks, cost one
// permission check per queue however many consumers the queue has, and close the connection exactly
// if it takes a permission away.
func TestChangesOfRightsAreCheckedOutsideTheLocks(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(x *backend, lease *auth.Lease)
		verdicts int
		closes   bool
	}{
		"nothing": {func(x *backend, _ *auth.Lease) { x.broker.Reauthorize() }, 0, false},
		"another user": {func(x *backend, _ *auth.Lease) {
			allow(x.broker, 2, nil)
			x.broker.Reauthorize()
		}, 0, false},
		"equal rules": {func(x *backend, _ *auth.Lease) {
			x.next = x.identity("q")
			x.broker.Reauthorize()
		}, 3, false},
		"stricter rules": {func(x *backend, _ *auth.Lease) {
			x.next = x.identity("q1")
			x.broker.Reauthorize()
		}, 3, true},
		"a withdrawn key": {func(x *backend, _ *auth.Lease) {
			x.ended = errors.New("withdrawn")
			x.broker.Reauthorize()
		}, 0, true},
		"a refresh":          {func(x *backend, l *auth.Lease) { _ = l.Renew(x.identity("q")) }, 3, false},
		"a stricter refresh": {func(x *backend, l *auth.Lease) { _ = l.Renew(x.identity("q1")) }, 3, true},
		"the expiry":         {func(*backend, *auth.Lease) { time.Sleep(2 * time.Hour) }, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				x := newBackend(t)
				s, lease, e := x.connect(false, time.Now().Add(time.Hour))
				for i := range 3 * lockSlice {
					consume(s, uint16(1+i%5), fmt.Sprint(i), fmt.Sprint("q", i%3))
				}
				x.broker.Reauthorize()
				x.verdicts = 0
				c.change(x, lease)
				synctest.Wait()
				if x.verdicts != c.verdicts || (e.closed != nil) != c.closes {
					t.Errorf("%d verdicts, want %d; closed with %v", x.verdicts, c.verdicts, e.closed)
				}
			})
		})
	}
}

func TestEachChannelWithARevokedConsumerIsRefusedOnce(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := newBackend(t)
		s, lease, e := x.connect(true, time.Time{})
		const channels = 2*lockSlice + 1
		for i := range 3 * channels {
			consume(s, uint16(2+i%channels), fmt.Sprint(i), "lost")
		}
		consume(s, 1, "t", "kept")
		_ = lease.Renew(x.identity("kept"))
		refused := map[uint16]bool{}
		for _, event := range e.events {
			refused[event.Channel] = true
		}
		if len(e.events) != channels || len(refused) != channels || refused[1] || e.closed != nil {
			t.Errorf("%d refusals on %d channels, want %d; closed with %v", len(e.events), len(refused), channels, e.closed)
		}
	})
}

// Revoking a consumer's read permission must not end a later consumer that reuses its channel and
// tag.
func TestAVerdictThatIsOvertakenIsDropped(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := newBackend(t)
		s, lease, e := x.connect(false, time.Time{})
		consume(s, 1, "t", "lost")
		x.during = func() {
			s.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: 1}})
			consume(s, 1, "t", "kept")
		}
		if _ = lease.Renew(x.identity("kept")); e.closed != nil {
			t.Errorf("closed with %v", e.closed)
		}
	})
}

func TestAConsumerThatStartsDuringARevocationIsRefused(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := newBackend(t)
		s, lease, _ := x.connect(false, time.Time{})
		x.during = func() { _ = lease.Renew(x.identity("other")) }
		consume(s, 1, "t", "q")
		_ = s.Flush()
		if _, refused := x.group.last().(*entry.Refuse); !refused {
			t.Errorf("the consumer was submitted as %T", x.group.last())
		}
	})
}

func TestALocalUserIsRevokedBeforeAnyTokenIsChecked(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x, local := newBackend(t), &fakeEndpoint{}
		allow(x.broker, 1, &core.PermissionInfo{})
		attach(t, x.broker, x.group, local, 1000)
		for range 50 {
			s, _, _ := x.connect(false, time.Time{})
			consume(s, 1, "t", "q")
		}
		allow(x.broker, 2, nil)
		x.next = x.identity("q")
		x.during = func() {
			if local.closed == nil {
				t.Error("the local user is still connected")
			}
		}
		x.broker.Reauthorize()
	})
}

// countingLock is a lock that counts how many elements are visited each time that it is locked.
type countingLock struct{ read, longest int }

func (l *countingLock) Lock()   { l.read = 0 }
func (l *countingLock) Unlock() { l.longest = max(l.longest, l.read) }

func TestALockIsHeldForOneSliceAtATime(t *testing.T) {
	values := map[int]int{}
	lock := &countingLock{}
	visited := map[int]int{}
	const n = 10*lockSlice + 1
	for i := range n {
		values[i] = i
	}
	counted := func(yield func(int) bool) {
		for value := range maps.Values(values) {
			lock.read++
			yield(value)
		}
	}
	visitUnlocked(lock, counted, func(value int) {
		visited[value]++
		if value < n {
			values[n+value] = n + value // the map grows meanwhile
		}
	})
	for i := range n {
		if visited[i] != 1 {
			t.Fatalf("value %d was visited %d times", i, visited[i])
		}
	}
	if lock.longest != lockSlice {
		t.Errorf("%d values were read during one hold, want %d", lock.longest, lockSlice)
	}
}
