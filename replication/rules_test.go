package replication

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication/transport"
)

// sink is a fake network that records the frames sent.
type sink struct {
	sent []transport.Frame
	to   []uint64 // the receiver of every frame sent
	down bool
}

func (s *sink) Send(to uint64, f transport.Frame) bool {
	if !s.down {
		s.sent, s.to = append(s.sent, f), append(s.to, to)
	}
	return !s.down
}
func (s *sink) Stream(context.Context, uint64, uint64, []byte, io.WriterTo) error {
	return errors.New("no stream")
}
func (s *sink) SetPeer(uint64, string) {}
func (s *sink) RemovePeer(uint64)      {}

// batches are the sequence numbers of the batches sent, in order.
func (s *sink) batches(t *testing.T) []uint64 {
	t.Helper()
	var out []uint64
	for _, f := range s.sent {
		if fw, err := decodeForward(slices.Concat(f.Payload, slices.Concat(f.Rest...))); err == nil &&
			f.Kind == transport.Batch && fw.incarnation != 0 {
			out = append(out, fw.seq)
		}
	}
	s.sent = nil
	return out
}

// bare returns a group without Raft or a log, for testing how batches are routed.
func bare(self uint64) (*Group, *sink) {
	net := &sink{}
	o := &Options{
		NodeID:        self,
		Groups:        []uint64{0, 1},
		ElectionTicks: 15,
		TickInterval:  100 * time.Millisecond,
		Wall:          time.Now,
		Codec: Codec{
			AppendHeader: func(b []byte, _ int64) []byte { return append(b, 'h') },
			AppendBatch: func(b []byte, node, incarnation, seq uint64, commands []byte) []byte {
				return append(append(b, byte(node), byte(incarnation), byte(seq)), commands...)
			},
			LeaderUp: func(_, _ uint64) []byte { return []byte("up") },
			NodeUp:   func(_, _, _ uint64) []byte { return []byte("me") },
			NodeDown: func(node, _ uint64) []byte { return []byte{'-', byte(node)} },
			Tick:     func() []byte { return []byte("t") },
		},
	}
	e := &env{
		self:         self,
		opts:         o,
		network:      net,
		logger:       slog.New(slog.DiscardHandler),
		mono:         func() time.Duration { return 0 },
		heard:        func(uint64) time.Duration { return 0 },
		cutOff:       func(uint64) bool { return false },
		peers:        func(uint64, membership) {},
		readOnly:     func() error { return nil },
		pressed:      func() bool { return false },
		diskWatchdog: new(diskWatchdog),
		reached:      new(reached),
		solo:         new(solo),
		tookPart:     func(uint64) bool { return false },
	}
	e.cluster = new(atomic.Pointer[clusterMembers])
	e.cluster.Store(&clusterMembers{})
	e.solo.checked.Store(true)
	e.clocks = newClocks(self, o.Wall, e.mono)
	g := &Group{id: 1, env: e, logger: e.logger, in: newInbox(), apply: newApplier(nil), clock: stampClock{live: true}}
	e.written = func() int64 { return g.appended.bytes }
	g.submits = newSubmitter(func() {}, noTime)
	g.setMembers(firstMembership(map[uint64]string{1: "a", 2: "b", 3: "c"}))
	g.me.renew()
	return g, net
}

// leading makes a test group the ready leader of term 5. Node 2 is registered as incarnation 7, and
// its last batch is number 3.
func leading() (*Group, *sink) {
	g, net := bare(1)
	g.term, g.leader = 5, 1
	g.startLeading()
	g.leadApplied(&report{leadTerm: 5, nodes: []registered{{node: 2, incarnation: 7, nonce: 9, seq: 3}}})
	g.lead.control = nil
	net.sent = nil
	return g, net
}

func pending(g *Group) []uint64 {
	var out []uint64
	for _, p := range g.lead.pending {
		out = append(out, p.seq)
	}
	return out
}

