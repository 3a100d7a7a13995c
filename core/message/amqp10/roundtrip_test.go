package amqp10

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
)

// arrays are encodings that Append must reproduce byte for byte.
var arrays = map[string][]byte{
	"described ints":         array32(2, "\x00\xa3\x07my:type\x71", "\x00\x00\x00\x01\x00\x00\x00\x02"),
	"twice described nulls":  array32(3, "\x00\x53\x01\x00\x53\x02\x40", ""),
	"nulls":                  array32(64, "\x40", ""),
	"no ints":                array32(0, "\x71", ""),
	"no described lists":     array32(0, "\x00\x53\x07\xd0", ""),
	"arrays of other types":  array32(2, "\xf0", string(array32(0, "\x81", "")[1:])+string(array32(2, "\x40", "")[1:])),
	"described empty lists":  array32(1, "\x00\x53\x07\xd0", "\x00\x00\x00\x04\x00\x00\x00\x00"),
	"an array as descriptor": array32(2, "\x00"+string(array32(2, "\x40", ""))+"\x50", "\x01\x02"),
}

func array32(count int, constructor, elements string) []byte {
	b, at := Begin(nil, codeArray32)
	return Finish(append(append(b, constructor...), elements...), at, count)
}

func TestArraysAreWrittenBackUnchanged(t *testing.T) {
	for name, want := range arrays {
		value, err := Parse(want)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := Append(nil, value); !bytes.Equal(got, want) {
			t.Errorf("%s: %x was written back as %x", name, want, got)
		}
	}
}

func TestDeepNestingIsRefusedBeforeItFillsTheStack(t *testing.T) {
	const levels = 100_000
	for _, c := range []byte{codeList32, codeArray32} {
		var b []byte
		for i := levels; i > 0; i-- {
			b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(append(b, c), uint32(9*i-4)), 1)
		}
		if _, err := Parse(append(b, codeNull)); err == nil || !bytes.Contains([]byte(err.Error()), []byte("nested more than")) {
			t.Errorf("constructor 0x%x: %v", c, err)
		}
	}
}

// Elements share their descriptor. Writing it for each of them would take 30^12 bytes here.
func TestSharedDescriptorsAreWrittenOnce(t *testing.T) {
	b := []byte{codeNull}
	for range 12 {
		b = array32(30, "\x00"+string(b)+"\x50", string(make([]byte, 30)))
	}
	value, err := Parse(b)
	if err != nil {
		t.Fatal(err)
	}
	if got := Append(nil, value); !bytes.Equal(got, b) {
		t.Errorf("%d bytes were written back as %d others", len(b), len(got))
	}
}

func TestRandomEncodingsAreWrittenBack(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(1, 0))}
	parsed := 0
	const rounds = 20_000
	for range rounds {
		constructor, c := g.constructor(3)
		if checkWriteBack(t, append(constructor, g.content(c, 3)...)) {
			parsed++
		}
	}
	if parsed < rounds*9/10 {
		t.Errorf("only %d of %d generated values were legal", parsed, rounds)
	}
}

func FuzzParse(f *testing.F) {
	for _, v := range values {
		f.Add(Append(nil, v))
	}
	for _, b := range arrays {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkWriteBack(t, b) })
}

// checkWriteBack reports whether b parses, and fails the test if the value does not survive Append.
func checkWriteBack(t *testing.T, b []byte) bool {
	t.Helper()
	value, err := Parse(b)
	if err != nil {
		return false
	}
	written := Append(nil, value)
	if len(written) > 20*(len(b)+emptiesMax) {
		t.Fatalf("%x grew to %d bytes", b, len(written))
	}
	again, err := Parse(written)
	if errors.Is(err, errEmpties) { // a shorter encoding leaves a smaller allowance for zero-width elements
		return true
	}
	if err != nil || !equal(value, again) || !bytes.Equal(Append(nil, again), written) {
		t.Fatalf("%x was written back as %x: %v", b, written, err)
	}
	return true
}

// equal is reflect.DeepEqual, except that a NaN equals itself and that descriptors are compared by
// their encoding.
func equal(a, b any) bool {
	if reflect.TypeOf(a) != reflect.TypeOf(b) {
		return false
	}
	switch x := a.(type) {
	case float32:
		return math.Float32bits(x) == math.Float32bits(b.(float32))
	case float64:
		return math.Float64bits(x) == math.Float64bits(b.(float64))
	case Described:
		y := b.(Described)
		return bytes.Equal(Append(nil, x.Descriptor), Append(nil, y.Descriptor)) && equal(x.Value, y.Value)
	case Pair:
		return equal(x.Key, b.(Pair).Key) && equal(x.Value, b.(Pair).Value)
	case List, Array, Map:
		left, right := reflect.ValueOf(a), reflect.ValueOf(b)
		same := left.Len() == right.Len()
		for i := 0; same && i < left.Len(); i++ {
			same = equal(left.Index(i).Interface(), right.Index(i).Interface())
		}
		return same
	}
	return reflect.DeepEqual(a, b)
}

// generator makes encodings from the grammar, with every constructor and without using Append.
type generator struct{ *rand.Rand }

func (g generator) constructor(depth int) (encoded []byte, c byte) {
	for depth > 0 && g.IntN(4) == 0 {
		encoded = append(append(encoded, codeDescribed), g.value(depth-1)...)
	}
	for c = 0; !known[c] || (depth == 0 && c >= codeList8); {
		if c = byte(g.IntN(256)); g.IntN(40) == 0 {
			c = codeArray32
		}
	}
	return append(encoded, c), c
}

func (g generator) value(depth int) []byte {
	encoded, c := g.constructor(depth)
	return append(encoded, g.content(c, depth)...)
}

func (g generator) content(c byte, depth int) []byte {
	prefix, size := sizes(c)
	number := func(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n))[4-prefix:] }
	var b []byte
	switch count := g.IntN(3); {
	case prefix == 0:
		for range size {
			b = append(b, byte(g.IntN(256)))
		}
		return b
	case c < codeList8:
		b = []byte("ab")[:count]
	case c == codeArray8 || c == codeArray32:
		constructor, element := g.constructor(depth - 1)
		b = append(number(count), constructor...)
		for range count {
			b = append(b, g.content(element, depth-1)...)
		}
	default:
		b = number(2 * count)
		for range 2 * count {
			b = append(b, g.value(depth-1)...)
		}
	}
	return append(number(len(b)), b...)
}
