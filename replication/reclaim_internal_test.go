package replication

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication/log"
)

func TestTheLogIsKeptForFollowersUpToTheirAllowedLag(t *testing.T) {
	for _, c := range []struct {
		leads, alone bool
		after        int64 // bytes that follow the segment
		want         uint64
	}{
		{leads: true, after: 399, want: 60},
		{leads: true, after: 400, want: 95},
		{after: 99, want: 90},
		{after: 100, want: 95},
		{alone: true, want: 95},
	} {
		g, _ := bare(1)
		if c.leads {
			g = elected(t)
		}
		if c.alone {
			g.setMembers(firstMembership(map[uint64]string{1: "a"}))
		}
		g.machine = durableTo{index: 95}
		g.env.opts.FollowerLagBytes = 400
		for i := range uint64(100) {
			g.write(i+1, 10)
		}
		if got := g.needlessBefore(c.after); got != c.want {
			t.Errorf("%+v: the entries up to %d are needless", c, got)
		}
	}
}

// reclaimRig is a node with one group, whose log has several segments. It is also that group's state machine.
type reclaimRig struct {
	durableTo
	n      *Node
	g      *Group
	oldest log.SegmentInfo
	last   uint64 // the oldest segment's last entry

	liveBytes int64  // in each segment
	onLive    func() // may be nil
	copyErr   error
	copyWaits bool
	copied    bool
	streamGap bool
}

func (r *reclaimRig) Replaces(_, _ uint64) bool { return true }
func (r *reclaimRig) PrepareCheckpoint() bool   { return false }
func (r *reclaimRig) HasIntactStreams() bool    { return !r.streamGap }

func (r *reclaimRig) Live(_, _ uint64) (references int, bytes int64) {
	if r.onLive != nil {
		r.onLive()
	}
	return int(r.liveBytes), r.liveBytes
}

func (r *reclaimRig) Evacuate(_, _ uint64, done func(error)) {
	if r.copyWaits {
		return
	}
	r.copied = r.copyErr == nil
	done(r.copyErr)
}

