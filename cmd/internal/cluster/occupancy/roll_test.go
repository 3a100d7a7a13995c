package occupancy

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/replay"
)

// peers are fake nodes that report which sessions are attached to them. A request to an unknown
// node times out.
type peers struct {
	attached map[uint64][]uint64
	slow     time.Duration

	mu    sync.Mutex
	asked []int // how many sessions each question was about
}

func (p *peers) ask(ctx context.Context, node uint64, sessions []SessionRef) ([]bool, error) {
	p.mu.Lock()
	p.asked = append(p.asked, len(sessions))
	p.mu.Unlock()
	attached, there := p.attached[node]
	if !there {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(p.slow)
	here := make([]bool, len(sessions))
	for i, s := range sessions {
		here[i] = slices.Contains(attached, s.Session)
	}
	return here, nil
}

// chronicle simulates which session holds an exclusive queue at a given time after another client's
// declaration.
type chronicle = func(time.Duration) sighting

// detached is the chronicle of an exact session without a connection.
func detached(time.Duration) sighting {
	return sighting{node: core.NoNode, session: SessionRef{Group: 1, Session: 7}}
}

// waited returns how long a declaration waits for the holder of an exclusive queue.
func waited(r *roll, occupant chronicle) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), WaitMax)
	defer cancel()
	r.await(ctx, occupant(0), func() sighting { return occupant(time.Since(began)) })
	return time.Since(began)
}

// switches simulates a change of an exclusive queue's holder: first gives the holder until the time
// at, and second afterwards.
func switches(first chronicle, at time.Duration, second chronicle) chronicle {
	return func(d time.Duration) sighting {
		if d < at {
			return first(d)
		}
		return second(d)
	}
}

func TestADeclarationWaitsUntilTheHolderIsConfirmedOrGone(t *testing.T) {
	held := func(node, session, term uint64) sighting {
		return sighting{node: node, session: SessionRef{Group: 1, Session: session}, term: term}
	}
	always := func(s sighting) chronicle { return func(time.Duration) sighting { return s } }
	stays := always(held(2, 7, 1))
	free := always(sighting{})
	unanswered := always(sighting{term: 1, failed: true})
	elections := func(d time.Duration) sighting { return held(2, 7, 1+uint64(d/(4*time.Second))) }
	freeAfter := func(d time.Duration) chronicle { return switches(stays, d, free) }
	for _, c := range []struct {
		name     string
		attached map[uint64][]uint64
		occupant chronicle
		minimum  time.Duration
		limit    time.Duration
	}{
		{"it says so", map[uint64][]uint64{2: {7}}, stays, 0, 0},
		{"it says nothing", nil, stays, 10 * time.Second, 10 * time.Second},
		{"it says that it has another one", map[uint64][]uint64{2: {6, 8}}, stays, 10 * time.Second, 10 * time.Second},
		{"another node has one of that number", map[uint64][]uint64{2: {}, 3: {7}}, stays, 10 * time.Second, 10 * time.Second},
		{"it has gone, and the queue comes free", map[uint64][]uint64{2: {}},
			freeAfter(time.Second), time.Second, time.Second + 2*occupantPoll},
		{"it says nothing, and the queue comes free", nil, freeAfter(4 * time.Second), 4 * time.Second, 4*time.Second + 2*occupantPoll},
		{"another client has the queue next", map[uint64][]uint64{2: {}, 3: {9}},
			switches(stays, 1, always(held(3, 9, 1))), occupantPoll, 2 * occupantPoll},
		{"elections delay the release", nil, switches(elections, 25*time.Second, free), 25 * time.Second, 25*time.Second + occupantPoll},
		{"elections end, and the queue stays locked", nil, switches(elections, 11*time.Second, always(held(2, 7, 3))),
			18 * time.Second, 18 * time.Second},
		{"elections never end", nil, elections, WaitMax, WaitMax},
		{"lookups fail during the wait", nil, switches(stays, time.Second, switches(unanswered, 3*time.Second, free)),
			3 * time.Second, 3*time.Second + occupantPoll},
		{"the first lookups fail", map[uint64][]uint64{2: {7}}, switches(unanswered, time.Second, stays),
			time.Second, time.Second + occupantPoll},
		{"an exact session expires", nil, switches(detached, 3*holderWait, free), 3 * holderWait, 3*holderWait + occupantPoll},
		{"an exact session resumes", map[uint64][]uint64{2: {7}}, switches(detached, occupantPoll, stays), occupantPoll, 2 * occupantPoll},
		{"every lookup fails", nil, unanswered, holderWait, holderWait},
	} {
		t.Run(c.name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				r := newRoll((&peers{attached: c.attached}).ask)
				if d := waited(r, c.occupant); d < c.minimum || d > c.limit {
					t.Errorf("it waited %v, want %v to %v", d, c.minimum, c.limit)
				}
				time.Sleep(rollTimeout) // lets the last request time out
			})
		})
	}
}

func TestCallersThatArriveDuringARequestShareTheNextOne(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := &peers{attached: map[uint64][]uint64{2: nil, 3: nil}, slow: 100 * time.Millisecond}
		r := newRoll(p.ask)
		first := r.call(2, SessionRef{Group: 1, Session: 7})
		synctest.Wait()
		p.attached[2] = []uint64{7}
		var later []*rollCall
		for i := range uint64(100) {
			later = append(later, r.call(2, SessionRef{Group: 1, Session: i}))
		}
		elsewhere := r.call(3, SessionRef{Group: 1, Session: 7})
		time.Sleep(150 * time.Millisecond)
		synctest.Wait()
		for name, c := range map[string]*rollCall{"the first": first, "at another node": elsewhere} {
			select {
			case <-c.answered:
			default:
				t.Errorf("%s is not answered", name)
			}
		}
		<-later[99].answered
		if !later[0].attached[SessionRef{Group: 1, Session: 7}] || later[0] != later[99] {
			t.Errorf("the next: %v", later[0].attached)
		}
		synctest.Wait()
		if len(r.next) != 0 || !slices.Equal(p.asked, []int{1, 1, 100}) {
			t.Errorf("questions about %v sessions, %d under way", p.asked, len(r.next))
		}
	})
}

func TestAFailedOrMalformedResponseConfirmsNoSession(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newRoll(func(context.Context, uint64, []SessionRef) ([]bool, error) {
			return []bool{true, true}, errors.New("it is for others")
		})
		if c := r.call(2, SessionRef{Group: 1, Session: 7}); func() bool {
			<-c.answered
			return c.attached[SessionRef{Group: 1, Session: 7}]
		}() {
			t.Error("an answer with an error counts")
		}
		r.ask = func(context.Context, uint64, []SessionRef) ([]bool, error) { return []bool{true, true}, nil }
		if c := r.call(2, SessionRef{Group: 1, Session: 7}); func() bool {
			<-c.answered
			return c.attached[SessionRef{Group: 1, Session: 7}]
		}() {
			t.Error("an answer about more than was asked counts")
		}
	})
}
