package link

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// handsOver is a fake primary that receives drain and fence requests.
type handsOver struct {
	mu      sync.Mutex
	drain   func(wire.Drain) // called for each drain request
	drains  []wire.Drain     // the cancellations received
	fences  []wire.Fence     // the fence requests received
	refuses int              // number of fence requests to refuse first
	fenced  wire.FenceAnswer // the answer to later fence requests
	server  *httptest.Server
}

func newHandsOver(t *testing.T, drain func(wire.Drain)) *handsOver {
	s := &handsOver{drain: drain, fenced: wire.FenceAnswer{Fenced: true}}
	s.server = httptest.NewServer(s)
	t.Cleanup(s.server.Close)
	return s
}

func (s *handsOver) address() string { return strings.TrimPrefix(s.server.URL, "http://") }

func (s *handsOver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.URL.Path {
	case wire.PathDrain:
		var d wire.Drain
		if err := wire.ReadJSON(r.Body, &d); err != nil {
			wire.WriteJSON(w, http.StatusBadRequest, wire.Refusal{Reason: err.Error()})
			return
		}
		if d.Cancelled {
			s.drains = append(s.drains, d)
			if s.refuses > 0 {
				s.refuses--
				wire.WriteJSON(w, http.StatusServiceUnavailable, wire.Refusal{Reason: "no majority"})
				return
			}
		}
		s.drain(d)
		wire.WriteJSON(w, http.StatusOK, wire.DrainAnswer{State: "draining"})
	case wire.PathFence:
		var f wire.Fence
		if err := wire.ReadJSON(r.Body, &f); err != nil {
			wire.WriteJSON(w, http.StatusBadRequest, wire.Refusal{Reason: err.Error()})
			return
		}
		s.fences = append(s.fences, f)
		if s.refuses > 0 {
			s.refuses--
			wire.WriteJSON(w, http.StatusServiceUnavailable, wire.Refusal{Reason: "no majority"})
			return
		}
		wire.WriteJSON(w, http.StatusOK, s.fenced)
	}
}

// change edits the state of a group of the fake standby cluster.
func (a *assembly) change(group uint64, how func(*Standing)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.groups[group]
	how(&s)
	a.groups[group] = s
}

// conductors runs a Conductor for each of three standby nodes against the primary's addresses, and
// returns the first.
func conductors(t *testing.T, a *assembly, addresses ...string) (first *Conductor) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	for id := 1; id <= 3; id++ {
		c := NewConductor(member{a, id}, New(Options{Addresses: addresses, Logger: discard()}), discard())
		running.Go(func() { c.Run(ctx) })
		if id == 1 {
			first = c
		}
	}
	return first
}

