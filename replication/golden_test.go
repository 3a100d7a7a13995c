package replication

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/testing/golden"
	"github.com/understudy-mq/understudy/replication/transport"
)

// The golden file pins the encoding of a membership, as stored in state machines and snapshots, for
// its format version.
func TestAMembershipKeepsItsEncoding(t *testing.T) {
	m := membership{
		raft: &pb.ConfState{
			Voters: []uint64{1, 300}, Learners: []uint64{2}, VotersOutgoing: []uint64{3}, LearnersNext: []uint64{4}, AutoLeave: new(true),
		},
		addresses: map[uint64]string{1: "a:1", 300: "b:2"}, removed: []uint64{5},
	}
	golden.Check(t, "testdata/membership.golden", fmt.Sprintf("%d membership %x\n%d none %x\n",
		confVersion, m.encode(), confVersion, membership{}.encode()))
}

// The golden file pins the payloads of the frames between nodes, for transport.Version.
func TestFramesBetweenNodesKeepTheirEncoding(t *testing.T) {
	var now strings.Builder
	say := func(kind transport.Kind, b []byte) { fmt.Fprintf(&now, "%d kind %d %x\n", transport.Version, kind, b) }
	say(transport.Expect, expectation{1, 300, 3}.encode())
	say(transport.Batch, forward{incarnation: 1, seq: 300, commands: []byte("commands")}.encode())
	say(transport.Request, request{number: 1, verb: 2, node: 300, address: "address"}.encode())
	say(transport.Response, response{300, true, "text"}.encode())
	say(transport.Retained, notice{term: 1, to: 2, from: 300, sent: 4}.encode())
	say(transport.Covered, coverage{1, 300, 3, "name"}.encode())
	say(transport.Ask, numbered{300, []byte("question")}.encode())
	say(transport.Tell, numbered{300, []byte("answer")}.encode())
	n := func(v uint64) *uint64 { return &v }
	payload, rest, err := encodeAppend(&pb.Message{
		Type: pb.MsgApp.Enum(), To: n(1), From: n(2), Term: n(3), LogTerm: n(4), Index: n(299), Commit: n(6), Entries: []*pb.Entry{
			{Term: n(5), Index: n(300), Type: pb.EntryNormal.Enum(), Data: []byte("data")},
			{Term: n(5), Index: n(301), Type: pb.EntryConfChangeV2.Enum()},
		},
	})
	if err != nil || len(rest) != 1 {
		t.Fatal(err, rest)
	}
	say(transport.Append, append(payload, rest[0]...))
	golden.Check(t, "testdata/frames.golden", now.String())
}

func TestFilesInTheLogsDirectoryKeepTheirFormat(t *testing.T) {
	now := holdsFile + " of each standby: " + golden.Fields(new(hold)) + "N" + imageSuffix + " " + golden.Fields(new(image))
	golden.Check(t, "testdata/files.golden", now)
}
