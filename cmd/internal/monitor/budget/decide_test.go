package budget

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestTheNearestBoundGivesTheHeadroom(t *testing.T) {
	disk := func(bytes int64) Room { return Room{Disk: bytes, Memory: unlimited} }
	memory := func(bytes int64) Room { return Room{Disk: unlimited, Memory: bytes, MemoryLimit: 10_000} }
	for _, c := range []struct {
		use
		left   int64
		reason string
	}{
		{use{bytes: 1 << 50, memory: 1 << 50, room: ample}, unlimited, ""},
		{use{bytes: 70, limits: Limits{api.LimitBytes: api.Unlimited}, room: ample}, unlimited, ""},
		{use{bytes: 70, limits: Limits{api.LimitBytes: 100}, room: disk(1000)}, 30, atBytes},
		{use{bytes: 170, limits: Limits{api.LimitBytes: 100}, room: ample}, -70, atBytes},
		{use{bytes: 0, limits: Limits{api.LimitBytes: 100}, room: disk(100)}, 80, atDiskShare},
		{use{bytes: 80, room: disk(20)}, 0, atDiskShare},
		{use{memory: 400, room: memory(100)}, unlimited, ""},
		{use{memory: 401, room: memory(100)}, -1, atMemoryShare},
		{use{memory: 100, room: memory(0)}, unlimited, ""},
		{use{memory: 101, room: memory(0)}, -1, atMemoryShare},
	} {
		if left, reason := c.headroom(); left != c.left || reason != c.reason {
			t.Errorf("%+v may add %d bytes (%s), want %d (%s)", c.use, left, reason, c.left, c.reason)
		}
	}
}

func TestAFanoutToEveryQueueStaysWithinTheLimit(t *testing.T) {
	for queues, want := range map[int]int64{0: 3200, 1: 3200, 20: 160, copiesMax: 50, 10_000: 50} {
		u := use{bytes: 400, queues: queues, limits: Limits{api.LimitBytes: 10_000}, room: ample}
		if got := u.credit(3).Bytes; got != want {
			t.Errorf("with %d queues, each of three nodes may take %d bytes, want %d", queues, got, want)
		}
	}
}

func TestGreedyVhostsLeaveRoomForASmallOne(t *testing.T) {
	room := int64(1 << 40)
	for range 8 {
		left, _ := (&use{room: Room{Disk: room, Memory: unlimited}}).headroom()
		room -= left
	}
	if left, _ := (&use{bytes: 1 << 20, room: Room{Disk: room, Memory: unlimited}}).headroom(); left <= 0 {
		t.Errorf("a vhost with a megabyte waits, with %d bytes of room", room)
	}
}

func TestOneShortNodeDoesNotDecideAGroupsRoom(t *testing.T) {
	voters := []Room{{Disk: 0, Memory: 30, MemoryLimit: 3}, {Disk: 9, Memory: 0, MemoryLimit: 1}, {Disk: 5, Memory: 20, MemoryLimit: 2}}
	for count, want := range []Room{ample, voters[0], {MemoryLimit: 1}, {Disk: 5, Memory: 20, MemoryLimit: 2}} {
		if got := ofMajority(voters[:count]); got != want {
			t.Errorf("%d voters have %+v, want %+v", count, got, want)
		}
	}
}

func TestABucketSavesUpOneSecondAndKeepsItsDebt(t *testing.T) {
	var b bucket
	now := time.Unix(1e9, 0)
	for _, step := range []struct{ seconds, published, want int64 }{{0, 0, 10}, {60, 4, 6}, {0, 36, -30}, {2, 0, -10}, {5, 0, 10}} {
		now = now.Add(time.Duration(step.seconds) * time.Second)
		b.refill(now, 10, step.published)
		if int64(b.messages) != step.want {
			t.Errorf("after %+v it has %v", step, b.messages)
		}
	}
}

func TestAFullGroupLeavesTheSmallVhostsOfOthersTheirRoom(t *testing.T) {
	for _, c := range []struct {
		disks []int64
		want  int64
	}{{nil, unlimited}, {[]int64{7, 5}, 5}, {[]int64{7, 0, 5}, 5}, {[]int64{0, 0}, 0}} {
		var groups []Room
		for _, disk := range c.disks {
			groups = append(groups, Room{Disk: disk, Memory: unlimited})
		}
		if got := ofSmallVhosts(groups).Disk; got != c.want {
			t.Errorf("groups with %v leave %d bytes, want %d", c.disks, got, c.want)
		}
	}
}