func TestLeaderTakesNoBatchBeforeItsLeaderUpIsApplied(t *testing.T) {
	g, net := bare(1)
	g.term, g.leader = 5, 1
	g.startLeading()
	g.leadApplied(&report{leadTerm: 4, nodes: []registered{{node: 2, incarnation: 7, nonce: 9, seq: 3}}})
	g.takeForward(2, forward{incarnation: 7, seq: 4})
	if len(g.lead.pending) != 0 || len(net.sent) != 0 {
		t.Fatal("a batch was taken in on the strength of an earlier term's state")
	}
	g.leadApplied(&report{leadTerm: 5, nodes: []registered{{node: 2, incarnation: 7, nonce: 9, seq: 3}}})
	if len(net.sent) != 1 || net.sent[0].Kind != transport.Expect {
		t.Fatal("node 2 was not told what is expected of it")
	}
	if e, err := decodeExpectation(net.sent[0].Payload); err != nil || e != (expectation{5, 7, 4}) {
		t.Errorf("told %+v, %v", e, err)
	}
	g.takeForward(2, forward{incarnation: 7, seq: 4})
	if got := pending(g); !slices.Equal(got, []uint64{4}) {
		t.Errorf("pending %v", got)
	}
}

func TestControlCommandsGoToTheLeaderWhereverItIs(t *testing.T) {
	g, net := bare(1)
	g.sendControl([]byte("lost")) // without a leader the commands are dropped
	g.leader = 2
	g.sendControl([]byte("sent"))
	if len(net.sent) != 1 {
		t.Fatalf("%d frames sent, want 1", len(net.sent))
	}
	f, err := decodeForward(net.sent[0].Payload)
	if err != nil || net.sent[0].Kind != transport.Batch || f.incarnation != 0 || string(f.commands) != "sent" {
		t.Errorf("sent %+v, %v", f, err)
	}
	g.leader, g.term = 1, 5
	g.startLeading()
	g.sendControl([]byte("kept"))
	if got := string(g.lead.control); !strings.HasSuffix(got, "kept") || len(net.sent) != 1 {
		t.Errorf("the leader has %q to propose, %d frames sent", got, len(net.sent))
	}
}

func TestLeaderTakesOnlyTheNextBatchOfANode(t *testing.T) {
	g, net := leading()
	for _, f := range []forward{
		{incarnation: 7, seq: 3}, // a duplicate batch
		{incarnation: 6, seq: 4}, // from an earlier incarnation
		{incarnation: 7, seq: 6}, // a gap
		{incarnation: 7, seq: 7}, // still the same gap
	} {
		g.takeForward(2, f)
	}
	if len(g.lead.pending) != 0 {
		t.Fatalf("pending %v", pending(g))
	}
	if len(net.sent) != 1 {
		t.Fatalf("a gap was answered %d times", len(net.sent))
	}
	for _, seq := range []uint64{4, 5, 5, 4, 6} {
		g.takeForward(2, forward{incarnation: 7, seq: seq})
	}
	if got := pending(g); !slices.Equal(got, []uint64{4, 5, 6}) {
		t.Errorf("pending %v", got)
	}
}

func TestADroppedExpectFrameIsSentAgain(t *testing.T) {
	g, net := leading()
	net.down = true
	g.tell(2)
	net.down = false
	g.tickLead()
	if len(net.sent) != 1 || net.sent[0].Kind != transport.Expect {
		t.Errorf("sent %v", net.sent)
	}
}

// follower sets up a test group as node 2, which is registered as incarnation 7 and has sent
// batches 1 to n to leader 1 in term 5.
func follower(t *testing.T, n int) (*Group, *sink) {
	g, net := bare(2)
	g.term, g.leader = 5, 1
	g.registered(&report{nodes: []registered{{node: 2, incarnation: 7, nonce: g.me.nonce}}})
	g.expected(1, expectation{5, 7, 1})
	for range n {
		if err := g.submits.submit([]byte("x"), 1, false); err != nil {
			t.Fatal(err)
		}
		g.pump()
	}
	return g, net
}

