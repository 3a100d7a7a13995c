package replication

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// lastAck is this follower's newest acknowledgement of entries. It is sent to the leader once the
// entries are on disk.
//
// Raft acknowledges every append, even one that only advances the commit index. The leader learns
// nothing from those responses, and at low message rates they cost a tenth of the CPU time.
type lastAck struct{ leader, term, index, tick uint64 }

// withoutRepeats removes the acknowledgements that repeat one from this tick or the previous one.
// Later repeats are sent, because the original may have been lost; each heartbeat prompts one.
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
