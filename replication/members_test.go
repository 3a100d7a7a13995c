package replication_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/simtest"
)

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// joiner starts a node that waits to be added.
func joiner(t testing.TB, network *simnet.Network, id uint64) *member {
	m := options(t, id)
	m.connect(network)
	m.opts.Join = true
	m.start()
	t.Cleanup(m.stop)
	return m
}

func TestMemberJoinsByASnapshotIsPromotedAndRemoved(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ms := cluster(t, 1)
		one := ms[1]
		<-one.reg
		one.mustSubmit(1_000_000, 1_000_100)
		two := joiner(t, one.network, 2)
		if err := one.node.AddMember(within(t), 2, two.opts.Listen); err != nil {
			t.Fatal(err)
		}
		<-two.reg
		if two.machine.Installed == 0 {
			t.Error("the new member did not start from a snapshot")
		}
		if err := two.node.PromoteMember(within(t), 2); err != nil {
			t.Fatal(err)
		}
		two.mustSubmit(2_000_000, 2_000_100)
		for _, m := range []*member{one, two} {
			eventually(t, "200 values", func() bool { return m.machine.Count() == 200 })
		}
		if err := two.node.RemoveMember(within(t), 2); err != nil {
			t.Fatal(err)
		}
		if got := one.group().Status().Voters; !slices.Equal(got, []uint64{1}) {
			t.Errorf("voters after the removal: %v", got)
		}
		eventually(t, "the removed node's registration ended", func() bool {
			_, nonce, _ := one.machine.Incarnation(2)
			return nonce == 0
		})
		one.mustSubmit(1_000_100, 1_000_200)
		eventually(t, "goes on alone", func() bool { return one.machine.Count() == 300 })
	})
}

func TestMembershipChangeIsForcedToDisk(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		one := cluster(t, 1)[1]
		<-one.reg
		before := one.machine.Conf()
		if err := one.node.AddMember(within(t), 2, "127.0.0.1:1"); err != nil {
			t.Fatal(err)
		}
		eventually(t, "ApplyConf called", func() bool { return !slices.Equal(one.machine.Conf(), before) })
		one.stop()
		one.machine.Crash()
		one.start()
		if got := one.group().Status().Learners; !slices.Equal(got, []uint64{2}) {
			t.Errorf("learners after a crash: %v", got)
		}
	})
}

func TestInvalidMembershipChangesAreRefused(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		one := cluster(t, 1)[1]
		<-one.reg
		ctx := within(t)
		for _, c := range []struct {
			name, want string
			err        error
		}{
			{"remove the last voter", "last voter", one.node.RemoveMember(ctx, 1)},
			{"remove a stranger", "not a member", one.node.RemoveMember(ctx, 9)},
			{"promote a stranger", "not a learner", one.node.PromoteMember(ctx, 9)},
			{"add a member at another address", "already a member", one.node.AddMember(ctx, 1, "127.0.0.1:2")},
			{"add node 0", "id above 0", one.node.AddMember(ctx, 0, "127.0.0.1:2")},
			{"transfer to a stranger", "not a voter", one.node.TransferLeader(ctx, 0, 9)},
			{"transfer an unknown group", "no group 7", one.node.TransferLeader(ctx, 7, 1)},
		} {
			if c.err == nil || !strings.Contains(c.err.Error(), c.want) {
				t.Errorf("%s: error %v does not say %q", c.name, c.err, c.want)
			}
		}
	})
}

func TestLeaderMovesOnRequestFromAnyNode(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ms := cluster(t, 3)
		for _, m := range ms {
			<-m.reg
		}
		to := leaderOf(ms)%3 + 1
		if err := ms[to].node.TransferLeader(within(t), 0, to); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the new leader leads", func() bool { return leaderOf(ms) == to })
	})
}

// behind starts a cluster, stops a follower, and writes until that follower needs a snapshot. It
// returns the follower and the leader.
func behind(t *testing.T) (down, up *member) {
	t.Helper()
	ms := cluster(t, 3, func(m *member) {
		m.machine.Keep = false
		m.opts.SegmentBytes = 64 << 10
		m.opts.FollowerLagBytes = 128 << 10
		m.opts.CheckpointBytes = 64 << 10
	})
	for _, m := range ms {
		<-m.reg
	}
	down = ms[leaderOf(ms)%3+1]
	reaches := down.group().Status().LastIndex
	down.stop()
	down.machine.Crash()
	up = ms[leaderOf(ms)]
	if up == nil {
		t.Fatal("no leader")
	}
	up.write(64)
	up.writeUntilTruncated(reaches + 1)
	return down, up
}

// writeUntilTruncated writes until the log no longer has an entry. Only new writes start a
// checkpoint promptly, and the last one may have run before the previous writes were applied.
func (m *member) writeUntilTruncated(index uint64) {
	m.t.Helper()
	wrote := time.Now()
	eventually(m.t, "the log is truncated", func() bool {
		if time.Since(wrote) > time.Second {
			m.write(4)
			wrote = time.Now()
		}
		return m.group().Status().FirstIndex > index
	})
}