func TestBatchesAreSentAgainFromWhereTheLeaderSays(t *testing.T) {
	g, net := follower(t, 4)
	if got := net.batches(t); !slices.Equal(got, []uint64{1, 2, 3, 4}) {
		t.Fatalf("sent %v", got)
	}
	g.expected(1, expectation{5, 7, 3})
	g.pump()
	if got := net.batches(t); !slices.Equal(got, []uint64{3, 4}) {
		t.Errorf("after the leader's word: %v", got)
	}
	g.expected(1, expectation{4, 7, 1})
	g.pump()
	if got := net.batches(t); got != nil {
		t.Errorf("after the word of an old leader: %v", got)
	}
}

func TestBatchesAreSentAgainOnANewConnectionAndNeverOnATimeOut(t *testing.T) {
	g, net := follower(t, 3)
	net.batches(t)
	for range 100 {
		g.ticks++
		g.tickRegistration()
		g.pump()
	}
	if got := net.batches(t); got != nil {
		t.Fatalf("sent again for mere time: %v", got)
	}
	g.peerUp(1)
	g.pump()
	if got := net.batches(t); !slices.Equal(got, []uint64{1, 2, 3}) {
		t.Errorf("on a new connection: %v", got)
	}
}

func TestBatchesWaitForANewLeadersExpectFrame(t *testing.T) {
	g, net := follower(t, 2)
	net.batches(t)
	g.term = 6
	g.leader = 3
	g.target = target{}
	g.pump()
	if got := net.batches(t); got != nil {
		t.Fatalf("sent to a leader that is not ready: %v", got)
	}
	g.expected(3, expectation{6, 7, 2})
	g.pump()
	if got := net.batches(t); !slices.Equal(got, []uint64{2}) {
		t.Errorf("to the new leader: %v", got)
	}
	g.expected(3, expectation{6, 6, 1})
	g.pump()
	if got := net.batches(t); got != nil {
		t.Errorf("after a word about another registration: %v", got)
	}
}

func TestBatchThatTheTransportDropsIsSentBeforeLaterOnes(t *testing.T) {
	g, net := follower(t, 1)
	net.batches(t)
	net.down = true
	_ = g.submits.submit([]byte("x"), 1, false)
	g.pump()
	net.down = false
	_ = g.submits.submit([]byte("x"), 1, false)
	g.pump()
	if got := net.batches(t); !slices.Equal(got, []uint64{2, 3}) {
		t.Errorf("sent %v", got)
	}
}

func TestNodeThatSeesAnotherNonceRegistersAnew(t *testing.T) {
	for _, c := range []struct {
		name, reason string
		nonce        uint64
	}{{"its own NodeDown", "declared down", 0}, {"another process", "another process", 42}} {
		g, net := follower(t, 1)
		var reason string
		g.env.opts.Observer.Unregistered = func(_ uint64, r string) { reason = r }
		net.sent = nil
		nonce := g.me.nonce
		g.registered(&report{nodes: []registered{{node: 2, incarnation: 8, nonce: c.nonce}}})
		if !strings.Contains(reason, c.reason) {
			t.Errorf("%s: reason %q", c.name, reason)
		}
		if g.me.nonce == nonce || len(g.flight) != 0 {
			t.Errorf("%s: the old registration's nonce or batches are kept", c.name)
		}
		if len(net.sent) != 1 || net.sent[0].Kind != transport.Batch {
			t.Errorf("%s: no NodeUp was sent", c.name)
		}
		if err := g.submits.submit([]byte("x"), 1, false); !errors.Is(err, ErrUnregistered) {
			t.Errorf("%s: submit: %v", c.name, err)
		}
	}
}

func TestSubmitBlocksBeforeRaftWouldDropAnything(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		s := newSubmitter(func() {}, noTime)
		s.register(0)
		command := make([]byte, bulkSubmitBytes/2)
		accepted := 0
		go func() {
			for accepted < 4*windowBytes/len(command) && s.submit(command, 1, false) == nil { // ends even if the window never blocks
				accepted++
			}
		}()
		synctest.Wait()
		if want := windowBytes / len(command); accepted != want {
			t.Errorf("%d commands accepted, want %d", accepted, want)
		}
		taken := s.take(nil)
		s.applied(taken[:1])
		synctest.Wait()
		if want := (windowBytes + len(taken[0].commands)) / len(command); accepted != want {
			t.Errorf("%d commands accepted after one batch was applied, want %d", accepted, want)
		}
		s.close(ErrUnregistered)
		synctest.Wait()
	})
}

