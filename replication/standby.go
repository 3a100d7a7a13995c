package replication

import (
	"encoding/binary"
	"errors"

	"github.com/understudy-mq/understudy/replication/transport"
)

// A standby's group originates nothing. Its leader proposes only the primary's entries (Replay) and
// commands about the standby cluster itself (ControlLocal), with the last applied timestamp. There
// is no Tick, NodeUp, NodeDown, LeaderUp or batch until the state machine reports the promotion.

const (
	// replaysInFlight limits the primary's entries that are proposed and not yet applied.
	// windowBytes limits their size.
	replaysInFlight = 1024
	// replayBytesMax limits the size of the primary's entries that wait at the leader. Further ones
	// are dropped and read again.
	replayBytesMax = 32 << 20
)

// ErrNoLeader is returned by Replay while the node knows no leader of the group.
var ErrNoLeader = errors.New("the group has no leader: check that a majority of the nodes is running")

// Replay forwards entries of the primary, wrapped by entry.AppendReplay, to the group's leader.
// They must be consecutive from index first, and must not be changed afterwards. Its only error is
// ErrNoLeader. It is safe from any goroutine, and may wait briefly for disk space.
//
// Delivery is not guaranteed, and the leader accepts only the next entry in sequence. If the
// position (the state machine's Standing) stalls, the caller must replay from there. Duplicates are
// harmless.
func (g *Group) Replay(first uint64, envelopes [][]byte) error {
	if g.Status().Leader == 0 {
		return ErrNoLeader
	}
	g.env.awaitRoom()
	g.in.put(event{kind: eventCall, call: func(g *Group) {
		for i, e := range envelopes {
			g.sendReplay(first+uint64(i), e)
		}
	}})
	return nil
}

func (g *Group) sendReplay(index uint64, envelope []byte) {
	switch g.leader {
	case 0:
	case g.env.self:
		g.takeReplay(index, envelope)
	default:
		g.env.network.Send(g.leader, transport.Frame{
			Kind: transport.Replay, Group: g.id, Payload: binary.AppendUvarint(nil, index), Rest: [][]byte{envelope},
		})
	}
}

// receiveReplay decodes a frame in which a peer forwards an entry of the primary. The entry's bytes
// are copied.
func receiveReplay(from uint64, payload []byte) (event, error) {
	index, n := binary.Uvarint(payload)
	if n <= 0 {
		return event{}, errFrame
	}
	envelope := append([]byte(nil), payload[n:]...)
	return event{kind: eventCall, from: from, size: len(payload), call: func(g *Group) { g.takeReplay(index, envelope) }}, nil
}

// ControlLocal sends the leader commands that concern only this cluster: replication commands,
// ClusterInit and NodeAddress. It works as Control does, but a standby's leader accepts no other
// commands.
func (g *Group) ControlLocal(commands []byte) error {
	commands = append([]byte(nil), commands...)
	g.in.put(event{kind: eventCall, call: func(g *Group) { g.sendForward(forward{seq: controlLocal, commands: commands}) }})
	return nil
}

// controlLocal is the sequence number that marks a control command as concerning only this cluster,
// so that a standby accepts it.
const controlLocal = 1

// Changed returns a channel that is closed when this node applies another entry of the group, or
// its Status changes otherwise. It is safe from any goroutine.
func (g *Group) Changed() <-chan struct{} {
	g.statusLock.Lock()
	defer g.statusLock.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	return g.changed
}

const reasonStandby = "this cluster is now the standby of another"

// standsBy reports whether, as of the last applied entry, the group is a standby or is waiting to
// be attached as one. An empty data group has the system group's role, so one that is added after a
// promotion is an ordinary group.
func (g *Group) standsBy(r *report) bool {
	o := g.env.opts
	switch {
	case r.standby || r.since != 0:
		return r.standby
	case o.seeded(g.id):
		return true
	case r.stamp != 0 || g.system():
		return r.stamp == 0 && o.Standby
	}
	system := o.Machines[o.Groups[0]]
	standby, _, since := system.Standing()
	return standby || (since == 0 && (o.Seeded || (o.Standby && system.Stamp() == 0)))
}

// seeded reports whether a group started from the primary's snapshot.
func (o *Options) seeded(group uint64) bool {
	return o.Seeded && (o.SeededGroups == 0 || group < uint64(o.SeededGroups))
}

// replays is the state with which a standby's leader proposes the primary's entries.
type replays struct {
	next    uint64 // the primary's index that is accepted next; 0 if not yet known
	pending [][]byte
	bytes   int // total size of pending
}

func (g *Group) takeReplay(index uint64, envelope []byte) {
	l := g.lead
	if l == nil || !g.standby || !l.ready {
		return
	}
	r := &l.replays
	if index != r.next && l.entries == 0 && len(r.pending) == 0 {
		r.next = g.last.position + 1
	}
	if index != r.next || r.bytes > replayBytesMax {
		return
	}
	r.next++
	r.pending = append(r.pending, envelope)
	r.bytes += len(envelope)
	g.submits.landed.Add(int64(len(envelope))) // count replay as load, so that leader balancing moves an idle group instead
}

// packReplays proposes each pending entry of the primary as an entry of the standby's log. Those
// that Raft refuses stay pending.
func (g *Group) packReplays() {
	l := g.lead
	r := &l.replays
	n := 0
	for n < len(r.pending) && l.entries < replaysInFlight && l.entriesBytes <= windowBytes && g.env.readOnly() == nil {
		e := r.pending[n]
		if g.propose(e) != nil || g.lead != l {
			break
		}
		l.entries++
		l.entriesBytes += len(e)
		r.bytes -= len(e)
		n++
	}
	rest := copy(r.pending, r.pending[n:])
	clear(r.pending[rest:])
	r.pending = r.pending[:rest]
}

// standing updates whether the group is a standby, and switches its behaviour when it becomes one
// or is promoted.
func (g *Group) standing(r *report) {
	was := g.standby
	g.standby = g.standsBy(r)
	switch {
	case g.standby == was:
	case g.standby:
		g.unregister(reasonStandby, ErrUnregistered)
		if l := g.lead; l != nil {
			l.control = nil
			l.pending = nil
			l.bytes = 0
			clear(l.nodes)
		}
	default:
		g.logger.Info("the group was promoted")
		if l := g.lead; l != nil {
			l.replays = replays{}
			g.takeOffice()
		}
		g.askRegistration()
	}
}
