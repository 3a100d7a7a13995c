package replication

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
	"github.com/understudy-mq/understudy/replication/transport"
)

// setGroup knows the words that put the group or its state machine into a state.
func (r *replica) setGroup(word string, v facts.Value) bool {
	m := r.state
	switch word {
	case "floor": // of the amnesia or doubt, which concerns the terms up to 5
		floor := &logEnd{v.Numbers()[0], v.Numbers()[1]}
		if r.amnesia != nil {
			r.amnesia.floor, r.amnesia.term = floor, 5
		} else {
			r.doubt.floor = floor
		}
	case "unused":
		r.amnesia.unused = true
	case "stopped":
		r.stop(errScripted)
	case "rebuilding":
		r.rebuilding = true
	case "receiving":
		r.snapshots.begin(nil)
	case "unanswered": // its NodeUp, for so many ticks
		r.me.waited = int(v.Number())
	case "leaderless": // for so many ticks
		r.contact = int(v.Number())
	case "fails":
		m.failing = string(v)
	case "bodies":
		m.bodies = v.Numbers()
	case "evacuation-takes":
		m.evacuationTakes = v.Duration()
	case "meanwhile": // a reader has seen the log's start before it was truncated
		r.log = shortLog{GroupLog: r.log, first: 2}
	case "durable":
		m.durable = v.Number()
	case "truncated":
		r.log.TruncateTo(v.Number(), termOf(v.Number()))
	default:
		return r.setApplied(word, v)
	}
	return true
}

// setApplied knows the words that stand for the effect of an applied entry.
func (r *replica) setApplied(word string, v facts.Value) bool {
	m := r.state
	switch word {
	case "registered": // this node, or another
		m.nodes[cmp.Or(v, "1").Number()] = registered{incarnation: 1, nonce: r.me.nonce}
	case "declared-down":
		m.nodes[1] = registered{incarnation: 1}
	case "other-process":
		m.nodes[1] = registered{incarnation: 2, nonce: 2}
	case "standby":
		m.standby = true
	case "promoted":
		m.standby, m.since = false, v.Number()
	case "confirmed-class":
		m.relaxes = true
	case "deadline":
		m.deadline = r.stampNow() + v.Duration().Milliseconds()
	default:
		return false
	}
	r.apply.finish(&report{generation: r.generation})
	return true
}

// setNode knows the words for the node's surroundings.
func (r *replica) setNode(word string, v facts.Value) bool {
	o := &r.n.opts
	switch word {
	case "memory-class", "disk-class":
		o.Memory = func(uint64) bool { return word == "memory-class" }
	case "no-cluster-id":
		o.ClusterID = func() string { return "" }
	case "free-MiB": // the disk alarm begins at 8
		r.free.Store(int64(v.Number()) << 20)
		o.Disk.SetFloor(func(int64) int64 { return 8 << 20 })
	case "expendable-MiB":
		o.Expendable = func(context.Context, uint64) int64 { return int64(v.Number()) << 20 }
	case "log-KiB":
		o.LogBytesMax = int64(v.Number()) << 10
	case "read-only":
		r.n.full.Store(new("full"))
	case "disk-hangs": // for so many ticks
		r.n.diskWatchdog.ticks.Store(v.Number())
	case "disk-full":
		r.n.diskWatchdog.fullTicks.Store(v.Number())
	case "refused":
		r.env.refusalBy = func(uint64) string { return map[facts.Value]string{"stranger": notMember}[v] }
	case "connected":
		r.n.connected(v.Number())
	case "hung-up":
		r.n.hungUp(v.Number())
	case "introduces":
		r.must(r.n.takeBeacon(r.sender, beacon{voters: v.Numbers()}.encode()))
	case "hello":
		s := r.statement(v)
		err := r.n.admit(transport.Hello{
			From: s.from, Committed: s.numbers["commit"], Fresh: s.is["fresh"],
			Cluster: facts.If(!s.is["no-cluster-id"], cmp.Or(facts.If(s.is["foreign"], "theirs"), "ours")),
		})
		r.Returns(cmp.Or(facts.If(errors.Is(err, transport.ErrUndecided), "undecided"), facts.If(err != nil, "refused")))
	case "recorded-fault":
		r.must(errors.Join(durable.Replace(o.FS, r.n.faultPath(), []byte(v)), r.n.loadFault()))
	case "reload": // as a restart does
		r.n.faults.mine = Fault{}
		r.n.reached.groups = nil
		r.n.reached.load(r.n.opts.FS, r.n.opts.Dir, r.n.opts.ClusterID())
		r.must(r.n.loadFault())
	case "clock-unknown":
		r.clock.live = false
	case "node-tick":
		r.n.ticks = v.Number()
		r.n.tickReached()
	default:
		return false
	}
	return true
}