func TestBlockedSubmitFailsWhenTheRegistrationIsLostThoughANewOneCame(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		s := newSubmitter(func() {}, noTime)
		s.register(0)
		_ = s.submit(make([]byte, windowBytes), 1, false)
		var err error
		go func() { err = s.submit([]byte("x"), 1, false) }()
		synctest.Wait()
		s.mu.Lock()
		s.losses++ // simulate a lost and renewed registration before the blocked submit wakes
		s.bytes = 0
		s.room.Broadcast()
		s.mu.Unlock()
		synctest.Wait()
		if !errors.Is(err, ErrUnregistered) {
			t.Errorf("error %v", err)
		}
	})
}

func TestABatchIsSealedWhenItIsFullOrFewAreInFlight(t *testing.T) {
	s := newSubmitter(func() {}, noTime)
	s.register(10)
	var all []batch
	for range batchesInFlight + 2 {
		_ = s.submit([]byte("ab"), 1, false)
		all = s.take(all)
	}
	if len(all) != batchesInFlight || all[0].seq != 11 {
		t.Fatalf("%d batches taken from %d on", len(all), all[0].seq)
	}
	s.applied(all[:1])
	if next := s.take(nil); len(next) != 1 || string(next[0].commands) != "abab" {
		t.Errorf("what waited is not one batch: %v", next)
	}
	_ = s.submit([]byte("x"), batchCommands, false)
	_ = s.submit(make([]byte, batchBytes), 1, false)
	if next := s.take(nil); len(next) != 2 {
		t.Errorf("%d batches at the bounds", len(next))
	}
}

// If a batch had to wait for an earlier one, a confirm on a slow disk would take an extra commit.
func TestBatchesAndEntriesLeaveEveryMillisecondWhileCommitsAreSlow(t *testing.T) {
	var now time.Duration
	s := newSubmitter(func() {}, func() time.Duration { return now })
	s.register(10)
	l := &leadership{}
	for i := range spacedInFlight + 5 {
		now += flightSpacing
		_ = s.submit([]byte("ab"), 1, false)
		if left, want := len(s.take(nil)) == 1, i < spacedInFlight; left != want || l.gathers(false, now) == want {
			t.Fatalf("with %d in flight: a batch leaves: %v; an entry waits: %v", i, left, l.gathers(false, now))
		}
		l.entries, l.proposedAt = l.entries+1, now
		if i >= batchesInFlight && (s.mayLeave() || !l.gathers(false, now)) {
			t.Fatalf("with %d in flight, another may follow at once", i+1)
		}
	}
}

// Under load, allowing more batches in flight would only make them smaller, and each costs its own
// system calls.
func TestBatchesAndEntriesAreNotSpacedUnderLoad(t *testing.T) {
	const unapplied = 32 << 10
	s := newSubmitter(func() {}, func() time.Duration { return time.Second })
	s.flying, s.bytes = batchesInFlight, unapplied
	l := &leadership{entries: entriesInFlight, entriesBytes: unapplied}
	if s.mayLeave() || !l.gathers(false, time.Second) {
		t.Errorf("a batch leaves: %v; an entry waits: %v", s.mayLeave(), l.gathers(false, time.Second))
	}
}

// noTime is a clock that stands still.
func noTime() time.Duration { return 0 }

