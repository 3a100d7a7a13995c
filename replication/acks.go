package replication

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// lastAck is the newest acknowledgement of entries that this node has for a leader: it is sent once
// they are on disk.
//
// raft answers every append, also those that only say how far to apply: the leader learns nothing
// from such an answer, and at a few messages a second a tenth of all CPU goes into it.
type lastAck struct{ leader, term, index, tick uint64 }

// withoutRepeats takes the acknowledgements out of responses that repeat one of this tick or the
// last. After that one is sent again, for the first may have been lost: raft asks for it with each
// heartbeat.
func (a *lastAck) withoutRepeats(responses []*pb.Message, tick uint64) []*pb.Message {
	return slices.DeleteFunc(responses, func(m *pb.Message) bool {
		if m.GetType() != pb.MsgAppResp || m.GetReject() {
			return false
		}
		if m.GetTo() == a.leader && m.GetTerm() == a.term && m.GetIndex() <= a.index && tick <= a.tick+1 {
			return true
		}
		*a = lastAck{leader: m.GetTo(), term: m.GetTerm(), index: m.GetIndex(), tick: tick}
		return false
	})
}
