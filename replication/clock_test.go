package replication

import (
	"reflect"
	"testing"
	"time"
)

// testClocks are node 1's clocks, moved by hand. The true time is epoch plus mono.
type testClocks struct {
	*clocks
	now, wrong time.Duration
}

var epoch = time.UnixMilli(1_700_000_000_000)

func newTestClocks(wrong time.Duration) *testClocks {
	c := &testClocks{wrong: wrong}
	c.clocks = newClocks(1, func() time.Time { return epoch.Add(c.now + c.wrong) }, func() time.Duration { return c.now })
	return c
}

func (c *testClocks) hear(peer uint64, wrong time.Duration) {
	at := epoch.Add(c.now + wrong).UnixMicro()
	c.record(peer, at, at)
}

// ahead returns by how much a stamp made now is ahead of the true time.
func (c *testClocks) ahead(s *stampClock, voters ...uint64) time.Duration {
	s.slew(c.agree(voters), c.now)
	stamp, _ := s.stamp(c.now)
	return time.UnixMilli(stamp).Sub(epoch.Add(c.now))
}

func TestTimeJumpsOnlyAsFarAsAMajoritysClocks(t *testing.T) {
	const day, down = 24 * time.Hour, time.Hour
	for name, x := range map[string]struct {
		voters int
		wrong  []time.Duration // the error of each known clock, this node's first
		want   time.Duration
	}{
		"all right":                  {3, []time.Duration{0, 0, 0}, 0},
		"the leader ahead":           {3, []time.Duration{day, 0, 0}, 0},
		"the leader behind":          {3, []time.Duration{-day, 0, 0}, 0},
		"a follower ahead":           {3, []time.Duration{0, day, 0}, 0},
		"one ahead and one behind":   {3, []time.Duration{day, -day, 0}, 0},
		"two up, the leader ahead":   {3, []time.Duration{day, 0}, 0},
		"two up, the follower ahead": {3, []time.Duration{0, day}, 0},
		"two up, one behind":         {3, []time.Duration{0, -day}, -down},
		"no other clock known":       {3, []time.Duration{day}, -down},
		"two of five ahead":          {5, []time.Duration{day, day, 0, 0, 0}, 0},
		"two of four ahead":          {4, []time.Duration{day, day, 0, 0}, 0},
		"readings that are late":     {3, []time.Duration{0, -40 * time.Millisecond, -90 * time.Millisecond}, 0},
		"a single node":              {1, []time.Duration{0}, 0},
		"a learner ahead":            {1, []time.Duration{0, day, day}, 0},
		"never back":                 {1, []time.Duration{-day}, -down},
	} {
		c := newTestClocks(x.wrong[0])
		for i, wrong := range x.wrong[1:] {
			c.hear(uint64(i+2), wrong)
		}
		var s stampClock
		s.observe(epoch.Add(-down).UnixMilli(), 0)
		if got := c.ahead(&s, []uint64{1, 2, 3, 4, 5}[:x.voters]...); got != x.want {
			t.Errorf("%s: the stamp is %v ahead, want %v", name, got, x.want)
		}
	}
}

func TestTimeFollowsAJumpOfTheWallClockAtOnePercent(t *testing.T) {
	for _, jump := range []time.Duration{time.Hour, -time.Hour} {
		c := newTestClocks(0)
		var s stampClock
		c.ahead(&s, 1)
		c.wrong, c.now = jump, 100*time.Second
		if got, want := c.ahead(&s, 1), jump/3600; got != want {
			t.Errorf("100 s after a jump by %v the stamp is %v ahead, want %v", jump, got, want)
		}
	}
}

func TestCorrectingOneOfTwoClocksCorrectsTheTime(t *testing.T) {
	c := newTestClocks(-time.Hour)
	c.hear(2, 0)
	var s stampClock
	if got := c.ahead(&s, 1, 2, 3); got != -time.Hour {
		t.Fatalf("the stamp is %v ahead, want the earlier clock", got)
	}
	c.wrong = 0
	if got := c.ahead(&s, 1, 2, 3); got != 0 {
		t.Errorf("the stamp is %v ahead", got)
	}
}

// A leader that was paused receives its peers' clock readings late. If it took them for clocks that
// are behind, it would slow its own, and the next timely reading would make messages expire early.
func TestAPauseDoesNotSetTheTimeBack(t *testing.T) {
	for pause := 100 * time.Millisecond; pause < (votesKept-1)*time.Second; pause += 100 * time.Millisecond {
		c := newTestClocks(0)
		var s stampClock
		c.hear(2, 0)
		c.hear(3, 0)
		c.ahead(&s, 1, 2, 3)
		c.now = time.Second + pause
		for late := pause; late >= 0; late -= time.Second {
			c.hear(2, -late)
			c.hear(3, -late)
			if got := c.ahead(&s, 1, 2, 3); got != 0 {
				t.Fatalf("after a pause of %v and beacons that are %v late, the stamp is %v ahead", pause, late, got)
			}
		}
	}
}

func TestAPeersClockThatIsSetBackCountsAfterAFewBeacons(t *testing.T) {
	c := newTestClocks(0)
	c.hear(2, time.Hour)
	for range votesKept {
		c.hear(2, 0)
	}
	if got := c.agree([]uint64{2}).latest; got != epoch.UnixMicro() {
		t.Errorf("the peer's vote is still %v ahead", micros(got-epoch.UnixMicro()))
	}
}

func TestStampsAreRoundedUpWithoutRunningAhead(t *testing.T) {
	c := newTestClocks(0)
	var s stampClock
	for range 10_000 {
		c.now += 130 * time.Microsecond
		ahead := c.ahead(&s, 1)
		if ahead < 0 || ahead >= time.Millisecond {
			t.Fatalf("after %v the stamp is %v ahead", c.now, ahead)
		}
		s.observe(epoch.Add(c.now+ahead).UnixMilli(), c.now)
	}
}

func TestABeaconMayHaveFurtherFields(t *testing.T) {
	want := beacon{wall: -5, vote: epoch.UnixMicro(), fault: FaultDiverged, voters: []uint64{1, 300}}
	if got, err := decodeBeacon(append(want.encode(), 1, 2, 3)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	if _, err := decodeBeacon(want.encode()[:4]); err == nil {
		t.Error("a truncated beacon is accepted")
	}
}