func TestDeferrableCommandsWaitBrieflyToShareABatch(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var woken atomic.Int32
		s := newSubmitter(func() { woken.Add(1) }, noTime)
		s.register(0)
		_ = s.submit([]byte("a"), 1, true)
		if woken.Load() != 0 || len(s.take(nil)) != 0 {
			t.Fatal("what may come later did not wait")
		}
		_ = s.submit([]byte("b"), 1, false)
		if got := s.take(nil); woken.Load() != 1 || len(got) != 1 || string(got[0].commands) != "ab" {
			t.Fatalf("woken %d, taken %v", woken.Load(), got)
		}
		time.Sleep(laterDelay / 2)
		_ = s.submit([]byte("c"), 1, true)
		time.Sleep(laterDelay - time.Microsecond)
		synctest.Wait()
		if woken.Load() != 1 {
			t.Fatal("the delay of what has left ended the wait of what came after it")
		}
		time.Sleep(time.Microsecond)
		synctest.Wait()
		if got := s.take(nil); woken.Load() != 2 || len(got) != 1 || string(got[0].commands) != "c" {
			t.Fatalf("after the delay: woken %d, taken %v", woken.Load(), got)
		}
		_ = s.submit(make([]byte, batchBytes), 1, true)
		if got := s.take(nil); woken.Load() != 3 || len(got) != 1 {
			t.Fatalf("a full batch: woken %d, taken %d", woken.Load(), len(got))
		}
		s.flying = 0
		_ = s.submit(make([]byte, batchBytes), 1, true)
		_ = s.submit([]byte("d"), 1, true)
		_ = s.take(nil)
		time.Sleep(laterDelay)
		synctest.Wait()
		if got := s.take(nil); len(got) != 1 || string(got[0].commands) != "d" {
			t.Fatalf("of what stayed behind a full batch: taken %v", got)
		}
	})
}

func TestAMembershipSurvivesARoundTrip(t *testing.T) {
	m := firstMembership(map[uint64]string{1: "a:1", 2: "b:2"})
	m = m.changed(&pb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}, AutoLeave: new(false)}, &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(3))}}, Context: []byte("c:3"),
	})
	m = m.changed(&pb.ConfState{Voters: []uint64{1}, Learners: []uint64{3}, AutoLeave: new(false)}, &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(2))}},
	})
	got, err := decodeMembership(m.encode())
	if err != nil {
		t.Fatal(err)
	}
	if err := got.raft.Equivalent(m.raft); err != nil {
		t.Error(err)
	}
	if len(got.addresses) != 2 || got.addresses[3] != "c:3" || !slices.Equal(got.removed, []uint64{2}) {
		t.Errorf("addresses %v, removed %v", got.addresses, got.removed)
	}
	if _, err := decodeMembership([]byte{confVersion + 1}); err == nil || !strings.Contains(err.Error(), "newer") {
		t.Errorf("a newer version: %v", err)
	}
}

func TestAppendedEntriesSurviveARoundTrip(t *testing.T) {
	m := &pb.Message{
		Type: pb.MsgApp.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(5)), LogTerm: new(uint64(4)),
		Index: new(uint64(9)), Commit: new(uint64(8)), Entries: []*pb.Entry{
			{Term: new(uint64(5)), Index: new(uint64(10)), Type: pb.EntryNormal.Enum()},
			{Term: new(uint64(5)), Index: new(uint64(11)), Type: pb.EntryNormal.Enum(), Data: []byte("abc")},
			{Term: new(uint64(5)), Index: new(uint64(12)), Type: pb.EntryConfChangeV2.Enum(), Data: []byte("defg")},
		},
	}
	payload, rest, err := encodeAppend(m)
	if err != nil {
		t.Fatal(err)
	}
	whole := slices.Concat(append([][]byte{payload}, rest...)...)
	got, err := decodeAppend(whole)
	if err != nil || !proto.Equal(got, m) {
		t.Errorf("%v, %v", got, err)
	}
	for n := range whole {
		if _, err := decodeAppend(whole[:n]); err == nil {
			t.Errorf("the first %d of %d bytes are taken for a message", n, len(whole))
		}
	}
}

