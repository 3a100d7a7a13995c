package amqp10

import "errors"

// Section is the descriptor of a part of a message.
type Section uint64

// The sections of a message, in their order. A body is one or more of data, one or more of
// sequence, or one value.
const (
	SectionHeader Section = 0x70 + iota
	SectionDeliveryAnnotations
	SectionMessageAnnotations
	SectionProperties
	SectionApplicationProperties
	SectionData
	SectionSequence
	SectionValue
	SectionFooter
)

var sectionNames = map[Symbol]Section{
	"amqp:header:list": SectionHeader, "amqp:delivery-annotations:map": SectionDeliveryAnnotations,
	"amqp:message-annotations:map": SectionMessageAnnotations, "amqp:properties:list": SectionProperties,
	"amqp:application-properties:map": SectionApplicationProperties, "amqp:data:binary": SectionData,
	"amqp:amqp-sequence:list": SectionSequence, "amqp:amqp-value:*": SectionValue, "amqp:footer:map": SectionFooter,
}

// ErrIncomplete means that the input ends too early.
var ErrIncomplete = errors.New("incomplete AMQP 1.0 message")

// Head holds the sections before a message's body. Each field is the section's value without its
// descriptor, as a slice of the input, or nil if the section is missing.
type Head struct {
	Header                []byte
	DeliveryAnnotations   []byte
	MessageAnnotations    []byte
	Properties            []byte
	ApplicationProperties []byte
	// Bare and Body are the offsets of the bare message and of the body in the input of ParseHead.
	Bare, Body int
}

// ParseHead parses the sections before the body of the message at the start of b. It returns
// ErrIncomplete if b ends within them, since a message may span several frames.
func ParseHead(b []byte, h *Head) error { return parseHead(b, h, false) }

// ParseSections parses sections that ParseHead has accepted, and that were stored without their
// body.
func ParseSections(b []byte, h *Head) error { return parseHead(b, h, true) }

func parseHead(b []byte, h *Head, alone bool) error {
	*h = Head{Bare: -1}
	fields := [...]*[]byte{&h.Header, &h.DeliveryAnnotations, &h.MessageAnnotations, &h.Properties, &h.ApplicationProperties}
	last := SectionHeader - 1
	for at := 0; ; {
		if alone && at == len(b) {
			if h.Body = at; h.Bare < 0 {
				h.Bare = at
			}
			return nil
		}
		s, start, err := sectionAt(b[at:])
		if err != nil {
			return err
		}
		if h.Bare < 0 && s >= SectionProperties {
			h.Bare = at
		}
		if s >= SectionData {
			h.Body = at
			return checkFirst(s)
		}
		if s <= last {
			return malformed("section 0x%x must not follow section 0x%x", uint64(s), uint64(last))
		}
		size, err := octets(b[at+start:])
		if err != nil {
			return err
		}
		value := b[at+start : at+start+size]
		if !alone {
			if err := checkSection(s, value); err != nil {
				return err
			}
		}
		*fields[s-SectionHeader] = value
		last, at = s, at+start+size
	}
}

func checkFirst(s Section) error {
	if s == SectionFooter {
		return malformed("a message has no body")
	}
	return nil
}

// checkSection checks that a section before the body is well formed and has the right type.
func checkSection(s Section, value []byte) error {
	if _, _, err := Next(value); err != nil {
		return err
	}
	c := value[0]
	list := c == codeList0 || c == codeList8 || c == codeList32
	if wantsList := s == SectionHeader || s == SectionProperties; list != wantsList || (!wantsList && c != codeMap8 && c != codeMap32) {
		return malformed("section 0x%x has a value of type 0x%02x", uint64(s), c)
	}
	return nil
}

// sectionAt reads the descriptor at the start of b and returns where the section's value begins.
func sectionAt(b []byte) (s Section, start int, err error) {
	if len(b) < 2 {
		return 0, 0, ErrIncomplete
	}
	if b[0] != codeDescribed {
		return 0, 0, malformed("a section begins with 0x%02x", b[0])
	}
	if len(b) > 2 && b[1] == codeSmallUlong && SectionHeader <= Section(b[2]) && Section(b[2]) <= SectionFooter {
		// fast path for the usual encoding
		return Section(b[2]), 3, nil
	}
	size, err := octets(b[1:])
	if err != nil {
		return 0, 0, err
	}
	switch descriptor, _ := Parse(b[1 : 1+size]); x := descriptor.(type) {
	case uint64:
		s = Section(x)
	case Symbol:
		s = sectionNames[x]
	}
	if s < SectionHeader || s > SectionFooter {
		return 0, 0, malformed("unknown section 0x%x", uint64(s))
	}
	return s, 1 + size, nil
}

// octets returns the encoded length of the first value in b, which must not be described. It reads
// only the constructor and the size.
func octets(b []byte) (int, error) {
	size, head, err := announced(b)
	if err != nil {
		return 0, err
	}
	if uint64(len(b)) < uint64(head)+size {
		return 0, ErrIncomplete
	}
	return head + int(size), nil
}

// announced parses the constructor and size field at the start of b. head is their length, and size
// that of the data after them.
func announced(b []byte) (size uint64, head int, err error) {
	if len(b) == 0 {
		return 0, 0, ErrIncomplete
	}
	if b[0] == codeDescribed || !known[b[0]] {
		return 0, 0, malformed("constructor 0x%02x where a primitive value is expected", b[0])
	}
	prefix, width := sizes(b[0])
	if len(b) < 1+prefix {
		return 0, 0, ErrIncomplete
	}
	if prefix > 0 {
		return unsigned(b[1 : 1+prefix]), 1 + prefix, nil
	}
	return uint64(width), 1, nil
}
