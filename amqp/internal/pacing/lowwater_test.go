package pacing

import (
	"testing"
	"time"
)

// socket is a simulated socket whose low-water mark a Pacer sets.
type socket struct {
	Pacer
	markable      bool
	mark, changes int
	now           time.Time
}

func newSocket(markable bool) *socket { return &socket{markable: markable, mark: 1, now: epoch} }

func (s *socket) read(r Read) Plan {
	r.Open, r.Markable = true, s.markable
	plan := s.AfterRead(r, s.now)
	if plan.LowWater > 0 {
		s.mark, s.changes = plan.LowWater, s.changes+1
	}
	return plan
}

// stream simulates a client whose data arrives in reads of size bytes, with the time gap between
// them.
func (s *socket) stream(size int, gap, length time.Duration) {
	for end := s.now.Add(length); s.now.Before(end); s.now = s.now.Add(gap) {
		s.read(Read{Bytes: size})
	}
}

func TestTheLowWaterMarkIsTheInputOfAQuarterOfAMillisecond(t *testing.T) {
	for _, c := range []struct {
		name      string
		size      int
		gap       time.Duration
		low, high int
	}{
		{"few messages", 150, 2 * time.Millisecond, 1, 1},
		{"waits for each reply: less than a message", 150, 500 * time.Microsecond, 1, 149},
		{"waits for each reply, large messages", 4200, 500 * time.Microsecond, 64, 4199},
		{"single acknowledgements", 21, 28 * time.Microsecond, 150, 220},
		{"small publishes", 330, 10 * time.Microsecond, 6000, 10000},
		{"large publishes", 4200, 10 * time.Microsecond, lowWaterBytesMax, lowWaterBytesMax},
	} {
		s := newSocket(true)
		s.stream(c.size, c.gap, 50*time.Millisecond)
		if s.mark < c.low || s.mark > c.high || (s.BeforeRead() > 0) != (s.mark > 1) {
			t.Errorf("%s: the mark is %d, want %d to %d", c.name, s.mark, c.low, c.high)
		}
	}
}

func TestTheMarkFallsAtOnceWithTheStreamAndDoesNotFlutter(t *testing.T) {
	s := newSocket(true)
	s.stream(330, 10*time.Microsecond, time.Second)
	if s.changes > 3 {
		t.Errorf("the mark changed %d times in an even stream", s.changes)
	}
	s.stream(330, 100*time.Microsecond, 5*time.Millisecond)
	if s.mark > 1000 {
		t.Errorf("the mark is %d at a tenth of the rate", s.mark)
	}
	s.stream(330, 100*time.Millisecond, time.Second)
	if s.BeforeRead() > 0 || s.mark != 1 {
		t.Errorf("the mark is %d for a stream that has almost ended", s.mark)
	}
}

func TestOnlyABareTCPConnectionHasAMark(t *testing.T) {
	s := newSocket(false)
	s.stream(4200, 20*time.Microsecond, 50*time.Millisecond)
	if s.read(Read{Missing: 1 << 20}).Bulk || s.changes > 0 || s.BeforeRead() > 0 {
		t.Errorf("a socket without support for a mark got one of %d bytes", s.mark)
	}
}

func TestTheLowWaterMarkNeverExceedsTheRestOfABigBody(t *testing.T) {
	s := newSocket(true)
	for _, c := range [][2]int{{1 << 20, lowWaterBulk}, {100_000, 100_000}, {5000, 1}, {1 << 20, lowWaterBulk}, {-7, 1}} {
		if bulk := s.read(Read{Missing: c[0]}).Bulk; s.mark != c[1] || bulk != (s.mark > 1) {
			t.Errorf("%d bytes missing: the mark is %d (bulk: %v), want %d", c[0], s.mark, bulk, c[1])
		}
	}
}

func TestAClientThatWaitsAfterEveryFewMessagesGetsNoMark(t *testing.T) {
	for _, size := range []int{300, 4200, 60_000} {
		for _, run := range []int{1, lowWaterRunMin - 1, 100} {
			s := newSocket(true)
			for range 1000 {
				s.Urgent()
				s.EndBurst(s.now)
				s.read(Read{Bytes: 20})
				for range run {
					s.now = s.now.Add(100 * time.Microsecond)
					s.Published()
					s.EndBurst(s.now)
					s.read(Read{Bytes: size})
				}
			}
			if pipelines := run >= lowWaterRunMin; (s.changes > 0) != pipelines || s.changes > 3 {
				t.Errorf("runs of %d messages of %d bytes changed the mark %d times", run, size, s.changes)
			}
		}
	}
}