// write submits the given number of 32 KiB commands.
func (m *member) write(times int) {
	m.t.Helper()
	for range times {
		if err := m.group().Submit(simtest.Bytes(32<<10), 1); err != nil {
			m.t.Fatal(err)
		}
	}
}

func TestFollowerTooFarBehindIsBroughtUpByASnapshot(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		down, up := behind(t)
		down.start()
		<-down.reg
		if down.machine.Installed == 0 {
			t.Error("caught up without a snapshot")
		}
		eventually(t, "caught up", func() bool { return down.machine.Fingerprint() == up.machine.Fingerprint() })
		before := up.machine.Count()
		if err := down.submit(1); err != nil {
			t.Errorf("it does not serve: %v", err)
		}
		eventually(t, "it serves", func() bool { return up.machine.Count() > before })
	})
}

// stalling is a state machine that blocks while it receives its first snapshot. Closing the channel
// stalling.may lets it continue.
type stalling struct {
	*simtest.Machine
	begun, may chan struct{}
	once       *sync.Once
}

func (s stalling) Stage(ctx context.Context, r io.Reader) (index, term uint64, conf []byte, err error) {
	s.once.Do(func() {
		close(s.begun)
		<-s.may
	})
	return s.Machine.Stage(ctx, r)
}

func TestTheLogIsReclaimedAlthoughAFollowerDoesNotTakeItsSnapshot(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		down, up := behind(t)
		s := stalling{down.machine, make(chan struct{}), make(chan struct{}), new(sync.Once)}
		down.opts.Machines[0] = s
		free := sync.OnceFunc(func() { close(s.may) })
		t.Cleanup(free)
		down.start()
		<-s.begun
		end := up.group().Status().LastIndex
		up.write(128)
		up.writeUntilTruncated(end + 1) // truncate the log beyond the stalled snapshot
		free()
		eventually(t, "caught up", func() bool { return down.machine.Fingerprint() == up.machine.Fingerprint() })
	})
}

func TestTheLogIsReclaimedWhenNothingInItIsLive(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.opts.SegmentBytes, m.opts.CheckpointBytes = 64<<10, 64<<10
		m.start()
		defer m.stop()
		<-m.reg
		fill := func() {
			for range 32 {
				if err := m.group().Submit(simtest.Bytes(32<<10), 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		fill()
		eventually(t, "applied", func() bool { return m.machine.Count() == 32 })
		fill()
		eventually(t, "applied", func() bool { return m.machine.Count() == 64 })
		idle()
		if first := m.group().Status().FirstIndex; m.live(first) != 0 {
			t.Errorf("log with live content was truncated up to %d", first)
		}
		if err := m.group().Submit(simtest.Settle(), 1); err != nil {
			t.Fatal(err)
		}
		eventually(t, "segments dropped", func() bool { return m.node.Stats().Segments <= 3 })
		if m.machine.Evacuated > 0 {
			t.Error("content was moved out though the log was within its bounds")
		}
	})
}

// observed is a state machine that runs a hook at each call of Live, and counts the checkpoints.
type observed struct {
	*simtest.Machine
	looked      func(references int)
	checkpoints *atomic.Int64
}

func (o observed) Live(from, to uint64) (int, int64) {
	references, bytes := o.Machine.Live(from, to)
	o.looked(references)
	return references, bytes
}

func (o observed) Checkpoint(done func(error)) bool {
	o.checkpoints.Add(1)
	return o.Machine.Checkpoint(done)
}

// A snapshot may pin the log just while a segment is being checked for deletion. It may then need
// message bodies that the current state has only just released.
func TestASegmentThatIsPinnedDuringReclaimIsKept(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.opts.SegmentBytes, m.opts.CheckpointBytes = 64<<10, 64<<10
		var checkpoints atomic.Int64
		var release func()
		var first uint64
		pinned := make(chan struct{})
		look := sync.OnceFunc(func() {
			first, release = m.group().Status().FirstIndex, m.node.Pin(0, 0)
			close(pinned)
		})
		m.opts.Machines[0] = observed{Machine: m.machine, checkpoints: &checkpoints, looked: func(references int) {
			if references == 0 {
				look()
			}
		}}
		m.start()
		defer m.stop()
		<-m.reg
		fill := func() {
			for range 8 {
				if err := m.group().Submit(simtest.Bytes(32<<10), 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		fill()
		eventually(t, "applied", func() bool { return m.machine.Count() == 8 })
		fill()
		if err := m.group().Submit(simtest.Settle(), 1); err != nil {
			t.Fatal(err)
		}
		<-pinned
		for round, at := int64(1), checkpoints.Load(); round <= 2; round++ { // wait for the keeper's current round and one more
			fill()
			eventually(t, "a checkpoint", func() bool { return checkpoints.Load() >= at+round })
		}
		if now := m.group().Status().FirstIndex; now != first {
			t.Errorf("the log begins at entry %d, and was pinned when it began at %d", now, first)
		}
		release()
		eventually(t, "the log is given back", func() bool { return m.group().Status().FirstIndex > first })
	})
}

func TestLiveBodiesAreEvacuatedWhenTheLogExceedsItsLimit(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.opts.SegmentBytes = 64 << 10
		m.opts.CheckpointBytes = 64 << 10
		m.opts.LogBytesMax = 256 << 10
		m.start()
		defer m.stop()
		<-m.reg
		submit := func(commands ...[]byte) { // waits until they are applied, so that separate calls share no entry
			before := m.machine.Count()
			for _, c := range commands {
				if err := m.group().Submit(c, 1); err != nil {
					t.Fatal(err)
				}
			}
			eventually(t, "applied", func() bool { return m.machine.Count() >= before+uint64(len(commands)) })
		}
		for v := range uint64(16) {
			submit(simtest.Value(v))
			submit(slices.Repeat([][]byte{simtest.Bytes(32 << 10)}, 4)...)
		}
		idle()
		if m.machine.Evacuated > 0 {
			t.Error("content was moved out though nearly all of the log is live")
		}
		if err := m.group().Submit(simtest.SettleFrom(1000), 1); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the log is within its bounds", func() bool { return m.node.Stats().SegmentBytes <= 512<<10 })
		if m.machine.Evacuated == 0 {
			t.Error("nothing was moved out")
		}
	})
}

