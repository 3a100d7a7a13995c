package simulation

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"iter"
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/replication/transport"
)

// frameTaken is the kind of frame by which a node confirms that it has staged a snapshot.
const frameTaken transport.Kind = 3

// framesOfKind returns the frames of one kind that lie wholly within a write to a peer. A write may
// begin inside a large frame, so the frames are found by their checksums. Under TLS there are none.
func (x write) framesOfKind(kind transport.Kind) iter.Seq[transport.Frame] {
	const kindAt, payloadAt = 8, 17 // after the length and the checksum; after the kind and the group
	return func(yield func(transport.Frame) bool) {
		if !strings.HasSuffix(x.address, peerPort) {
			return
		}
		for b := x.data; len(b) >= payloadAt; b = b[1:] {
			end := kindAt + int(binary.BigEndian.Uint32(b))
			if transport.Kind(b[kindAt]) != kind || end < payloadAt || end > len(b) ||
				crc32.Checksum(b[kindAt:end], crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(b[4:]) {
				continue
			}
			if !yield(transport.Frame{Kind: kind, Group: binary.BigEndian.Uint64(b[kindAt+1:]), Payload: b[payloadAt:end]}) {
				return
			}
		}
	}
}

// raftMessage recognises a node's own Raft messages of one type, except rejections. Without any
// groups it recognises those of every group.
func raftMessage(kind pb.MessageType, promiseOf func(group uint64, m *pb.Message) promise, groups ...uint64) message {
	return func(x write) (promise, bool) {
		for f := range x.framesOfKind(transport.Raft) {
			m := new(pb.Message)
			err := proto.Unmarshal(f.Payload, m)
			own := err == nil && m.GetFrom() == x.node.Config.NodeID // a node also forwards the messages of others
			if own && m.GetType() == kind && !m.GetReject() && (len(groups) == 0 || slices.Contains(groups, f.Group)) {
				return promiseOf(f.Group, m), true
			}
		}
		return nil, false
	}
}

var (
	raftVote        = raftMessage(pb.MsgVoteResp, voteIsStored)
	raftVoteRequest = raftMessage(pb.MsgVote, candidacyIsStored)
)

// raftAcknowledgement recognises the acknowledgement of entries, or of an installed snapshot.
func raftAcknowledgement(groups ...uint64) message {
	return raftMessage(pb.MsgAppResp, entriesAreStored, groups...)
}

// snapshotReceipt recognises the reply to a snapshot's last byte, which precedes its installation.
func snapshotReceipt(x write) (promise, bool) {
	return nil, len(slices.Collect(x.framesOfKind(frameTaken))) > 0
}

// clientReply recognises any write to a client of any protocol.
func clientReply(x write) (promise, bool) {
	return nil, !x.dialled && slices.Contains([]string{amqpPort, mqttPort, stompPort}, x.address)
}

// publisherConfirm recognises the method basic.ack of AMQP 0-9-1, by its size, class and number.
func publisherConfirm(x write) (promise, bool) {
	return nil, !x.dialled && x.address == amqpPort && bytes.Contains(x.data, []byte{0, 0, 0, 13, 0, 60, 0, 80})
}

// standbyPosition recognises a standby's report to its primary. The link has TLS, so only the size
// of the record tells: a report has 36 bytes, and TLS 1.3 adds 22.
func standbyPosition(x write) (promise, bool) {
	const applicationData = 23
	return nil, x.dialled && len(x.data) == 36+22 && x.data[0] == applicationData
}

// witnessWrite recognises a request that changes the witness's record.
func witnessWrite(x write) (promise, bool) {
	return nil, strings.HasSuffix(x.address, witnessPort) && bytes.HasPrefix(x.data, []byte("PUT /v1/kv/"))
}
