package amqp10

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
)

var values = []any{
	nil, true, false, uint8(200), int8(-3), uint16(40000), int16(-4), uint32(0), uint32(255),
	uint32(256), uint64(0), uint64(255), uint64(1 << 40),
	int32(-5), int64(-6), float32(1.5), math.Pi, "", "text", strings.Repeat("x", 255),
	strings.Repeat("y", 256), Symbol("amqp:accepted:list"), Binary{0, 1, 2},
	Timestamp(1735689600000), Char('ü'), UUID{1, 15: 16}, Decimal{1, 2, 3, 4}, Decimal{7: 1},
	Decimal{15: 1}, List{}, List{uint32(1), "two", nil},
	Map{}, Map{{Symbol("a"), int64(1)}, {"b", List{true}}}, Array{Symbol("a"), Symbol("b")}, Array{int32(1), int32(-1)}, Array{true, false},
	Array{List{uint8(1)}, List{}}, Array{Map{{"k", "v"}}}, Array{Array{uint16(1)}}, Described{uint64(0x24), List{}},
	Described{Symbol("x:y"), "z"}, Described{uint64(0x77), Described{uint64(0x31), List{}}},
}

func TestValuesRoundTrip(t *testing.T) {
	for _, want := range values {
		b := Append(nil, want)
		got, err := Parse(b)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%#v came back as %#v, %v", want, got, err)
		}
		for n := range len(b) {
			if _, err := Parse(b[:n]); !errors.Is(err, ErrMalformed) {
				t.Errorf("%d of the %d octets of %#v are taken: %v", n, len(b), want, err)
			}
		}
	}
}

func TestEveryEncodingOfATypeIsRead(t *testing.T) {
	for encoded, want := range map[string]any{
		"\x43": uint32(0), "\x52\x07": uint32(7), "\x70\x00\x00\x00\x07": uint32(7),
		"\x44": uint64(0), "\x53\x07": uint64(7), "\x80\x00\x00\x00\x00\x00\x00\x00\x07": uint64(7),
		"\x54\xff": int32(-1), "\x71\xff\xff\xff\xff": int32(-1), "\x55\xff": int64(-1), "\x81\xff\xff\xff\xff\xff\xff\xff\xff": int64(-1),
		"\x41": true, "\x56\x01": true, "\x42": false, "\x56\x00": false,
		"\x45": List{}, "\xc0\x01\x00": List{}, "\xd0\x00\x00\x00\x04\x00\x00\x00\x00": List{},
		"\xa1\x01a": "a", "\xb1\x00\x00\x00\x01a": "a", "\xa3\x01a": Symbol("a"), "\xb3\x00\x00\x00\x01a": Symbol("a"),
		"\xc1\x03\x02\x43\x44": Map{{uint32(0), uint64(0)}}, "\xe0\x04\x02\x52\x01\x02": Array{uint32(1), uint32(2)},
		"\xe0\x02\x03\x41":                     Array{true, true, true},
		"\xe0\x07\x02\x00\x53\x01\x50\x08\x09": Array{Described{uint64(1), uint8(8)}, Described{uint64(1), uint8(9)}},
	} {
		if got, err := Parse([]byte(encoded)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%x is %#v, %v, want %#v", encoded, got, err, want)
		}
	}
}

func TestMalformedValuesAreRefused(t *testing.T) {
	for name, encoded := range map[string]string{
		"nothing": "", "an unknown constructor": "\x3f", "a size beyond the end": "\xb0\xff\xff\xff\xff",
		"a map with an odd count": "\xc1\x02\x01\x43", "more elements than octets": "\xc0\x02\x05\x43",
		"octets behind the elements": "\xc0\x03\x01\x43\x43", "a value behind the value": "\x43\x43",
		"two thousand million nulls in an array": "\xf0\x00\x00\x00\x05\x7f\xff\xff\xff\x40",
		"arrays of nulls in a list":              "\xd0\x00\x00\x00\x10\x00\x00\x00\x03\xe0\x02\x3c\x40\xe0\x02\x3c\x40\xe0\x02\x3c\x40",
		"a text that is not UTF-8":               "\xa1\x01\xff", "lists 40 deep": strings.Repeat("\x00", 40) + "\x43",
	} {
		if value, err := Parse([]byte(encoded)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %#v, %v", name, value, err)
		}
	}
}