func newReclaimRig(t *testing.T) *reclaimRig {
	o := Options{NodeID: 1, FS: vfs.NewMem(), Dir: "/", SegmentBytes: 64 << 10, Logger: slog.New(slog.DiscardHandler)}
	o.EnsureDefaults()
	l, err := log.Open(log.Options{Dir: "log", FS: o.FS, SegmentBytes: o.SegmentBytes, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	r := &reclaimRig{n: newNode(o)}
	r.g, _ = bare(1)
	r.g.machine = r
	r.g.log = l.Group(1)
	r.n.log = l
	r.n.holds = newHolds(&o)
	r.n.images = newImages(&o)
	r.n.opts.LogBytesMax = 1
	r.n.groups.Store(&groupTable{byID: map[uint64]*Group{1: r.g}})
	for i := range uint64(12) {
		done := make(chan struct{})
		e := &pb.Entry{Index: new(i + 1), Term: new(uint64(1)), Data: make([]byte, 20<<10)}
		l.Group(1).Append(log.Write{Entries: []*pb.Entry{e}, Sync: true}, func() { close(done) })
		<-done
	}
	r.oldest = l.Segments()[0]
	r.last = r.oldest.Groups[0].Last
	r.index = r.last
	return r
}

// reclaim runs the keeper's step, and plays the group's goroutines. The group stops after a number of tasks.
func (r *reclaimRig) reclaim(ctx context.Context, tasks int) {
	go (&keeper{n: r.n}).reclaim(ctx)
	r.play(tasks)
}

func (r *reclaimRig) play(tasks int) {
	for {
		synctest.Wait()
		events, _ := r.g.in.take(nil)
		queue := r.g.apply.queue
		r.g.apply.queue = nil
		switch {
		case len(events) > 0:
			events[0].call(r.g)
		case len(queue) == 0:
			return
		case tasks == 0:
			queue[0].task(nil)
		default:
			tasks--
			queue[0].task(r)
		}
	}
}

func TestASegmentIsDroppedOnlyIfNothingNeedsIt(t *testing.T) {
	type rig = *reclaimRig
	pin := func(r rig) { r.n.pin(1, r.last) }
	gapAfter := func(first uint64, free int64) func(rig) {
		return func(r rig) {
			r.streamGap = true
			r.g.log.TruncateTo(first, 1)
			r.n.holds.usage = func() (vfs.DiskUsage, error) {
				return vfs.DiskUsage{AvailBytes: uint64(free), UsedBytes: uint64(100 - free)}, nil
			}
		}
	}
	imaged := func(r rig) {
		r.index = 12
		r.n.images.list = []image{{Number: 1}}
		r.n.images.begun = 1
	}
	for name, c := range map[string]struct {
		live    int64
		change  func(rig)
		dropped bool
	}{
		"nothing needs it":              {0, func(rig) {}, true},
		"its bodies are copied":         {1, func(rig) {}, true},
		"a standby has read it":         {0, func(r rig) { r.n.holds.note("s", 0, 1, r.last) }, true},
		"a standby of another group":    {0, func(r rig) { r.n.holds.note("s", 0, 2, 0) }, true},
		"a standby lacks an entry":      {0, func(r rig) { r.n.holds.note("s", 0, 1, r.last-1) }, false},
		"the checkpoint lacks an entry": {0, func(r rig) { r.index-- }, false},
		"its group is unknown":          {0, func(r rig) { r.n.groups.Store(&groupTable{}) }, false},
		"the log is short":              {0, func(r rig) { r.n.opts.SegmentBytes = 1 << 30 }, false},
		"it is pinned":                  {1, pin, false},
		"it is pinned meanwhile":        {0, func(r rig) { r.onLive = func() { pin(r) } }, false},
		"an image needs it":             {0, imaged, false},
		"the copy fails":                {1, func(r rig) { r.copyErr = errors.New("disk error") }, false},
		"the log may grow":              {1, func(r rig) { r.n.opts.LogBytesMax = 1 << 30 }, false},
		"a copy would save nothing":     {64 << 10, func(rig) {}, false},
		"it could rebuild a stream":     {0, gapAfter(1, 99), false},
		"that needs an earlier entry":   {0, gapAfter(2, 99), true},
		"that needs too much room":      {0, gapAfter(1, 1), true},
		"an image needs only it": {0, func(r rig) {
			imaged(r)
			r.n.images.spend(r.oldest)
			r.n.images.begun = 0
		}, false},
	} {
		replay.Test(t, func(t *testing.T) {
			r := newReclaimRig(t)
			r.liveBytes = c.live
			c.change(r)
			r.reclaim(t.Context(), 100)
			first, _ := r.g.log.FirstIndex()
			if (first > r.last) != c.dropped || r.copied != (c.dropped && c.live > 0) {
				t.Errorf("%s: the log begins at entry %d, and the bodies are copied: %v", name, first, r.copied)
			}
		})
	}
}

func TestASegmentIsKeptIfItsGroupStopsBeforeItsBodiesAreCopied(t *testing.T) {
	for tasks := range 8 {
		replay.Test(t, func(t *testing.T) {
			r := newReclaimRig(t)
			r.liveBytes = 1
			r.reclaim(t.Context(), tasks)
			if dropped := r.n.log.Segments()[0].ID != r.oldest.ID; dropped != r.copied {
				t.Errorf("after %d tasks the segment is dropped: %v", tasks, dropped)
			}
		})
	}
}

func TestOneRoundDropsEverySealedSegmentThatIsNeedless(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newReclaimRig(t)
		r.index = 12
		r.n.opts.SegmentBytes = 1 // no log counts as short
		r.reclaim(t.Context(), 100)
		left := r.n.log.Segments()
		if first, _ := r.g.log.FirstIndex(); len(left) != 1 || first > r.index {
			t.Errorf("the log begins at entry %d, and has the segments %+v", first, left)
		}
	})
}

