package auth

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// prefix is a fake set of permissions that allows everything in vhost / on the names and routing
// keys that begin with this string.
type prefix string

func (p prefix) In(vhost string) Rights {
	if vhost != "/" {
		return nil
	}
	return p
}

func (p prefix) Allows(_ Operation, name string) bool      { return strings.HasPrefix(name, string(p)) }
func (p prefix) AllowsSome(Operation) bool                 { return true }
func (p prefix) AllowsKey(_ Operation, _, key string) bool { return strings.HasPrefix(key, string(p)) }
func (p prefix) AllowsEveryKey(Operation, string) bool     { return p == "" }

func external(grants prefix, lasts time.Duration) *Identity {
	return &Identity{User: "u", Owner: "o", Grants: grants, Expires: time.Now().Add(lasts), Tags: []string{string(grants)}}
}

func TestAnExternalUserHasOnlyTheLimitsOfALocalNamesake(t *testing.T) {
	r, lease := registry(1), NewLease(external("x", time.Hour))
	a, _ := r.EnterWith(lease, "/", nil)
	if a.May(Read, Queue, "r") == "" || a.May(Read, Queue, "x1") != "" || a.Limits().Connections != 3 {
		t.Errorf("it reads r: %q, x1: %q; limits %v", a.May(Read, Queue, "r"), a.May(Read, Queue, "x1"), a.Limits())
	}
	r.Update(2, nil, nil, nil)
	if _, enters := r.EnterWith(lease, "other", nil); enters || a.Standing() != Stands {
		t.Errorf("it enters another vhost: %v; after the namesake's deletion its standing is %v", enters, a.Standing())
	}
}

func TestARenewalReplacesCachedDecisions(t *testing.T) {
	lease := NewLease(external("x", time.Hour))
	a, _ := registry(1).EnterWith(lease, "/", nil)
	publishes := func(exchange, key string) bool {
		refusal, _ := a.MayPublish([]byte(exchange), []byte(key))
		return refusal == ""
	}
	if !publishes("x", "x") || publishes("x", "y") || !a.Tagged("x") {
		t.Fatal("the first grants do not apply")
	}
	if err := lease.Renew(external("y", time.Hour)); err != nil || publishes("x", "x") || !publishes("y", "y") || a.Tagged("x") {
		t.Errorf("the new grants do not apply: %v", err)
	}
	for _, other := range []*Identity{
		{User: "u"},
		{User: "u", Owner: "p", Grants: prefix("")},
		{User: "v", Owner: "o", Grants: prefix("")},
	} {
		if err := lease.Renew(other); !errors.Is(err, ErrOtherOwner) || publishes("z", "z") {
			t.Errorf("%+v renews the lease: %v", other, err)
		}
	}
	exchange, key := []byte("y"), []byte("y.key")
	if n := testing.AllocsPerRun(100, func() { a.MayPublish(exchange, key) }); n != 0 {
		t.Errorf("a publish allocates %v times", n)
	}
}

func TestALeaseEndsAtItsLatestExpiry(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		lease := NewLease(external("", time.Second))
		a, _ := registry(1).EnterWith(lease, "/", nil)
		var ended atomic.Bool
		defer lease.Watch(nil, func() { ended.Store(errors.Is(lease.Check(), ErrExpired)) })()
		if err := lease.Renew(external("", time.Hour)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour - time.Millisecond)
		synctest.Wait()
		if ended.Load() {
			t.Fatal("it ended early")
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if !ended.Load() || a.May(Read, Queue, "q") == "" || lease.Renew(external("", time.Hour)) == nil {
			t.Error("the lease has not ended permanently")
		}
	})
}

func TestARecheckRevokesOnlyTheDeniedReadsUntilTheyAreGrantedAgain(t *testing.T) {
	refused, failure := "", error(nil)
	remote := NewRemote(func(q Question) (bool, error) { return q.Kind == Vhost || q.Name != refused, failure })
	lease := NewLease(&Identity{User: "u", Owner: "o", Grants: remote})
	a, _ := (*Registry)(nil).EnterWith(lease, "/", nil)
	notified := 0
	defer lease.Watch(nil, func() { notified++ })()
	recheck := func() { lease.RecheckReads("/", func() []string { return []string{"a", "b"} }) }
	a.May(Read, Queue, "a")
	before := a.Revision()

	refused, failure = "a", errors.New("no response")
	recheck()
	if notified != 0 || a.StillReads("a") != "" {
		t.Error("a failure has revoked the permission")
	}
	failure = nil
	recheck()
	if notified != 1 || a.Revision() == before || a.StillReads("a") == "" || a.StillReads("b") != "" {
		t.Errorf("after a denial: %d notices, %q and %q", notified, a.StillReads("a"), a.StillReads("b"))
	}
	if a.May(Read, Queue, "a") == "" {
		t.Error("a new consumer gets the cached permission")
	}
	refused = ""
	if a.May(Read, Queue, "a") != "" || a.StillReads("a") != "" {
		t.Error("the permission does not return")
	}
}