var verbsByName = map[string]uint64{
	"add": verbAdd, "promote": verbPromote, "remove": verbRemove, "transfer": verbTransfer, "readdress": verbReaddress,
	"host": verbHost, "swap": verbSwap, "demote": verbDemote, "retire": verbRetire, "unknown-change": 99,
}

// callGroup knows the words that ask something of the group.
func (r *replica) callGroup(word string, v facts.Value) bool {
	switch word {
	case "campaign":
		r.campaign()
	case "give-way":
		r.giveWay()
	case "forget":
		r.n.forgetAll()
	case "use":
		r.Use()
	case "found":
		r.background(func(ctx context.Context) any {
			voters := map[uint64]string{}
			for _, id := range v.Numbers() {
				voters[id] = "address"
			}
			return r.Found(ctx, voters)
		})
	case "add-replica":
		r.background(func(ctx context.Context) any { return r.n.AddReplica(ctx, v.Number()) })
	case "add-group":
		_, err := r.n.AddGroup(v.Number(), &scriptedMachine{})
		synctest.Wait()
		s := r.n.Group(v.Number()).Status()
		r.Returns(err, facts.If(s.Error != "", "stopped"), facts.If(s.Durability.Amnesia, "amnesia"))
	case "reachable":
		r.Returns(r.n.Reachable(v.Number()))
	case "seen":
		_, summarized := r.Summary()
		r.Returns(r.Seen(), summarized)
	case "inherits":
		r.Returns(r.inheritsAmnesia())
	case "committed":
		r.inquire(r.n.ctx, func(index uint64) { r.Returns(index) })
	case "caught-up":
		r.Returns(r.CaughtUp())
	case "alone-since":
		r.Returns(r.AloneSince())
	case "submit":
		r.Returns(r.Submit([]byte("Publish "), 1))
	case "control":
		r.must(errors.Join(r.Control([]byte("Control ")), r.ControlLocal([]byte("Local "))))
	case "replay":
		if err := r.Replay(v.Number(), [][]byte{[]byte(facts.Named("Replayed", v))}); err != nil {
			r.Returns("no leader")
		}
	case "between":
		r.background(func(ctx context.Context) any {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return r.BetweenEntries(ctx, func() { r.Returns("called") })
		})
	default:
		return r.requestChange(word, v)
	}
	return true
}

func (r *replica) requestChange(word string, v facts.Value) bool {
	verb, known := verbsByName[word]
	if known {
		nodes := append(v.Numbers(), 0)
		r.change(request{verb: verb, node: nodes[0], other: nodes[1], address: "b"}, func(err error, retry bool) {
			r.Returns(facts.If(retry, "retry:"), err)
		})
	}
	return known
}

