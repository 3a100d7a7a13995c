package replication

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/replication/transport"
)

var remoteFrameNames = []string{"", "Bulletin", "FeedRequest", "Feed", "LogEnd", "Term", "Reminder", "AskTestimony", "Testimony"}

// Send notes each frame of the tested group as its kind and receiver, such as "Vote=2". Only requests reach a peer.
func (r *replica) Send(to uint64, f transport.Frame) bool {
	switch {
	case r.cut.Load():
		return false
	case f.Kind == transport.Ask || f.Kind == transport.Tell:
		peer, connected := r.cluster[to]
		if q, _ := decodeNumbered(f.Payload); peer == nil {
			return connected && r.n.takeTell(to, numbered{number: q.number}.encode()) == nil
		}
		return peer.n.take(r.self, f) == nil
	case r.Group == nil || f.Group&^remoteFlag != r.id:
	case f.Group&remoteFlag != 0:
		r.noteRemote(to, f.Payload)
	case f.Kind == transport.Raft || f.Kind == transport.Append:
		f.Payload = slices.Concat(f.Payload, slices.Concat(f.Rest...))
		e, _ := received(r.self, f)
		r.Note(strings.TrimPrefix(e.message.GetType().String(), "Msg"), to, facts.If(e.message.GetReject(), "no"))
	default:
		names := map[transport.Kind]string{transport.Batch: "Batch", transport.Expect: "Expect", transport.Replay: "Replay"}
		r.Note(cmp.Or(names[f.Kind], "Other"), to)
	}
	return true
}

func (r *replica) noteRemote(to uint64, payload []byte) {
	r.Note(remoteFrameNames[payload[0]], to)
	field := func(i int) byte { return payload[1+i] } // all numbers are small
	switch payload[0] {
	case frameLogEnd:
		flag := func(mask byte, name string) string { return facts.If(field(3)&mask != 0, name) }
		r.Note("says", field(0), flag(endDoubtful, "doubtful"), flag(endLeads, "leads"), flag(endVotes, "votes"), flag(endAmnesia, "lost"))
	case frameTestimony:
		r.Note("says", field(0), facts.If(field(4) != 0, "leads"), facts.If(field(5) != 0, "lost"), facts.If(field(6) == 0, "replaying"))
	case frameReminder:
		r.Note("reminds", field(3), facts.If(field(4) != 0, "took-part"))
	}
}

func (r *replica) Stream(_ context.Context, to, _ uint64, _ []byte, _ io.WriterTo) error {
	return r.state.attempt("Stream", func() { r.Note("Snap", to) })
}

func (r *replica) SetPeer(id uint64, _ string) { r.Note("connects", id) }
func (r *replica) RemovePeer(id uint64)        { r.Note("disconnects", id) }

// statement is the content of a peer's message: words with "+" between them, such as "3+leads+end=5,12".
// By default the peer is in the same state as the replica.
type statement struct {
	from    uint64
	end     logEnd
	members membership
	numbers map[string]uint64
	is      map[string]bool
}

func (r *replica) statement(text facts.Value) statement {
	s := statement{from: r.sender, end: logEnd{5, 10}, is: map[string]bool{}}
	s.numbers = map[string]uint64{"term": max(r.term, 5), "applied": 8}
	s.members, _ = decodeMembership(r.disk.members.encode())
	for word, v := range facts.Words(strings.ReplaceAll(string(text), "+", " ")) {
		switch {
		case editMembers(&s.members, word, v):
		case word == "end":
			s.end = logEnd{v.Numbers()[0], v.Numbers()[1]}
		case v != "":
			s.numbers[word] = v.Number()
		case word[0] <= '9':
			s.from = facts.Value(word).Number()
		default:
			s.is[word] = true
		}
	}
	return s
}

func (r *replica) message(kind pb.MessageType, s statement) *pb.Message {
	return &pb.Message{
		Type: &kind, From: &s.from, To: new(cmp.Or(s.numbers["to"], r.self)), Term: new(s.numbers["term"]),
		LogTerm: &s.end.term, Index: &s.end.index, Commit: new(s.numbers["commit"]), Reject: new(s.is["no"]),
	}
}

func (r *replica) deliverRaft(m *pb.Message) {
	payload, err := proto.Marshal(m)
	r.must(errors.Join(err, r.n.receive(m.GetFrom(), transport.Frame{Kind: transport.Raft, Group: r.id, Payload: payload})))
	r.settle()
}

