package replication

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// confVersion is the format of a membership blob.
const confVersion = 1

// confMax bounds each list of a blob read from a peer or from disk.
const confMax = 1024

// membership is a group's members: Raft's configuration, the peer addresses, and the removed ids,
// which let a leader end a removed node's registration. The state machine stores it as opaque bytes
// (Machine.Conf).
type membership struct {
	raft      *pb.ConfState
	addresses map[uint64]string
	removed   []uint64
}

// firstMembership returns a new group's membership, in which all peers are voters. Every founding
// member computes the same value.
func firstMembership(peers map[uint64]string) membership {
	return membership{
		raft:      &pb.ConfState{Voters: slices.Sorted(maps.Keys(peers)), AutoLeave: new(false)},
		addresses: maps.Clone(peers),
	}
}

// ids returns the ids of all voters and learners, sorted.
func (m membership) ids() []uint64 {
	if m.raft == nil {
		return nil
	}
	ids := slices.Concat(m.raft.GetVoters(), m.raft.GetVotersOutgoing(), m.raft.GetLearners(), m.raft.GetLearnersNext())
	slices.Sort(ids)
	return slices.Compact(ids)
}

// alone reports whether there is only one member, and no change is under way.
func (m membership) alone() bool {
	return len(m.raft.GetVoters())+len(m.raft.GetVotersOutgoing())+len(m.raft.GetLearners()) <= 1
}

func (m membership) onlyVoter(id uint64) bool {
	return len(m.raft.GetVoters()) == 1 && !m.joint() && m.voter(id)
}

func (m membership) joint() bool { return len(m.raft.GetVotersOutgoing()) > 0 }

func (m membership) voter(id uint64) bool {
	return m.raft != nil && slices.Contains(m.raft.GetVoters(), id)
}
func (m membership) learner(id uint64) bool {
	return m.raft != nil && slices.Contains(m.raft.GetLearners(), id)
}
func (m membership) member(id uint64) bool { return slices.Contains(m.ids(), id) }

// votes reports whether a node is a voter, or an outgoing voter of a joint change.
func (m membership) votes(id uint64) bool {
	return m.voter(id) || slices.Contains(m.raft.GetVotersOutgoing(), id)
}

// hasMajority reports whether the nodes include a majority of the voters, or of the outgoing voters.
func (m membership) hasMajority(nodes []uint64) bool {
	for _, voters := range [][]uint64{m.raft.GetVoters(), m.raft.GetVotersOutgoing()} {
		others := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return slices.Contains(nodes, id) })
		if 2*len(others) < len(voters) {
			return true
		}
	}
	return false
}

// changed returns the membership after a change that resulted in the Raft configuration cs. The
// change's context carries an added node's address.
func (m membership) changed(cs *pb.ConfState, change *pb.ConfChangeV2) membership {
	next := membership{raft: cs, addresses: maps.Clone(m.addresses), removed: slices.Clone(m.removed)}
	if next.addresses == nil {
		next.addresses = map[uint64]string{}
	}
	for _, c := range change.GetChanges() {
		id := c.GetNodeId()
		if c.GetType() == pb.ConfChangeRemoveNode {
			delete(next.addresses, id)
			if !slices.Contains(next.removed, id) && string(change.GetContext()) != retired {
				next.removed = append(next.removed, id)
			}
			continue
		}
		next.removed = slices.DeleteFunc(next.removed, func(r uint64) bool { return r == id })
		if a := string(change.GetContext()); a != "" {
			next.addresses[id] = a
		}
	}
	if n := len(next.removed); n > confMax {
		next.removed = next.removed[n-confMax:]
	}
	return next
}

// encode serializes the membership: the version, Raft's four id lists, the removed ids, the
// auto-leave flag, and the addresses.
func (m membership) encode() []byte {
	b := []byte{confVersion}
	for _, ids := range [][]uint64{
		m.raft.GetVoters(), m.raft.GetLearners(), m.raft.GetVotersOutgoing(), m.raft.GetLearnersNext(), m.removed,
	} {
		b = binary.AppendUvarint(b, uint64(len(ids)))
		for _, id := range ids {
			b = binary.AppendUvarint(b, id)
		}
	}
	leave := byte(0)
	if m.raft.GetAutoLeave() {
		leave = 1
	}
	b = append(b, leave)
	b = binary.AppendUvarint(b, uint64(len(m.addresses)))
	for _, id := range slices.Sorted(maps.Keys(m.addresses)) {
		b = binary.AppendUvarint(b, id)
		b = appendString(b, m.addresses[id])
	}
	return b
}

// MembershipFormat returns the format version of a membership from Machine.Conf, and the newest
// version that this code can read.
func MembershipFormat(conf []byte) (written, reads uint64) {
	if len(conf) > 0 {
		written = uint64(conf[0])
	}
	return written, confVersion
}

// decodeMembership is the inverse of encode. Empty input yields a membership without members.
func decodeMembership(b []byte) (membership, error) {
	m := membership{raft: &pb.ConfState{AutoLeave: new(false)}, addresses: map[uint64]string{}}
	if len(b) == 0 {
		return m, nil
	}
	if b[0] != confVersion {
		return m, fmt.Errorf("the membership has format %d, and this version reads up to %d: start a newer version", b[0], confVersion)
	}
	r := reader{b: b[1:]}
	for _, ids := range []*[]uint64{&m.raft.Voters, &m.raft.Learners, &m.raft.VotersOutgoing, &m.raft.LearnersNext, &m.removed} {
		n := r.count(confMax)
		for range n {
			*ids = append(*ids, r.uvarint())
		}
	}
	m.raft.AutoLeave = new(r.octet() != 0)
	for n := r.count(confMax); n > 0; n-- {
		id := r.uvarint()
		m.addresses[id] = string(r.bytes())
	}
	if r.failed || len(r.b) != 0 {
		return m, errors.New("membership is corrupt")
	}
	return m, nil
}