func section(s Section, value any) []byte { return AppendSection(nil, s, value) }

func join(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

func TestParseHeadFindsTheSectionsBeforeTheBody(t *testing.T) {
	header := section(SectionHeader, List{true})
	properties := section(SectionProperties, List{"id"})
	annotations := section(SectionMessageAnnotations, Map{{Symbol("x-a"), "b"}})
	body := section(SectionData, Binary("body"))
	whole := join(header, annotations, properties, body)
	var h Head
	if err := ParseHead(whole, &h); err != nil {
		t.Fatal(err)
	}
	if h.Bare != len(header)+len(annotations) || h.Body != h.Bare+len(properties) {
		t.Errorf("bare message at %d, body at %d", h.Bare, h.Body)
	}
	if !bytes.Equal(h.Header, header[3:]) || !bytes.Equal(h.Properties, properties[3:]) || h.ApplicationProperties != nil {
		t.Errorf("the head is %+v", h)
	}
	for n := range len(whole) - len(body) + 2 {
		if err := ParseHead(whole[:n], &h); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%d octets of a head: %v", n, err)
		}
	}
}

func TestMessagesOutOfOrderAreRefused(t *testing.T) {
	header := section(SectionHeader, List{})
	data := section(SectionData, Binary("x"))
	value := section(SectionValue, "v")
	sequence := section(SectionSequence, List{})
	footer := section(SectionFooter, Map{})
	for name, c := range map[string]struct {
		message []byte
		good    bool
	}{
		"data":                          {join(header, data, data, footer), true},
		"a described value":             {section(SectionValue, Described{uint64(1), "v"}), true},
		"sequences":                     {join(sequence, sequence), true},
		"no body":                       {join(header, footer), false},
		"a header behind a header":      {join(header, header, data), false},
		"a header of another type":      {join(section(SectionHeader, Map{}), data), false},
		"two values":                    {join(value, value), false},
		"data behind a value":           {join(value, data), false},
		"data behind a footer":          {join(data, footer, data), false},
		"a header behind the body":      {join(data, header), false},
		"data that is a text":           {section(SectionData, "x"), false},
		"a section that does not exist": {section(0x79, "x"), false},
		"no section":                    {[]byte("hello"), false},
	} {
		for size := 1; size <= len(c.message); size++ {
			if err := whole(c.message, size); (err == nil) != c.good {
				t.Errorf("%s, in pieces of %d: %v", name, size, err)
			}
		}
	}
}

// whole validates a message, and feeds its body to the validator in pieces of the given size.
func whole(message []byte, size int) error {
	var h Head
	if err := ParseHead(message, &h); err != nil {
		return err
	}
	var body Body
	for rest := message[h.Body:]; len(rest) > 0; rest = rest[min(size, len(rest)):] {
		if err := body.Take(rest[:min(size, len(rest))]); err != nil {
			return err
		}
	}
	return body.Whole()
}

func TestABodyThatEndsWithinASectionIsNotWhole(t *testing.T) {
	data := section(SectionData, Binary("body"))
	for n := range len(data) {
		var body Body
		if err := body.Take(data[:n]); err != nil {
			t.Fatal(err)
		}
		if !errors.Is(body.Whole(), ErrIncomplete) {
			t.Errorf("%d of %d octets are a whole body", n, len(data))
		}
	}
}

func TestNothingIsAllocatedToCheckAMessage(t *testing.T) {
	message := join(section(SectionHeader, List{true}), section(SectionData, Binary(strings.Repeat("x", 300))))
	if n := testing.AllocsPerRun(100, func() { _ = whole(message, len(message)) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzMessage(f *testing.F) {
	f.Add(join(section(SectionHeader, List{true}), section(SectionData, Binary("x")), section(SectionFooter, Map{})), 3)
	f.Fuzz(func(t *testing.T, b []byte, size int) {
		if at, once := whole(b, 1+size&0xff), whole(b, len(b)+1); (at == nil) != (once == nil) {
			t.Errorf("in pieces: %v, at once: %v", at, once)
		}
		var h Head
		if ParseHead(b, &h) == nil {
			for _, s := range [][]byte{h.Header, h.MessageAnnotations, h.Properties, h.ApplicationProperties, b[h.Body:]} {
				checkWriteBack(t, s)
			}
		}
	})
}