func FuzzWire(f *testing.F) {
	f.Add(forward{incarnation: 1, seq: 2, commands: []byte("abc")}.encode())
	f.Add(firstMembership(map[uint64]string{1: "a"}).encode())
	f.Add((&bulletin{term: 1, index: 2}).encode(firstMembership(map[uint64]string{1: "a"}).encode())[1:])
	head, rest := (&feedFrame{to: 2, entries: []fedEntry{{2, []byte("effects"), []byte("bodies")}}}).encode()
	f.Add(append(head[1:], slices.Concat(rest...)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		checkWriteBack(t, b, decodeForward, forward.encode)
		checkWriteBack(t, b, decodeExpectation, expectation.encode)
		checkWriteBack(t, b, decodeRequest, request.encode)
		checkWriteBack(t, b, decodeResponse, response.encode)
		checkWriteBack(t, b, decodeCoverage, coverage.encode)
		checkWriteBack(t, b, decodeNumbered, numbered.encode)
		checkWriteBack(t, b, decodeMembership, membership.encode)
		checkWriteBack(t, b, decodeAppend, func(m *pb.Message) []byte {
			payload, rest, _ := encodeAppend(m)
			return append(payload, slices.Concat(rest...)...)
		})
		checkWriteBack(t, b, decodeNotice, notice.encode)
		checkWriteBack(t, b, func(b []byte) (*bulletin, error) { return decodeBulletin(&reader{b: b}) },
			func(x *bulletin) []byte { return x.encode(x.members.encode())[1:] })
		checkWriteBack(t, b, func(b []byte) (feedRequest, error) { return decodeFeedRequest(&reader{b: b}) },
			func(q feedRequest) []byte { return q.encode()[1:] })
		checkWriteBack(t, b, func(b []byte) (*feedFrame, error) { return decodeFeedFrame(&reader{b: b}, 1) }, func(f *feedFrame) []byte {
			payload, rest := f.encode()
			return append(payload[1:], slices.Concat(rest...)...)
		})
	})
}

// checkWriteBack fails the test if b decodes to a value that does not survive being encoded.
func checkWriteBack[T any](t *testing.T, b []byte, decode func([]byte) (T, error), encode func(T) []byte) {
	t.Helper()
	value, err := decode(b)
	if err != nil {
		return
	}
	if again, err := decode(encode(value)); err != nil || !slices.Equal(encode(again), encode(value)) {
		t.Errorf("%T from %x does not come back: %v", value, b, err)
	}
}

// shortLog is a fake log that implements only FirstIndex.
type shortLog struct {
	GroupLog
	first uint64
}

func (l shortLog) FirstIndex() (uint64, error) { return l.first, nil }

// fakeSnapshot is an empty snapshot at a given log index.
type fakeSnapshot uint64

func (c fakeSnapshot) Index() uint64                       { return uint64(c) }
func (c fakeSnapshot) Term() uint64                        { return 1 }
func (c fakeSnapshot) Conf() []byte                        { return nil }
func (c fakeSnapshot) Retained() int64                     { return 0 }
func (c fakeSnapshot) Close() error                        { return nil }
func (c fakeSnapshot) WriteTo(io.Writer) (int64, error)    { return 0, nil }
func (c fakeSnapshot) WriteWhole(io.Writer) (int64, error) { return 0, nil }

func TestAcknowledgementsAreRepeatedWhereTheLeaderMayNotKnow(t *testing.T) {
	ack := func(to, term, index uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgAppResp.Enum(), To: new(to), Term: new(term), Index: new(index)}
	}
	refusal := ack(2, 5, 10)
	refusal.Reject = new(true)
	for _, c := range []struct {
		name string
		m    *pb.Message
		tick uint64
		want int
	}{
		{"the same", ack(2, 5, 10), 8, 0},
		{"less", ack(2, 5, 9), 7, 0},
		{"more", ack(2, 5, 11), 7, 1},
		{"another leader", ack(3, 5, 10), 7, 1},
		{"another term", ack(2, 6, 10), 7, 1},
		{"a refusal", refusal, 7, 1},
		{"two ticks later", ack(2, 5, 10), 9, 1},
		{"another message", &pb.Message{Type: pb.MsgStorageAppendResp.Enum(), To: new(uint64(2)), Term: new(uint64(5))}, 7, 1},
	} {
		var acked lastAck
		if n := len(acked.withoutRepeats([]*pb.Message{ack(2, 5, 10)}, 7)); n != 1 {
			t.Fatalf("%d of the first", n)
		}
		if n := len(acked.withoutRepeats([]*pb.Message{c.m}, c.tick)); n != c.want {
			t.Errorf("%s: %d messages", c.name, n)
		}
	}
}