// A standby accepts a switchover and promotes itself only when every group has replayed the
// primary's fence.
func TestASwitchoverPromotesOnlyOnceEveryGroupIsFenced(t *testing.T) {
	a := newAssembly()
	last := make(chan string, 1)
	s := newHandsOver(t, func(d wire.Drain) {
		for g := range uint64(2) { // the third group is fenced later
			a.change(g, func(s *Standing) { s.Fence = d.Switch })
		}
		select {
		case last <- d.Switch:
		default:
		}
	})
	c := conductors(t, a, s.address())
	answer := make(chan error, 1)
	go func() { answer <- c.Switchover(bounded(t), time.Second) }()
	id := <-last
	eventually(t, "the source was asked again", func() bool { return len(last) > 0 })
	if first := (member{a, 1}).Standing(0); first.Accepted || first.Role != Standby {
		t.Fatalf("with a fence missing: %+v", first)
	}
	a.change(2, func(s *Standing) { s.Fence = id })
	if err := <-answer; err != nil {
		t.Fatal(err)
	}
	first := (member{a, 1}).Standing(0)
	if !a.whole() || !first.Accepted || first.Switch != id {
		t.Errorf("promoted %v, system group %+v", a.promoted, first)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if want := []entry.Kind{entry.KindLinkAccept, entry.KindLinkPromote}; !slices.Equal(a.log, want) {
		t.Errorf("the system group's entries are of kinds %v, want %v", a.log, want)
	}
}

// The standby must record a failed switchover as cancelled before it tells the primary to resume,
// so that there are never two primaries.
func TestASwitchoverIsUndoneOnlyOnceTheStandbyHasCancelledIt(t *testing.T) {
	a := newAssembly()
	ctx, cancel := context.WithCancel(bounded(t))
	early := false
	s := newHandsOver(t, func(d wire.Drain) {
		if d.Cancelled {
			early = early || !(member{a, 1}).Standing(0).Cancelled
			return
		}
		a.change(0, func(s *Standing) { s.Fence = d.Switch })
		cancel()
	})
	c := conductors(t, a, s.address())
	if err := c.Switchover(ctx, time.Second); !errors.Is(err, ErrCancelled) {
		t.Errorf("answered %v", err)
	}
	first := (member{a, 1}).Standing(0)
	s.mu.Lock()
	defer s.mu.Unlock()
	if early || len(s.drains) == 0 || !first.Cancelled || first.Role != Standby {
		t.Fatalf("told before it was recorded: %v; told %d times; %+v", early, len(s.drains), first)
	}
	// The primary's fence entries must not cause a promotion if they arrive after the switchover was
	// cancelled.
	for g := range uint64(3) {
		a.change(g, func(s *Standing) { s.Fence = first.Switch })
	}
	for id := 1; id <= 3; id++ {
		NewConductor(member{a, id}, c.link, discard()).duties()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.asked, entry.KindLinkAccept) || slices.Contains(a.asked, entry.KindLinkPromote) {
		t.Errorf("a switch that was cancelled goes on: %v", a.asked)
	}
}

// A switchover with an unreachable primary must fail soon, with an error that recommends a
// promotion.
func TestASwitchoverIsAbandonedIfNoPrimaryNodeAnswers(t *testing.T) {
	a := newAssembly()
	s := newHandsOver(t, nil)
	s.server.Close()
	c := NewConductor(member{a, 1}, New(Options{Addresses: []string{s.address()}, Logger: discard()}), discard())
	begun := time.Now()
	c.now = func() time.Time { return begun.Add(50 * time.Since(begun)) }
	err := c.Switchover(bounded(t), time.Second)
	if !errors.Is(err, ErrCancelled) || !strings.Contains(err.Error(), "promote this standby") ||
		!strings.Contains(err.Error(), "no answer from") {
		t.Errorf("answered %v", err)
	}
	if first := (member{a, 1}).Standing(0); !first.Cancelled || first.Role != Standby {
		t.Errorf("%+v", first)
	}
}

// The cancellation must be retried, or the primary would stay fenced forever.
func TestAnUnreachablePrimaryLearnsOfACancelledSwitchoverLater(t *testing.T) {
	a := newAssembly()
	ctx, cancel := context.WithCancel(bounded(t))
	taken := make(chan struct{})
	s := newHandsOver(t, func(d wire.Drain) {
		if d.Cancelled {
			close(taken)
		} else {
			cancel()
		}
	})
	s.refuses = 2
	if err := conductors(t, a, s.address()).Switchover(ctx, time.Second); !errors.Is(err, ErrCancelled) ||
		!strings.Contains(err.Error(), "no majority") {
		t.Errorf("answered %v", err)
	}
	select {
	case <-taken: // a second cancellation would panic by closing the channel again
	case <-time.After(timeout):
		t.Fatal("the source was never told")
	}
}

// A second switchover is started and abandoned before the primary has received the cancellation of
// the first. The standby's state records only one at a time.
func TestThePrimaryLearnsOfEachCancelledSwitchoverDespiteALaterOne(t *testing.T) {
	a := newAssembly()
	asked, taken := make(chan string, 100), make(chan string, 100)
	s := newHandsOver(t, func(d wire.Drain) {
		if d.Cancelled {
			taken <- d.Switch
		} else {
			asked <- d.Switch
		}
	})
	s.refuses = 1 << 30
	c := conductors(t, a, s.address())
	var ids [2]string
	for i := range ids {
		ctx, giveUp := context.WithCancel(bounded(t))
		answer := make(chan error, 1)
		go func() { answer <- c.Switchover(ctx, time.Second) }()
		ids[i] = <-asked
		giveUp()
		if i == 1 {
			eventually(t, "the source is asked to take the first one back", func() bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				return len(s.drains) > 3
			})
			if first := (member{a, 1}).Standing(0); !first.Cancelled || first.Switch != ids[0] {
				t.Fatalf("the first one's record went before the source was told: %+v", first)
			}
			s.mu.Lock()
			s.refuses = 0
			s.mu.Unlock()
		}
		if err := <-answer; !errors.Is(err, ErrCancelled) {
			t.Errorf("switch %d: %v", i, err)
		}
		for len(asked) > 0 {
			<-asked
		}
	}
	told := map[string]bool{}
	for len(told) < 2 {
		select {
		case id := <-taken:
			told[id] = true
		case <-time.After(timeout):
			t.Fatalf("the source was told of %v, not of each of %v", told, ids)
		}
	}
}

