package amqp10

import (
	"encoding/binary"
	"errors"
	"slices"
)

// Body validates a message's body and footer, which may arrive in pieces of any size. The zero
// value is ready to use.
type Body struct {
	pending []byte // the first bytes of a section, buffered until its size is known
	skip    uint64 // octets left of the current section
	kind    Section
	ended   bool // a footer has been seen
}

// pendingMax limits a section's descriptors, constructor and size field together. No real client
// needs more.
const pendingMax = 512

// Take validates the next piece of the body.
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

// next parses a section's header from the buffered bytes and piece. If the header is still
// incomplete, it is buffered.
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

// begin parses a section's header and returns its length. The header always ends in the current
// piece, because only incomplete headers are buffered.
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

// valueAnnounced returns the lengths of a value's data and of its header. The header includes any
// descriptors, which the value of an amqp-value section may have.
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

// follows returns an error unless section s may come next.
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

// Whole returns ErrIncomplete unless the message may end here.
func (x *Body) Whole() error {
	if x.skip > 0 || len(x.pending) > 0 || x.kind == 0 {
		return ErrIncomplete
	}
	return nil
}

// Data concatenates a body's data sections. It returns false if the body has any other section
// except a footer.
func Data(body []byte) (data []byte, ok bool) {
	for len(body) > 0 {
		s, start, err := sectionAt(body)
		if err != nil {
			return nil, false
		}
		size, err := octets(body[start:])
		if err != nil || (s != SectionData && s != SectionFooter) {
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

// AppendDataHead appends the header of a data section. The caller appends its size bytes.
func AppendDataHead(dst []byte, size uint64) []byte {
	dst = append(dst, codeDescribed, codeSmallUlong, byte(SectionData))
	if size < 256 {
		return append(dst, codeBinary8, byte(size))
	}
	return binary.BigEndian.AppendUint32(append(dst, codeBinary32), uint32(size))
}

// LoneData reports whether b starts with a data section, and returns the lengths of its header and
// its data. The caller compares their sum with the body's size to detect a footer or further
// sections.
func LoneData(b []byte) (head int, size uint64, ok bool) {
	s, start, err := sectionAt(b)
	if err != nil || s != SectionData || len(b) == start || (b[start] != codeBinary8 && b[start] != codeBinary32) {
		return 0, 0, false
	}
	size, n, err := announced(b[start:])
	return start + n, size, err == nil
}

// Save returns the state of the check. Another release may read it.
func (x *Body) Save() []byte {
	state := append(binary.BigEndian.AppendUint64(nil, x.skip), byte(x.kind), 0)
	if x.ended {
		state[len(state)-1] = 1
	}
	return append(state, x.pending...)
}

// Restore reverses Save.
func (x *Body) Restore(state []byte) error {
	const fixed = 10
	if len(state) < fixed {
		return malformed("the state of its check is incomplete")
	}
	*x = Body{skip: binary.BigEndian.Uint64(state), kind: Section(state[8]), ended: state[9] != 0, pending: slices.Clone(state[fixed:])}
	return nil
}