func TestASnapshotFromBeforeALearnerWasAddedIsReplaced(t *testing.T) {
	g, _ := bare(1)
	g.log = shortLog{first: 50}
	g.env.pin = func(uint64, uint64) func() { return func() {} }
	g.apply = newApplier(nil)
	c := &outgoingSnapshot{snap: fakeSnapshot(60), members: g.members, unpin: func() {}}
	g.snapshots.prepared = c
	if s, err := g.snapshot(); err != nil || s.GetMetadata().GetIndex() != 60 {
		t.Fatalf("a usable snapshot is not used: %v", err)
	}
	g.snapshots.prepared = c
	g.setMembers(g.members.changed(&pb.ConfState{
		Voters:    []uint64{1, 2, 3},
		Learners:  []uint64{4},
		AutoLeave: new(false),
	}, &pb.ConfChangeV2{}))
	if _, err := g.snapshot(); !errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable) {
		t.Errorf("an old snapshot: %v", err)
	}
	if len(g.apply.queue) != 1 {
		t.Error("no new snapshot was requested")
	}
	g.log = shortLog{first: 70}
	c.members = g.members
	g.snapshots.prepared = c
	if _, err := g.snapshot(); !errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable) {
		t.Errorf("a snapshot that the log does not reach back to: %v", err)
	}
}

func TestTicksThatWereMissedCountAsOne(t *testing.T) {
	in := newInbox()
	for range 50 { // a process that was stopped for five seconds
		in.tick()
	}
	if _, ticks := in.take(nil); ticks != 1 {
		t.Errorf("%d ticks: the node would call an election for time that it slept through", ticks)
	}
}

func TestInboxBoundsWhatPeersSend(t *testing.T) {
	in := newInbox()
	for range 3 {
		in.put(event{kind: eventRaft, size: peerBytesMax / 2})
	}
	in.put(event{kind: eventStored}) // local events are never dropped
	if events, _ := in.take(nil); len(events) != 3 {
		t.Errorf("%d events kept", len(events))
	}
}

// A starting node listens before it has loaded its membership. If it admitted peers then, it would
// accept any node, and prefer the address that the peer claims to the configured one.
func TestNobodyIsAdmittedBeforeTheMembersAreKnown(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		o := Options{NodeID: 1}
		o.EnsureDefaults()
		o.Groups = []uint64{0}
		n := newNode(o)
		n.net = &sink{}
		answers := map[uint64]chan error{2: make(chan error, 1), 9: make(chan error, 1)}
		for id, answer := range answers {
			go func() { answer <- n.admit(transport.Hello{From: id, Address: "elsewhere:1"}) }()
		}
		synctest.Wait()
		for id, answer := range answers {
			select {
			case err := <-answer:
				t.Errorf("node %d is answered before that: %v", id, err)
			default:
			}
		}
		n.membersChanged(0, firstMembership(map[uint64]string{1: "a:1", 2: "b:1"}))
		close(n.opened)
		if err := <-answers[2]; err != nil {
			t.Errorf("a member: %v", err)
		}
		if err := <-answers[9]; err == nil || !strings.Contains(err.Error(), "is not a member") {
			t.Errorf("a stranger: %v", err)
		}
	})
}

func TestARepetitionThatWaitsInTheTransportKeepsItsCommands(t *testing.T) {
	g, net := bare(1)
	g.me.incarnation = 7
	g.submits.register(0)
	g.expected(2, expectation{incarnation: 7, seq: 1})
	send := func(commands string) {
		if err := g.Submit([]byte(commands), 1); err != nil {
			t.Fatal(err)
		}
		g.pump()
	}
	send("first")
	g.expected(2, expectation{incarnation: 7, seq: 1})
	g.pump()
	g.landed(1)
	send("other")
	send("third")
	if got := string(net.sent[1].Rest[0]); got != "first" {
		t.Errorf("the repetition says %q", got)
	}
}
