package amqp10

import (
	"encoding/binary"
	"errors"
)

// Body checks the body of a message, and the footer behind it, in pieces of any size. The zero
// value is ready.
type Body struct {
	pending []byte // the beginning of a section, while its size is not known; some octets
	skip    uint64 // octets left of the section at hand
	kind    Section
	ended   bool // a footer was there
}

// pendingMax is more than the descriptors, the constructor and the size of any section take that a
// client has a use for.
const pendingMax = 512

// Take looks at the next piece.
func (x *Body) Take(piece []byte) error {
	for len(piece) > 0 {
		if x.skip > 0 {
			n := min(x.skip, uint64(len(piece)))
			x.skip -= n
			piece = piece[n:]
			continue
		}
		rest, err := x.next(piece)
		if err != nil {
			return err
		}
		piece = rest
	}
	return nil
}

// next reads the beginning of a section from what is pending and piece. What ends within it is
// pending then.
func (x *Body) next(piece []byte) (rest []byte, err error) {
	b, held := piece, len(x.pending)
	if held > 0 {
		b = append(x.pending, piece[:min(len(piece), pendingMax-held)]...)
	}
	size, err := x.begin(b)
	switch {
	case err == nil:
		x.pending = x.pending[:0]
		return piece[size-held:], nil
	case !errors.Is(err, ErrIncomplete):
		return nil, err
	case len(b) >= pendingMax:
		return nil, malformed("a section's header exceeds %d bytes", pendingMax)
	}
	x.pending = append(x.pending[:0], b...)
	return nil, nil
}

// begin reads the beginning of a section, and answers how many octets that was. What is pending of
// one is too short to be read, so that its end is always in the piece at hand.
func (x *Body) begin(b []byte) (int, error) {
	s, start, err := sectionAt(b)
	if err != nil {
		return 0, err
	}
	size, head, err := valueAnnounced(b[start:])
	if err != nil {
		return 0, err
	}
	if err := x.follows(s); err != nil {
		return 0, err
	}
	if c := b[start]; s == SectionData && c != codeBinary8 && c != codeBinary32 {
		return 0, malformed("a data section has a value of type 0x%02x", c)
	}
	x.skip = size
	return start + head, nil
}

// valueAnnounced is announced for a value that may be described, as that of a value section.
func valueAnnounced(b []byte) (size uint64, head int, err error) {
	at := 0
	for at < len(b) && b[at] == codeDescribed {
		n, err := octets(b[at+1:])
		if err != nil {
			return 0, 0, err
		}
		at += 1 + n
	}
	size, head, err = announced(b[at:])
	return size, at + head, err
}

// follows says whether section s may come next.
func (x *Body) follows(s Section) error {
	switch {
	case s < SectionData:
		return malformed("section 0x%x follows the start of the body", uint64(s))
	case x.ended, s != SectionFooter && x.kind != 0 && (s != x.kind || s == SectionValue):
		return malformed("section 0x%x must not follow section 0x%x", uint64(s), uint64(x.kind))
	case s == SectionFooter && x.kind == 0:
		return checkFirst(s)
	case s == SectionFooter:
		x.ended = true
		return nil
	}
	x.kind = s
	return nil
}

// Whole says whether a message may end here.
func (x *Body) Whole() error {
	if x.skip > 0 || len(x.pending) > 0 || x.kind == 0 {
		return ErrIncomplete
	}
	return nil
}

// Data joins the data of a body that has no other sections but a footer; false for any other.
func Data(body []byte) (data []byte, ok bool) {
	for len(body) > 0 {
		s, start, err := sectionAt(body)
		if err != nil {
			return nil, false
		}
		size, err := octets(body[start:])
		if err != nil || s != SectionData && s != SectionFooter {
			return nil, false
		}
		if s == SectionData {
			inner, _, _ := content(body[start], body[start+1:])
			data = append(data, inner...)
		}
		body = body[start+size:]
	}
	return data, true
}

// AppendDataHead begins a section of so many octets of data, which the caller appends.
func AppendDataHead(dst []byte, size uint64) []byte {
	dst = append(dst, codeDescribed, codeSmallUlong, byte(SectionData))
	if size < 256 {
		return append(dst, codeBinary8, byte(size))
	}
	return binary.BigEndian.AppendUint32(append(dst, codeBinary32), uint32(size))
}

// LoneData says whether a body that begins with b is one section of data that ends after size
// octets of it, and how many octets stand before the data. A footer, or another section behind it,
// shows by the size of the whole.
func LoneData(b []byte) (head int, size uint64, ok bool) {
	s, start, err := sectionAt(b)
	if err != nil || s != SectionData || len(b) == start || b[start] != codeBinary8 && b[start] != codeBinary32 {
		return 0, 0, false
	}
	size, n, err := announced(b[start:])
	return start + n, size, err == nil
}
