package replication

import (
	"cmp"
	"fmt"

	"go.etcd.io/raft/v3"
)

// inflightBytes is the default and the maximum of Options.InflightBytes.
const inflightBytes = 64 << 20

// newGroup opens a group on its log and state machine. The caller must start its goroutines. If
// founding is set, a group without data starts with Options.Peers as its members.
func newGroup(id uint64, e *env, l GroupLog, m Machine, founding bool) (*Group, error) {
	g := &Group{
		id: id, env: e, log: l, machine: m,
		logger: e.logger.With("group", id),
		in:     newInbox(), apply: newApplier(m),
	}
	g.submits = newSubmitter(g.in.signal, e.mono)
	g.apply.stored = g.stored
	g.apply.logger = g.logger
	g.apply.report = func(r *report) { g.in.put(event{kind: eventReport, report: r}) }
	g.apply.watch = g.watching
	if f := e.opts.Summary; f != nil {
		g.apply.summary = func() ([]byte, bool) { return f(id) }
	}
	g.apply.feed.took = func(f *feedFrame, gap bool) {
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.fed(f, gap) }})
	}
	g.apply.buffers.send = func(to uint64, payload []byte, rest [][]byte) bool { return g.sendRemote(to, false, payload, rest...) }
	g.me.renew()
	g.syncing.recorded = e.marks.of(id)
	if err := g.recover(founding && g.syncing.recorded != markLost); err != nil {
		return nil, fmt.Errorf("group %d: %w", id, err)
	}
	g.lastAtStart, _ = l.LastIndex()
	if g.syncing.recorded == markLost || g.inheritsAmnesia() {
		g.beginAmnesia()
	} else if g.syncing.recorded == markDoubtful {
		g.beginDoubt()
	}
	g.beginSurvey()
	g.beginFormation()
	g.beginSolo()
	g.campaignAlone()
	g.publish()
	return g, nil
}

// recover completes any interrupted change of the log and the state machine, and starts Raft.
func (g *Group) recover(founding bool) error {
	if err := g.bootstrap(founding); err != nil {
		return err
	}
	if err := g.finishInstall(); err != nil {
		return err
	}
	if err := g.apply.buffers.reset(); err != nil {
		return err
	}
	return g.startRaft()
}

// startRaft starts Raft from the log and the machine.
func (g *Group) startRaft() error {
	members, err := decodeMembership(g.machine.Conf())
	if err != nil {
		return err
	}
	applied, _ := g.machine.Applied()
	last, err := g.log.LastIndex()
	if err != nil || last < applied {
		return fmt.Errorf("the log ends at entry %d, the state at %d: the data directory is incomplete; replace this node or restore a backup (%w)",
			last, applied, errOrDamage(err))
	}
	g.blank = last <= firstIndex
	g.clock.observe(g.machine.Stamp(), g.env.mono())
	g.last.index = applied
	g.changedAt = applied
	g.setMembers(members)
	g.tickClock()
	g.apply.survey(&g.last)
	if g.standby = g.standsBy(&g.last); g.bulletin != nil {
		g.standby = g.bulletin.standby
	}
	g.log.SetConfState(members.raft)
	g.log.SetSnapshot(g.snapshot)
	hard, _, err := g.log.InitialState()
	g.hard = hard
	if err != nil {
		return fmt.Errorf("read the log's hard state: %w", err)
	}
	g.term, g.commit = hard.GetTerm(), max(hard.GetCommit(), applied)
	g.raw, err = raft.NewRawNode(g.config(applied))
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	return nil
}

// inflight returns the value of InflightBytes that is in force.
func (o *Options) inflight() uint64 {
	return min(max(cmp.Or(o.InflightBytes, inflightBytes), 4*entryBytesMax), inflightBytes)
}

func (g *Group) config(applied uint64) *raft.Config {
	o := g.env.opts
	inflight := o.inflight()
	return &raft.Config{
		ID:                        g.env.self,
		ElectionTick:              o.ElectionTicks,
		HeartbeatTick:             heartbeatTicks,
		Storage:                   storage{GroupLog: g.log, group: g, applied: applied},
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             sentEntriesBytes,
		MaxCommittedSizePerReady:  max(inflight/4, sentEntriesBytes+1),
		MaxUncommittedEntriesSize: 64 << 20,
		MaxInflightMsgs:           int(inflight / entryBytesMax), // Raft's byte limit does not count new entries; see propose
		MaxInflightBytes:          inflight,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{to: g.logger},
	}
}
