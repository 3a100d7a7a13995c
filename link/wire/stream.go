package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// magic begins every response with log entries; its digit is the format's version.
const magic = "understudy link 1\n"

// FrameBytesMax bounds a frame's payload: an entry of the log is no longer than 16 MiB.
const FrameBytesMax = 16<<20 + 256

// The kinds of frame.
const (
	frameHead  = 'h'
	frameEntry = 'e'
	frameEnd   = 'z'
)

// ErrDamaged means that an answer is truncated, altered, reordered, oversized or of another
// version.
var ErrDamaged = errors.New("the primary's answer is corrupt")

// Status is the outcome of a read.
type Status uint8

// The outcomes of a request for log entries.
const (
	Entries  Status = 1 // success, with the entries after the position if there are any
	Purged   Status = 2 // the node has deleted the next entries; Head.First is its oldest
	Mismatch Status = 3 // the node has another history at the position; see Head.Term and Head.Hash
	Ahead    Status = 4 // the position is beyond the node's applied index
)

func (s Status) String() string {
	return [...]string{"", "entries", "purged", "mismatch", "ahead"}[min(int(s), 4)]
}

// Head is the header of an answer, with the identity and progress of the answering node.
type Head struct {
	Status     Status
	Cluster    string
	Generation entry.Generation
	Node       uint64
	Applied    uint64 // the newest entry of the group that this node has applied, and its stamp (Unix ms)
	Stamp      int64
	First      uint64 // the oldest entry that the node can serve
	Term, Hash uint64 // for Mismatch, the node's own values at the reader's position
}

