package replication

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/transport"
)

func TestADamagedRecordOfUnsyncedGroupsCountsAsTheWorstCase(t *testing.T) {
	facts.Table{
		"boot\n":       "synced synced",
		"boot\n1 1\n":  "synced unsynced",
		"other\n1 1\n": "synced doubtful",
		"\n1 1\n":      "synced doubtful", // a host that cannot tell its boots apart
		"other\n1 3\n": "synced lost",
		"boot":         "lost lost",
		"boot\n1 0\n":  "lost lost",
		"boot\n1 4\n":  "lost lost",
		"boot\n1\n":    "lost lost",
		"MarkLost":     "lost lost",
	}.Check(t, func(text string) string {
		o := Options{FS: vfs.NewMem(), Dir: "/", Boot: facts.If(text[0] != '\n', "boot"), Groups: []uint64{0, 1}}
		m := syncMarks{opts: &o, groups: map[uint64]syncMark{}}
		write := func() error { return durable.Replace(o.FS, m.path(), []byte(text)) }
		if text == "MarkLost" {
			write = func() error { return MarkLost(o.FS, o.Dir) }
		}
		return facts.Result(write(), m.load(), markNames[m.of(0)], markNames[m.of(1)])
	})
}

func TestAMarkIsOnDiskUnlessItsChangeFails(t *testing.T) {
	for failing, reached := int32(1), true; reached; failing++ {
		disk, count := vfs.NewMem(), new(atomic.Int32)
		_ = MarkLost(disk, "/", 0)
		err := MarkLost(errorfs.Wrap(disk, errorfs.InjectorFunc(func(errorfs.Op) error {
			return map[bool]error{true: errScripted}[count.Add(1) == failing]
		})), "/", 1)
		reached = count.Load() >= failing
		m := syncMarks{opts: &Options{FS: disk, Dir: "/", Groups: []uint64{0, 1, 2}}, groups: map[uint64]syncMark{}}
		if errors.Join(m.load(), m.close()) != nil || m.of(0) != markLost || m.of(2) != markSynced || (err == nil && m.of(1) != markLost) {
			t.Errorf("after the failure of operation %d (%v), the marks are %v", failing, err, m.groups)
		}
	}
}

func TestEachInvalidOptionIsRefused(t *testing.T) {
	for i, spoil := range []func(*Options){
		func(o *Options) { o.NodeID, o.Join = 0, true },
		func(o *Options) { o.NodeID, o.Join = raft.LocalApplyThread, true },
		func(o *Options) { o.NodeID = 4 },
		func(o *Options) { o.Dir = "" },
		func(o *Options) { o.Fatal = nil },
		func(o *Options) { o.Groups = nil },
		func(o *Options) { o.Machines = nil },
		func(o *Options) { o.ImageDir = "images" },
		func(o *Options) { o.HoldSilence = -1 },
		func(o *Options) { o.HoldDiskPercent = -1 },
		func(o *Options) { o.HoldDiskPercent = 101 },
		func(o *Options) { o.ElectionTicks = heartbeatTicks },
		func(o *Options) { o.Listen = "" },
		func(o *Options) { o.Codec.AppendHeader = nil },
		func(o *Options) { o.Codec.AppendBatch = nil },
		func(o *Options) { o.Codec.NodeUp = nil },
		func(o *Options) { o.Codec.NodeDown = nil },
		func(o *Options) { o.Codec.LeaderUp = nil },
		func(o *Options) { o.Codec.Tick = nil },
		func(o *Options) { o.Codec.Hash = nil },
	} {
		o := (&replica{self: 1, disk: storedReplica{members: threeVoters()}}).options()
		o.Listen, o.Machines = "address", map[uint64]Machine{0: &scriptedMachine{}, 1: &scriptedMachine{}}
		o.HoldSilence, o.HoldDiskPercent = 0, 100*(i%2)
		valid := o.Validate()
		spoil(&o)
		if valid != nil || o.Validate() == nil {
			t.Errorf("case %d: the valid options give %v, and the invalid ones %v", i, valid, o.Validate())
		}
	}
}

func TestAMalformedFrameOrOneInAnotherNodesNameReachesNoGroup(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := playReplica(t, 1, map[uint64]*replica{}, "")
		defer r.close()
		foreign, _ := proto.Marshal(r.message(pb.MsgVote, r.statement("3")))
		own, _ := proto.Marshal(r.message(pb.MsgVote, r.statement("2")))
		foreignAppend, _, _ := encodeAppend(r.message(pb.MsgApp, r.statement("3")))
		noAppend, _, _ := encodeAppend(r.message(pb.MsgVote, r.statement("2")))
		frames := []transport.Frame{
			{Kind: transport.Raft, Payload: foreign},
			{Kind: transport.Raft, Payload: append(own, 0x80)},
			{Kind: transport.Append, Payload: foreignAppend},
			{Kind: transport.Append, Payload: noAppend},
			{Kind: transport.Covered, Payload: coverage{name: strings.Repeat("x", standbyNameMax+1)}.encode()},
			{Group: beaconGroup},
			{Group: remoteFlag, Payload: []byte{frameFeedRequest}},
			{Group: remoteFlag, Payload: []byte{frameTestimony, 0, 0, 0, 0, 0, 0, 0, 1, confVersion}},
			{Group: remoteFlag, Payload: []byte{frameBulletin, 0, 0, 0, 0, 0, 0, 0, 0, 1, confVersion + 1, 0}},
		}
		for kind := transport.Raft; kind <= transport.Retained; kind++ {
			frames = append(frames, transport.Frame{Kind: kind, Payload: []byte{0x80}})
		}
		for _, f := range frames {
			if g := r.n.Group(0); r.n.receive(2, f) == nil || len(g.in.events)+len(g.apply.queue) > 0 {
				t.Errorf("%+v is accepted", f)
			}
		}
		for _, newer := range []transport.Frame{{Kind: 99}, {Kind: transport.Raft, Group: 99}, {Group: remoteFlag, Payload: []byte{99}}} {
			if err := r.n.receive(2, newer); err != nil {
				t.Errorf("%+v, which a newer release may send: %v", newer, err)
			}
		}
	})
}

func TestOptionalFieldsOfFramesArrive(t *testing.T) {
	for _, set := range []bool{false, true} {
		f, _ := decodeForward(forward{incarnation: 1, commands: []byte("x"), relaxed: set}.encode())
		q, _ := decodeRequest(request{verb: verbSwap, other: bit(set)}.encode())
		b, _ := decodeBulletin(&reader{b: (&bulletin{relaxes: set}).encode(nil)[1:]})
		if f.relaxed != set || q.other != bit(set) || b.relaxes != set {
			t.Errorf("%v arrives as %+v, %+v and %+v", set, f, q, b)
		}
	}
}

func TestEachChangeThatTasksWaitForIsNoticed(t *testing.T) {
	for i, s := range []Status{
		{Commit: 1}, {Applied: 1}, {Leader: 1}, {Term: 1}, {Role: "leader"}, {Standby: true}, {Error: "x"},
		{Voters: []uint64{1}}, {Learners: []uint64{1}},
	} {
		if s.differs(&Status{}) != (i > 0) {
			t.Errorf("%+v: the opposite holds", s)
		}
	}
}