// limitDisk gives the rig a disk, and returns its number of free bytes for changing.
func (r *reclaimRig) limitDisk(bytes int64) *atomic.Int64 {
	free := new(atomic.Int64)
	free.Store(bytes)
	r.n.opts.Disk = diskspace.New(diskspace.Options{Gauge: func() (_, total int64) { return free.Load(), 1 << 20 }})
	return free
}

func TestAnEvacuationDoesNotBeginWithoutRoom(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newReclaimRig(t)
		r.liveBytes = 10 << 10
		r.limitDisk(r.liveBytes)
		r.reclaim(t.Context(), 100)
		if r.copied {
			t.Error("the copies have taken the last byte")
		}
	})
}

func TestAFreeSegmentIsDroppedWhileAnEvacuationWaitsForRoom(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newReclaimRig(t)
		free := r.limitDisk(1 << 20)
		r.liveBytes = 1
		r.copyWaits = true
		r.reclaim(t.Context(), 100)
		free.Store(0)
		r.liveBytes = 0 // a purge
		time.Sleep(2 * time.Second)
		r.play(100)
		if r.n.log.Segments()[0].ID == r.oldest.ID {
			t.Error("the segment is kept")
		}
	})
}

func TestALongLogIsSurveyedLessOftenThanItsOldestSegment(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newReclaimRig(t)
		r.liveBytes = 64 << 10
		k := &keeper{n: r.n}
		questions := 0
		r.onLive = func() { questions++ }
		for range 2 {
			questions = 0
			go k.reclaim(t.Context())
			r.play(100)
			time.Sleep(reclaimTicks * r.n.opts.TickInterval)
		}
		if questions != 1 {
			t.Errorf("the second round has asked about %d segments", questions)
		}
	})
}

func TestAFullVolumeKeepsALittleLogForAStandbyThatIsReading(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newReclaimRig(t)
		r.n.holds.usage = func() (vfs.DiskUsage, error) { return vfs.DiskUsage{UsedBytes: 900, AvailBytes: 100}, nil }
		r.n.holds.note("s", 0, 1, r.last-1)
		for _, kept := range []bool{true, false} {
			r.reclaim(t.Context(), 100)
			if (r.n.log.Segments()[0].ID == r.oldest.ID) != kept {
				t.Errorf("the segment should be kept: %v", kept)
			}
			time.Sleep(holdReading)
		}
	})
}

func TestAStandbysEntriesWaitWhileItsFullDiskIsFreed(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := newReclaimRig(t)
		r.limitDisk(20 << 10)
		r.liveBytes = 1
		r.copyWaits = true
		r.reclaim(t.Context(), 100)
		began := time.Now()
		r.n.env().awaitRoom()
		if waited := time.Since(began); waited != r.n.env().electionTime() {
			t.Errorf("they have waited for %v", waited)
		}
	})
}

func TestAMissingBodyIsAnErrorOnlyAfterTheReplay(t *testing.T) {
	for _, c := range []struct {
		err      error
		applied  uint64
		reported bool
	}{
		{raft.ErrCompacted, 11, false},
		{raft.ErrCompacted, 12, true},
		{errors.New("the disk fails"), 11, true},
	} {
		replay.Test(t, func(t *testing.T) {
			var lines strings.Builder
			r := newReclaimRig(t)
			r.n.logger = slog.New(slog.NewTextHandler(&lines, nil))
			r.copyErr = c.err
			r.g.lastAtStart = 12
			r.g.status.Applied = c.applied
			go r.n.evacuate(t.Context(), r.oldest)
			r.play(1)
			if strings.Contains(lines.String(), "level=ERROR") != c.reported {
				t.Errorf("%+v: the log has %q", c, &lines)
			}
		})
	}
}

// Pin is pin, for the tests outside the package.
func (n *Node) Pin(group, index uint64) (release func()) { return n.pin(group, index) }