// Item is one entry of a log. Raft's own entries (empty, membership) have no data: they only move
// the position.
type Item struct {
	entry.Position
	Fingerprint uint64 // the fingerprint of the primary's state after the entry, or 0 if unknown
	Data        []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Writer encodes the primary's response to a request for log entries.
type Writer struct {
	w    io.Writer
	sum  uint32
	head [64]byte
	err  error
}

// NewWriter writes the header of a response with log entries, and returns a Writer for the rest.
func NewWriter(w io.Writer, h Head) *Writer {
	x := &Writer{w: w}
	x.write([]byte(magic))
	b := []byte{byte(h.Status)}
	b = appendString(b, h.Cluster)
	b = binary.AppendUvarint(b, h.Generation.Number)
	b = appendString(b, h.Generation.Cluster)
	for _, v := range [...]uint64{h.Node, h.Applied, uint64(h.Stamp), h.First, h.Term, h.Hash} {
		b = binary.AppendUvarint(b, v)
	}
	x.frame(frameHead, b, nil)
	return x
}

// Item writes one log entry. The data is not kept.
func (x *Writer) Item(i Item) error {
	b := binary.AppendUvarint(x.head[:0], i.Index)
	b = binary.AppendUvarint(b, i.Term)
	b = binary.LittleEndian.AppendUint64(b, i.Hash)
	b = binary.LittleEndian.AppendUint64(b, i.Fingerprint)
	return x.frame(frameEntry, b, i.Data)
}

// End writes the end frame, which completes the answer.
func (x *Writer) End() error { return x.frame(frameEnd, nil, nil) }

// frame writes kind, length, payload (two parts) and the checksum of all frames so far.
func (x *Writer) frame(kind byte, a, b []byte) error {
	var head [5]byte
	head[0] = kind
	binary.LittleEndian.PutUint32(head[1:], uint32(len(a)+len(b)))
	x.write(head[:])
	x.write(a)
	x.write(b)
	x.seal()
	return x.err
}

// seal writes the running checksum. Its bytes are left out of later checksums, because a CRC that
// covers its own value no longer depends on the earlier data.
func (x *Writer) seal() {
	if x.err != nil {
		return
	}
	var sum [4]byte
	binary.LittleEndian.PutUint32(sum[:], x.sum)
	_, x.err = x.w.Write(sum[:])
}

func (x *Writer) write(b []byte) {
	if x.err != nil || len(b) == 0 {
		return
	}
	x.sum = crc32.Update(x.sum, castagnoli, b)
	_, x.err = x.w.Write(b)
}

// Reader decodes the primary's response to a request for log entries.
type Reader struct {
	r   io.Reader
	sum uint32
	Head
	ended bool
}

// NewReader reads an answer's header. It returns an error that wraps ErrDamaged, or the error of r.
func NewReader(r io.Reader) (*Reader, error) {
	x := &Reader{r: r}
	var m [len(magic)]byte
	if err := x.fill(m[:]); err != nil {
		return nil, err
	}
	if string(m[:]) != magic {
		return nil, fmt.Errorf("%w: it does not begin as this version's protocol does", ErrDamaged)
	}
	kind, payload, err := x.frame()
	if err != nil {
		return nil, err
	}
	p := parser{b: payload}
	if kind != frameHead || !x.readHead(&p) {
		return nil, fmt.Errorf("%w: the header is missing", ErrDamaged)
	}
	return x, nil
}

func (x *Reader) readHead(p *parser) bool {
	x.Status = Status(p.octet())
	x.Cluster = p.text()
	x.Generation.Number = p.uvarint()
	x.Generation.Cluster = p.text()
	var stamp uint64
	for _, v := range [...]*uint64{&x.Node, &x.Applied, &stamp, &x.First, &x.Term, &x.Hash} {
		*v = p.uvarint()
	}
	x.Stamp = int64(stamp)
	return p.whole() && x.Status >= Entries && x.Status <= Ahead
}

// Next returns the next item, or io.EOF after the end frame. The caller may keep the item's data.
// Corruption yields an error that wraps ErrDamaged.
func (x *Reader) Next() (Item, error) {
	if x.ended {
		return Item{}, io.EOF
	}
	kind, payload, err := x.frame()
	if err != nil {
		return Item{}, err
	}
	p := parser{b: payload}
	switch kind {
	case frameEntry:
		i := Item{Position: entry.Position{Index: p.uvarint(), Term: p.uvarint(), Hash: p.fixed()}, Fingerprint: p.fixed()}
		i.Data = p.b
		if p.failed {
			return Item{}, fmt.Errorf("%w: the header of an entry is malformed", ErrDamaged)
		}
		return i, nil
	case frameEnd:
		if len(payload) == 0 {
			x.ended = true
			return Item{}, io.EOF
		}
	}
	return Item{}, fmt.Errorf("%w: a frame of kind %d", ErrDamaged, kind)
}

// frame reads one frame and checks it.
func (x *Reader) frame() (kind byte, payload []byte, err error) {
	var head [5]byte
	if err := x.fill(head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.LittleEndian.Uint32(head[1:])
	if n > FrameBytesMax {
		return 0, nil, fmt.Errorf("%w: a frame of %d bytes", ErrDamaged, n)
	}
	if payload, err = x.payload(int(n)); err != nil {
		return 0, nil, err
	}
	want := x.sum
	var sum [4]byte
	if err := x.fill(sum[:]); err != nil {
		return 0, nil, err
	}
	x.sum = want
	if binary.LittleEndian.Uint32(sum[:]) != want {
		return 0, nil, fmt.Errorf("%w: a checksum is wrong", ErrDamaged)
	}
	return head[0], payload, nil
}

// growBytes limits the memory that is allocated up front for a frame whose length is not verified
// yet.
const growBytes = 256 << 10

// payload reads n bytes, and grows its buffer as they arrive.
func (x *Reader) payload(n int) ([]byte, error) {
	b := make([]byte, 0, min(n, growBytes))
	for len(b) < n {
		from := len(b)
		chunk := min(n-from, max(growBytes, from))
		b = slices.Grow(b, chunk)[:from+chunk]
		if err := x.fill(b[from:]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (x *Reader) fill(b []byte) error {
	_, err := io.ReadFull(x.r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends too early", ErrDamaged)
	}
	if err != nil {
		return fmt.Errorf("reading the primary's answer: %w", err)
	}
	x.sum = crc32.Update(x.sum, castagnoli, b)
	return nil
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// parser decodes a payload. After a failure its methods return zero values.
type parser struct {
	b      []byte
	failed bool
}

func (p *parser) fail() {
	p.failed = true
	p.b = nil
}

func (p *parser) octet() byte {
	if len(p.b) == 0 {
		p.fail()
		return 0
	}
	v := p.b[0]
	p.b = p.b[1:]
	return v
}

func (p *parser) uvarint() uint64 {
	v, n := binary.Uvarint(p.b)
	if n <= 0 {
		p.fail()
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *parser) fixed() uint64 {
	if len(p.b) < 8 {
		p.fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(p.b)
	p.b = p.b[8:]
	return v
}

func (p *parser) text() string {
	n := p.uvarint()
	if n > uint64(len(p.b)) {
		p.fail()
		return ""
	}
	s := string(p.b[:n])
	p.b = p.b[n:]
	return s
}

func (p *parser) whole() bool { return !p.failed && len(p.b) == 0 }
