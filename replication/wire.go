package replication

import (
	"bytes"
	"encoding/binary"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The payloads of the frames between nodes. Numbers are varints, strings and commands have their
// length in front.

// errFrame means that a peer sent a malformed payload. Its connection is then closed.
var errFrame = errors.New("malformed frame from a peer")

// expectation is the payload of an Expect frame, in which the leader tells a node which batch to
// send next.
type expectation struct{ term, incarnation, seq uint64 }

func (e expectation) encode() []byte {
	b := binary.AppendUvarint(nil, e.term)
	b = binary.AppendUvarint(b, e.incarnation)
	return binary.AppendUvarint(b, e.seq)
}

func decodeExpectation(b []byte) (expectation, error) {
	r := reader{b: b}
	return expectation{r.uvarint(), r.uvarint(), r.uvarint()}, r.end()
}

// forward is a batch on its way to the leader; incarnation 0 marks control commands.
type forward struct {
	incarnation, seq uint64
	commands         []byte
	roomy            []byte // the buffer of commands with its headroom, if it may become an entry; otherwise nil
	// relaxed is set if all commands came from SubmitRelaxed. It is set only in a group of the confirmed class.
	relaxed bool
}

func (f forward) encode() []byte { return append(f.head(), bytes.Join(f.rest(), nil)...) }

// rest returns the parts of the frame that follow its head.
func (f forward) rest() [][]byte {
	if f.relaxed {
		return [][]byte{f.commands, {1}}
	}
	return [][]byte{f.commands}
}

// head encodes the part of the frame that precedes the commands.
func (f forward) head() []byte {
	b := binary.AppendUvarint(make([]byte, 0, 3*binary.MaxVarintLen64), f.incarnation)
	b = binary.AppendUvarint(b, f.seq)
	return binary.AppendUvarint(b, uint64(len(f.commands)))
}

func decodeForward(b []byte) (forward, error) {
	r := reader{b: b}
	f := forward{incarnation: r.uvarint(), seq: r.uvarint(), commands: r.bytes()}
	if f.relaxed = len(r.b) == 1 && r.b[0] == 1; f.relaxed {
		r.octet()
	}
	return f, r.end()
}

// request asks a group's leader for a membership change or a leadership transfer.
type request struct {
	number  uint64
	verb    uint64
	node    uint64
	address string
	other   uint64 // for verbSwap, the voter to demote; for verbHost, an index at which the node had no replica
}

func (q request) encode() []byte {
	b := binary.AppendUvarint(nil, q.number)
	b = binary.AppendUvarint(b, q.verb)
	b = binary.AppendUvarint(b, q.node)
	if b = appendString(b, q.address); q.other != 0 {
		b = binary.AppendUvarint(b, q.other)
	}
	return b
}

func decodeRequest(b []byte) (request, error) {
	r := reader{b: b}
	q := request{number: r.uvarint(), verb: r.uvarint(), node: r.uvarint(), address: string(r.bytes())}
	if len(r.b) > 0 {
		q.other = r.uvarint()
	}
	return q, r.end()
}

type response struct {
	number uint64
	retry  bool // the error is temporary, or the receiver was not the leader
	text   string
}

func (a response) encode() []byte {
	b := binary.AppendUvarint(nil, a.number)
	retry := uint64(0)
	if a.retry {
		retry = 1
	}
	b = binary.AppendUvarint(b, retry)
	return appendString(b, a.text)
}

func decodeResponse(b []byte) (response, error) {
	r := reader{b: b}
	return response{r.uvarint(), r.uvarint() != 0, string(r.bytes())}, r.end()
}

// coverage reports a standby's position in a group, and its feature level.
type coverage struct {
	group, index, level uint64
	name                string
}

func (c coverage) encode() []byte {
	b := binary.AppendUvarint(nil, c.group)
	b = binary.AppendUvarint(b, c.index)
	b = binary.AppendUvarint(b, c.level)
	return appendString(b, c.name)
}

func decodeCoverage(b []byte) (coverage, error) {
	r := reader{b: b}
	return coverage{r.uvarint(), r.uvarint(), r.uvarint(), string(r.bytes())}, r.end()
}

// numbered is the payload of a request between nodes, or of its response, which repeats the
// request's number.
type numbered struct {
	number uint64
	text   []byte
}

func (x numbered) encode() []byte { return appendBytes(binary.AppendUvarint(nil, x.number), x.text) }

// decodeNumbered reads what encode wrote. The text is copied.
func decodeNumbered(b []byte) (numbered, error) {
	r := reader{b: b}
	return numbered{r.uvarint(), append([]byte(nil), r.bytes()...)}, r.end()
}

// encodeAppend encodes a MsgApp for a frame of kind transport.Append. payload has the message and
// the entries' headers. rest has the entries' data, which is not copied, because a leader sends the
// same entries to every follower.
func encodeAppend(m *pb.Message) (payload []byte, rest [][]byte, err error) {
	bare, err := proto.Marshal(&pb.Message{
		Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Commit: m.Commit,
	})
	if err != nil {
		return nil, nil, err
	}
	entries := m.GetEntries()
	payload = appendBytes(make([]byte, 0, len(bare)+16+24*len(entries)), bare)
	payload = binary.AppendUvarint(payload, uint64(len(entries)))
	for _, e := range entries {
		payload = binary.AppendUvarint(payload, e.GetTerm())
		payload = binary.AppendUvarint(payload, e.GetIndex())
		payload = binary.AppendUvarint(payload, uint64(e.GetType()))
		payload = binary.AppendUvarint(payload, uint64(len(e.GetData())))
		if len(e.GetData()) > 0 {
			rest = append(rest, e.GetData())
		}
	}
	return payload, rest, nil
}

// decodeAppend reads what encodeAppend wrote. Entries' data is copied out of b, each into memory of
// its own.
func decodeAppend(b []byte) (*pb.Message, error) {
	r := reader{b: b}
	m := new(pb.Message)
	if err := proto.Unmarshal(r.bytes(), m); err != nil {
		return nil, errFrame
	}
	n := r.count(uint64(len(b)))
	sizes := make([]uint64, 0, min(n, 1024))
	for range n {
		e := &pb.Entry{Term: new(r.uvarint()), Index: new(r.uvarint()), Type: pb.EntryType(r.uvarint()).Enum()}
		sizes = append(sizes, r.uvarint())
		if r.failed {
			return nil, errFrame
		}
		m.Entries = append(m.Entries, e)
	}
	for i, e := range m.GetEntries() {
		if sizes[i] > uint64(len(r.b)) {
			return nil, errFrame
		}
		if sizes[i] > 0 {
			e.Data = append([]byte(nil), r.b[:sizes[i]]...)
		}
		r.b = r.b[sizes[i]:]
	}
	return m, r.end()
}

func appendBytes(b, x []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(x))), x...)
}

func appendString(b []byte, x string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(x))), x...)
}

// reader decodes a payload. After a failure its methods return zero values. Returned slices point
// into the payload.
type reader struct {
	b      []byte
	failed bool
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.failed = true
		r.b = nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) octet() byte {
	if len(r.b) == 0 {
		r.failed = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) bytes() []byte { return r.next(r.uvarint()) }

func (r *reader) next(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.failed = true
		r.b = nil
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// count reads a list's length, and fails if it exceeds limit.
func (r *reader) count(limit uint64) uint64 {
	n := r.uvarint()
	if n > limit {
		r.failed = true
		r.b = nil
		return 0
	}
	return n
}

func (r *reader) end() error {
	if r.failed || len(r.b) != 0 {
		return errFrame
	}
	return nil
}