// callKeeper knows the words about the log's files.
func (r *replica) callKeeper(word string, v facts.Value) bool {
	switch word {
	case "damaged":
		for _, index := range v.Numbers() {
			r.damageEntry(index)
		}
		r.must(r.n.CheckLog(func(int) error { return nil }))
	case "grown-MiB":
		r.env.written = func() int64 { return int64(v.Number()) << 20 }
	case "pin":
		r.n.pin(r.id, v.Number())
	case "repair":
		r.n.spawn(r.keeper.repair)
	case "reclaim":
		r.n.spawn(r.keeper.reclaim)
	case "round":
		r.n.spawn(r.keeper.round)
	case "reload-history":
		r.must(r.n.history.saveRecord())
		r.n.history.historyRecord = historyRecord{}
		r.n.opts.ClusterID = func() string { return string(v) }
		r.n.history.readRecord()
		r.must(r.n.history.load())
	case "check-replay":
		r.Returns(damageClass(r.n.checkReplay()))
	case "log-lost":
		s, loss := r.statement(v), log.Loss{Cause: errScripted}
		loss.Uncertain = s.is["uncertain"]
		if s.is["unusable"] {
			loss.Unusable = []uint64{1}
		}
		r.Returns(damageClass(r.n.tolerance().Accept(loss)), "lost:", r.n.tolerance().Lost)
	case "stored-entry":
		r.Returns(r.n.tolerance().Applied(r.id))
	case "fetch":
		r.background(func(context.Context) any {
			e, err := r.n.fetchEntry(r.Group, v.Number())
			return facts.Result(strings.TrimSpace(string(e.GetData())), err)
		})
	case "read": // an entry, an offset and a size
		r.background(func(context.Context) any {
			data, err := r.ReadEntry(v.Numbers()[0], int(v.Numbers()[1]), int(v.Numbers()[2]))
			return facts.Result(strings.TrimSpace(string(data)), damageClass(err))
		})
	case "copy": // an entry and its term, as a peer asks for them
		out, err := r.n.appendCopy(nil, r.Group, v.Numbers()[0], v.Numbers()[1])
		r.Returns(decodeCopy(&reader{b: out}).Payload != nil, err)
	default:
		return false
	}
	return true
}

func damageClass(err error) string {
	return cmp.Or(facts.If(errors.Is(err, damage.ErrNoCopy), "no copy"),
		facts.If(errors.Is(err, damage.ErrUnusable), "unusable"), facts.Result(err))
}

// callLink knows the words for what a standby or backup asks.
func (r *replica) callLink(word string, v facts.Value) bool {
	l := r.n.LinkLog(r.Group)
	switch word {
	case "hold":
		r.n.Hold("s", 0, r.id, v.Number())
	case "reserve":
		r.n.ReserveEverywhere("s", 0, map[uint64]uint64{r.id: v.Number()})
	case "renew":
		r.n.Renew("s")
	case "unhold":
		r.n.UnholdEverywhere("s")
	case "readers":
		r.background(func(ctx context.Context) any { return facts.Result(r.n.Readers(ctx, v.Number())) })
	case "may-retire":
		r.background(func(ctx context.Context) any {
			return r.n.MayRetire(ctx, v.Number(), 1, func(string) bool { return true })
		})
	case "link-read": // after an entry, with its term and hash, up to a size
		r.background(func(ctx context.Context) any {
			x := append(v.Numbers(), 1<<20)
			read, err := l.Read(ctx, x[0], x[1], x[2], int(x[3]))
			text := []string{"", "entries", "purged", "mismatch", "ahead"}[read.Status]
			for _, e := range read.Entries {
				text = facts.Result(text, e.Index, facts.If(!bytes.Equal(e.Data, r.dataOf(e.Index)) || e.Own || e.Printed, "differs"))
			}
			return facts.Result(text, facts.If(err != nil, "error"))
		})
	case "await-entry":
		r.background(func(ctx context.Context) any {
			l.AwaitEntry(ctx, v.Number())
			return nil
		})
	case "before-promotion":
		r.background(func(ctx context.Context) any {
			index, term, hash, err := l.BeforePromotion(ctx)
			return cmp.Or(facts.If(errors.Is(err, raft.ErrCompacted), "purged"),
				facts.If(err != nil, "error"), facts.Result(index, term, hash))
		})
	case "export":
		r.background(func(ctx context.Context) any {
			e, err := l.Export(ctx)
			r.export = e
			return facts.If(err != nil, "error")
		})
	case "download":
		r.background(func(context.Context) any {
			size, err := r.export.WriteTo(io.Discard)
			return facts.Result(size, "bytes", facts.If(err != nil, "error"))
		})
	case "close":
		r.background(func(context.Context) any { return r.export.Close() })
	default:
		return false
	}
	return true
}