// A switchover that the primary never answered must not overwrite the record of an earlier
// cancellation.
func TestAnUnansweredSwitchoverKeepsTheRecordOfAnEarlierCancellation(t *testing.T) {
	a := newAssembly()
	a.change(0, func(s *Standing) { s.Switch, s.Cancelled = "before", true })
	s := newHandsOver(t, nil)
	s.server.Close()
	c := NewConductor(member{a, 1}, New(Options{Addresses: []string{s.address()}, Logger: discard()}), discard())
	begun := time.Now()
	c.now = func() time.Time { return begun.Add(50 * time.Since(begun)) }
	if err := c.Switchover(bounded(t), time.Second); err == nil || errors.Is(err, ErrCancelled) ||
		!strings.Contains(err.Error(), "promote this standby") {
		t.Errorf("answered %v", err)
	}
	if first := (member{a, 1}).Standing(0); first.Switch != "before" || !first.Cancelled {
		t.Errorf("%+v", first)
	}
	for g := range uint64(3) { // the new switchover is cancelled only once every group has undone the earlier one
		c.cancelAbandoned((member{a, 1}).Standing(0))
		if first := (member{a, 1}).Standing(0); first.Switch != "before" {
			t.Errorf("with %d groups of 3: %+v", g, first)
		}
		a.change(g, func(s *Standing) { s.Undone = "before" })
	}
	c.cancelAbandoned((member{a, 1}).Standing(0))
	if first := (member{a, 1}).Standing(0); first.Switch == "before" || !first.Cancelled {
		t.Errorf("in the end: %+v", first)
	}
	c.cancelAbandoned((member{a, 1}).Standing(0))
	if len(c.abandoned) != 0 {
		t.Errorf("still to be cancelled: %v", c.abandoned)
	}
}

func TestTheFenceIsResentUntilTheFormerPrimaryAcceptsIt(t *testing.T) {
	a := newAssembly()
	s := newHandsOver(t, nil)
	s.refuses = 1
	c := conductors(t, a, s.address())
	if err := c.Promote(bounded(t)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the refusal shows", func() bool { return strings.Contains(c.Fences()[s.address()].Error, "no majority") })
	eventually(t, "the source is fenced", func() bool { return c.Fences()[s.address()].Fenced })
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.fences {
		if f.Cluster != sourceID || f.Generation != (entry.Generation{Number: 1, Cluster: standbyID}) || len(f.Cuts) != 3 {
			t.Errorf("delivered %+v", f)
		}
		for _, cut := range f.Cuts {
			if cut.Index != 10+cut.Group || cut.Term != 2 {
				t.Errorf("group %d is cut at %+v", cut.Group, cut.Position)
			}
		}
	}
}

// Each group's leader attaches its group to the primary, once a node of the primary has reported
// its cluster id.
func TestAStandbyIsAttachedOnceThePrimaryHasIdentifiedItself(t *testing.T) {
	a := newAssembly()
	for g := range a.groups {
		a.groups[g] = Standing{Role: Primary}
	}
	a.waits = true
	l := New(Options{Addresses: []string{"a:1", "b:1"}, Logger: discard()})
	duties := func() {
		for id := 1; id <= 3; id++ {
			NewConductor(member{a, id}, l, discard()).duties()
		}
	}
	duties()
	if len(a.attached) != 0 {
		t.Fatalf("attached to nobody: %+v", a.attached)
	}
	now := time.Now()
	l.sources[0] = SourceNode{Answered: now.Add(-time.Second), Cluster: "a former one"}
	l.sources[1] = SourceNode{Answered: now, Cluster: sourceID, Generation: entry.Generation{Number: 4}}
	duties()
	if len(a.attached) != 3 {
		t.Fatalf("attached %+v", a.attached)
	}
	for g, x := range a.attached {
		if x.Source != sourceID || x.Cluster != standbyID || x.Generation.Number != 4 {
			t.Errorf("group %d is attached as %+v", g, x)
		}
	}
}