// hearRaft knows the names of Raft's messages, and the words for series of them.
func (r *replica) hearRaft(word string, v facts.Value) bool {
	kind, isMessage := pb.MessageType_value["Msg"+word]
	switch {
	case word == "Snap":
		r.hearSnapshot(r.statement(v))
	case isMessage:
		s := r.statement(v)
		m := r.message(pb.MessageType(kind), s)
		for i := range s.numbers["entries"] {
			m.Entries = append(m.Entries, &pb.Entry{Index: new(s.end.index + 1 + i), Term: m.Term, Data: []byte("LeaderUp")})
		}
		r.deliverRaft(m)
	case word == "elected", word == "leads": // in term 6; only with "leads" do members answer, all or the listed ones
		r.campaign()
		r.settle()
		for _, kind := range []pb.MessageType{pb.MsgPreVoteResp, pb.MsgVoteResp} {
			for _, id := range r.n.otherReplicas(r.Group) {
				m := r.message(kind, r.statement(facts.Value(fmt.Sprint(id, "+term=6"))))
				m.Context = []byte{0}
				r.injectRaft(m)
				r.settle()
			}
		}
		return word == "elected" || r.hearRaft("acks", v)
	case word == "acks":
		for _, id := range slices.Repeat(r.members.ids(), 2) {
			if s := r.statement(""); id != r.self && (v == "" || slices.Contains(v.Numbers(), id)) {
				s.from, s.end = id, r.logEnd()
				r.deliverRaft(r.message(pb.MsgAppResp, s))
			}
		}
	default:
		return false
	}
	return true
}

func (r *replica) hearSnapshot(s statement) {
	m := r.message(pb.MessageType(cmp.Or(s.numbers["type"], uint64(pb.MsgSnap))), s)
	m.Snapshot = &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: s.members.raft, Index: m.Index, Term: m.LogTerm}}
	m.Context = binary.AppendVarint(nil, int64(s.numbers["MiB"])<<20)
	header, err := proto.Marshal(m)
	r.must(err)
	var body bytes.Buffer
	content := scriptedSnapshot{index: s.end.index + bit(s.is["other-index"]), term: s.end.term + bit(s.is["other-term"])}
	content.conf = s.members.encode()
	_, _ = content.WriteTo(&body)
	r.background(func(ctx context.Context) any {
		return facts.If(r.n.receiveSnapshot(ctx, r.sender, r.id, header, io.NopCloser(&body)) != nil, "refused")
	})
}

// hearOther knows the names of the frames that are not Raft's.
func (r *replica) hearOther(word string, v facts.Value) bool {
	kind := slices.Index(remoteFrameNames, word)
	if kind < 0 {
		return false
	}
	s, payload := r.statement(v), []byte{byte(kind)}
	term, applied := s.numbers["term"], s.numbers["applied"]
	yours := registered{incarnation: 1, nonce: bit(s.is["registered"])*r.me.nonce + 2*bit(s.is["other-process"])}
	switch kind {
	case frameLogEnd:
		payload = appendNumbers(payload, term, s.end.term, s.end.index, bit(s.is["doubtful"] || s.is["lost"])*endDoubtful|
			bit(s.is["leads"])*endLeads|bit(s.members.voter(s.from))*endVotes|bit(s.is["asks"])*endAsks|bit(s.is["lost"])*endAmnesia)
	case frameTestimony:
		payload = testimony{term, s.end, applied, s.is["leads"], s.is["lost"], !s.is["replaying"], s.members}.encode()
	case frameReminder: // end is what the peer has seen of this replica
		payload = appendNumbers(payload, 5, applied, s.end.term, s.end.index, bit(s.is["took-part"]))
	case frameTerm:
		payload = appendNumbers(payload, term)
	case frameBulletin:
		payload = (&bulletin{term: term, index: applied, standby: s.is["standby"], yours: yours}).encode(s.members.encode())
	case frameFeed:
		f := feedFrame{from: s.numbers["after"], to: applied, index: applied, yours: yours, lost: s.is["lost"]}
		for index := f.from + 1; index <= f.to; index++ {
			f.entries = append(f.entries, fedEntry{index: index, effects: []byte{byte(index)}})
		}
		head, rest := f.encode()
		payload = slices.Concat(head, slices.Concat(rest...))
	}
	if s.is["truncated"] {
		payload = payload[:len(payload)/2]
	}
	if r.n.receive(s.from, transport.Frame{Kind: transport.Retained, Group: r.id | remoteFlag, Payload: payload}) != nil {
		r.Returns("malformed")
	}
	return true
}