func TestStopMovesLeadershipAwayFirst(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var seen [4]atomic.Uint64 // the leader as each node knows it
		ms := cluster(t, 3, func(m *member) {
			m.opts.Observer.Leader = func(_, leader, _ uint64) { seen[m.opts.NodeID].Store(leader) }
		})
		for _, m := range ms {
			<-m.reg
		}
		leader := leaderOf(ms)
		ms[leader].stop()
		if successor := seen[leader].Load(); successor == leader || successor == 0 {
			t.Errorf("node %d stopped while it took node %d for the leader", leader, successor)
		}
	})
}

func TestNodeThatIsDeclaredDownRegistersAnew(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		defer m.stop()
		first := <-m.reg
		if err := m.group().Control(simtest.Codec().NodeDown(1, first)); err != nil {
			t.Fatal(err)
		}
		if second := <-m.reg; second != first+1 {
			t.Errorf("incarnation %d after %d", second, first)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.lost) != 1 || !strings.Contains(m.lost[0], "declared down") {
			t.Errorf("reasons: %q", m.lost)
		}
	})
}

func TestSilentNodeIsDeclaredDown(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ms := cluster(t, 3)
		for _, m := range ms {
			<-m.reg
		}
		leader := leaderOf(ms)
		gone := leader%3 + 1
		ms[gone].stop()
		eventually(t, "declared down", func() bool {
			_, nonce, _ := ms[leader].machine.Incarnation(gone)
			return nonce == 0
		})
	})
}

func TestNodeWithoutALeaderClosesItsClients(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ms := cluster(t, 3)
		for _, m := range ms {
			<-m.reg
		}
		ms[1].stop()
		ms[2].stop()
		eventually(t, "registration given up for good", func() bool {
			err := ms[3].submit(1)
			ms[3].mu.Lock()
			defer ms[3].mu.Unlock()
			lost := ms[3].lost
			return err == replication.ErrUnregistered && len(lost) > 0 && strings.Contains(lost[len(lost)-1], "no leader")
		})
	})
}

func TestTickIsProposedWhenSomethingIsDue(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		defer m.stop()
		<-m.reg
		m.machine.SetDeadline(m.machine.Stamp() + 20)
		m.mustSubmit(0, 1)
		eventually(t, "ticked", func() bool { return m.machine.Ticks() > 0 && m.machine.NextDeadline() == 0 })
	})
}

func TestGroupThatCannotApplyAnEntryStops(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		defer m.stop()
		<-m.reg
		if err := m.group().Submit([]byte{99}, 1); err != nil {
			t.Fatal(err)
		}
		eventually(t, "stopped", func() bool { return strings.Contains(m.group().Status().Error, "unknown kind 99") })
		if err := m.submit(1); err == nil || !strings.Contains(err.Error(), "has stopped") {
			t.Errorf("submit: %v", err)
		}
	})
}

func TestStoppedGroupHoldsUpNeitherCheckpointsNorTheStop(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		<-m.reg
		if err := m.group().Submit([]byte{99}, 1); err != nil {
			t.Fatal(err)
		}
		eventually(t, "stopped", func() bool { return m.group().Status().Error != "" })
		if err := m.node.Stop(context.Background()); err != nil { // no deadline: Stop must return by itself
			t.Error(err)
		}
	})
}

func TestLeadersAreSpreadOverTheVoters(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		groups := []uint64{0, 1, 2}
		ms := cluster(t, 3, func(m *member) {
			m.opts.Groups = groups
			for _, g := range groups[1:] {
				m.opts.Machines[g] = simtest.NewMachine()
			}
			m.opts.TickInterval = 5 * time.Millisecond
		})
		for _, g := range groups {
			if err := ms[1].node.TransferLeader(within(t), g, 1); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "each node leads one group", func() bool {
			leads := map[uint64]bool{}
			for _, g := range groups {
				leads[ms[1].node.Group(g).Status().Leader] = true
			}
			return len(leads) == 3 && !leads[0]
		})
	})
}
