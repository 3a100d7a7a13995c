package replication

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/replication/transport"
)

// thriftyLeader leads a group of the confirmed class. Nodes 2 and 3 have just answered quickly.
type thriftyLeader struct {
	*Group
	t   *testing.T
	net *sink
	now time.Duration
}

func newThriftyLeader(t *testing.T) *thriftyLeader {
	g, net := leading()
	x := &thriftyLeader{Group: g, t: t, net: net}
	g.env.mono = func() time.Duration { return x.now }
	g.env.after = func(time.Duration, func()) func() bool { return nil }
	g.env.opts.Codec.IsRelaxed = func(data []byte) bool { return string(data) == "relaxed" }
	g.syncing.unsynced = true
	x.append(0, "relaxed")
	x.want("the first entry", "2 gets 1 after 0", "3 gets 1 after 0")
	g.noteAnswer(2)
	g.noteAnswer(3)
	return x
}

// append sends both followers the entries that follow a committed index.
func (x *thriftyLeader) append(after uint64, entries ...string) {
	for _, to := range []uint64{2, 3} {
		m := &pb.Message{Type: pb.MsgApp.Enum(), To: new(to), Index: new(after), Commit: new(after)}
		for i, data := range entries {
			m.Entries = append(m.Entries, &pb.Entry{Index: new(after + 1 + uint64(i)), Data: []byte(data)})
			x.lead.thrift.relaxed = x.isRelaxed([]byte(data))
		}
		x.sendThriftily(m)
	}
}

func (x *thriftyLeader) wait(d time.Duration) {
	x.now += d
	x.sendDelayed()
}

func (x *thriftyLeader) want(step string, want ...string) {
	x.t.Helper()
	var got []string
	for _, f := range x.net.sent {
		m, payload := new(pb.Message), slices.Concat(f.Payload, slices.Concat(f.Rest...))
		var err error
		if f.Kind == transport.Append {
			m, err = decodeAppend(payload)
		} else {
			err = proto.Unmarshal(payload, m)
		}
		if err != nil {
			x.t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%d gets %d after %d", m.GetTo(), len(m.GetEntries()), m.GetIndex()))
	}
	if !slices.Equal(got, want) {
		x.t.Errorf("%s: %q, want %q", step, got, want)
	}
	x.net.sent = nil
}

func TestRelaxedEntriesGoToAQuorumAtOnceAndToTheOthersTogether(t *testing.T) {
	x := newThriftyLeader(t)
	for after := uint64(1); after <= 3; after++ {
		x.append(after, "relaxed")
		x.noteAnswer(2)
		x.append(after + 1)
	}
	x.want("three steps", "2 gets 1 after 1", "2 gets 1 after 2", "2 gets 1 after 3")
	x.wait(thriftDelay)
	x.want("the delay", "2 gets 0 after 4", "3 gets 3 after 1")
}

func TestAPromiseGoesToAllFollowersAtOnce(t *testing.T) {
	x := newThriftyLeader(t)
	x.append(1, "relaxed")
	x.append(2, "promise")
	x.append(3)
	x.want("a promise", "2 gets 1 after 1", "2 gets 1 after 2", "3 gets 2 after 1", "2 gets 0 after 3", "3 gets 0 after 3")
}

func TestAFollowerWithWaitingClientsIsNotDelayed(t *testing.T) {
	x := newThriftyLeader(t)
	x.append(1, "relaxed")
	x.noteAnswer(2)
	x.noteWaiting(3, waitsAfterBatch)
	x.wait(0)
	x.want("a batch", "2 gets 1 after 1", "3 gets 1 after 1")
	x.append(2, "relaxed")
	x.append(3)
	x.want("the next step", "3 gets 1 after 2", "3 gets 0 after 3")
}

func TestASilentFollowerDelaysOnlyOneEntry(t *testing.T) {
	x := newThriftyLeader(t)
	x.append(1, "relaxed")
	x.wait(thriftDelay)
	x.want("the delay", "2 gets 1 after 1", "3 gets 1 after 1")
	x.noteAnswer(3)
	x.append(2, "relaxed")
	x.want("the next entry", "3 gets 1 after 2")
}
