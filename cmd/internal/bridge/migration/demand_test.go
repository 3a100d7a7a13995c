package migration

import (
	"math/rand/v2"
	"testing"
	"time"
)

// model applies a demand's decisions to two halves.
type model struct {
	demand
	now      time.Time
	actual   [2]half
	previous int // the messages moved in the last step
	moved    int
}

func newModel(far, near half) *model {
	return &model{demand: demand{prefetch: 1000, emptied: neither, towards: neither}, now: time.Unix(1, 0), actual: [2]half{far, near}}
}

// step lets a probeInterval pass, in which each half's consumers can take so many messages.
func (m *model) step(capacity [2]int) {
	m.now = m.now.Add(probeInterval)
	m.update(m.now, m.actual, m.previous)
	for m.previous = 0; ; {
		for at := range m.actual {
			taken := min(capacity[at], m.actual[at].ready)
			capacity[at] -= taken
			m.actual[at].ready -= taken
		}
		to := m.towards
		if to == neither || m.actual[to.other()].ready == 0 || (!m.takesAll() && !m.hasRoom(m.actual[to].ready)) {
			return
		}
		n := min(m.window, m.actual[to.other()].ready)
		m.actual[to.other()].ready -= n
		m.actual[to].ready += n
		m.previous += n
		m.moved += n
	}
}

func TestMessagesComeToRestWhileAllConsumersAreBusy(t *testing.T) {
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		random := func() half { return half{true, r.IntN(1 << r.IntN(12)), r.IntN(3)} }
		m := newModel(random(), random())
		m.emptied = side(r.IntN(3))
		for range r.IntN(20) {
			m.step([2]int{r.IntN(50) * m.actual[there].consumers, r.IntN(50) * m.actual[here].consumers})
		}
		waiting, before := m.actual[there].ready+m.actual[here].ready, m.moved
		for range 400 {
			m.step([2]int{})
		}
		if m.moved-before > waiting+1 {
			t.Fatalf("seed %d: %d waiting messages made %d moves", seed, waiting, m.moved-before)
		}
	}
}

func TestAHalfGetsAboutTheMessagesThatItsConsumersTake(t *testing.T) {
	for _, rate := range []int{0, 1, 10, 300} {
		for others := range 2 {
			m := newModel(half{true, 1_000_000, others}, half{true, 0, 1})
			for range 100 {
				m.step([2]int{5 * others, rate})
			}
			if waiting := m.actual[here].ready; m.moved < 100*rate || waiting > 4*max(rate, soleWindow) {
				t.Errorf("at %d a step with %d other consumers, %d moved and %d wait", rate, others, m.moved, waiting)
			}
		}
	}
}

func TestPublishersAtTheConsumersBrokerDoNotStarveTheOtherHalf(t *testing.T) {
	m := newModel(half{true, 500, 0}, half{true, 5000, 1})
	for range 20 {
		m.actual[here].ready += 11
		m.step([2]int{0, 10})
	}
	if left := m.actual[there].ready; left > 0 {
		t.Errorf("%d messages are left", left)
	}
}

func TestAnOrderedQueueIsNotShared(t *testing.T) {
	m := newModel(half{true, 500, 1}, half{true, 0, 1})
	m.ordered = true
	m.step([2]int{1, 1})
	if m.moved > 0 {
		t.Errorf("%d messages moved", m.moved)
	}
}
