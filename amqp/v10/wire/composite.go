package wire

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Code is the descriptor of a composite type.
type Code uint64

// Composite is a described list: a performative or a part of one.
type Composite interface {
	Code() Code
	fields(*fields)
}

// Split returns the descriptor and the list of the composite value at the start of b, and the bytes
// after it. The slices point into b. The list's contents are not validated until its fields are
// read.
func Split(b []byte) (code Code, list, rest []byte, err error) {
	if len(b) > 3 && b[0] == 0 && b[1] == smallUlong { // the usual encoding of a descriptor
		code, b = Code(b[2]), b[3:]
	} else if code, b, err = descriptor(b); err != nil {
		return 0, nil, nil, err
	}
	if n := listBytes(b); n > 0 && n <= len(b) {
		return code, b[:n], b[n:], nil
	}
	if _, _, err = amqp10.Next(b); err == nil {
		err = fmt.Errorf("%w: %v must be a list", amqp10.ErrMalformed, code)
	}
	return code, nil, nil, err
}

// listBytes returns the encoded size of the list at the start of b, or 0 if b does not start with a
// list.
func listBytes(b []byte) int {
	switch {
	case len(b) > 0 && b[0] == emptyList:
		return 1
	case len(b) > 2 && b[0] == smallList && b[1] >= 1:
		return 2 + int(b[1])
	case len(b) > 8 && b[0] == bigList && binary.BigEndian.Uint32(b[1:]) >= 4:
		return 5 + int(binary.BigEndian.Uint32(b[1:]))
	}
	return 0
}

func descriptor(b []byte) (Code, []byte, error) {
	if len(b) == 0 || b[0] != 0 {
		return 0, nil, fmt.Errorf("%w: expected the descriptor of a composite value", amqp10.ErrMalformed)
	}
	first, rest, err := amqp10.Next(b[1:])
	if err != nil {
		return 0, nil, err
	}
	switch x, _ := amqp10.Parse(first); x := x.(type) {
	case uint64:
		return Code(x), rest, nil
	case amqp10.Symbol:
		if code, ok := codes[string(x)]; ok {
			return code, rest, nil
		}
	}
	return 0, nil, fmt.Errorf("%w: an unknown descriptor", amqp10.ErrMalformed)
}

// Is reports whether b encodes a composite value with the given descriptor. It is false for null.
func Is(b []byte, code Code) bool {
	got, _, err := descriptor(b)
	return err == nil && got == code
}

// Decode decodes a composite value, including its descriptor, into x. It sets all fields of x.
func Decode(b []byte, x Composite) error {
	code, list, _, err := Split(b)
	if err == nil && code != x.Code() {
		err = fmt.Errorf("%w: got %v, expected %v", amqp10.ErrMalformed, code, x.Code())
	}
	if err != nil {
		return err
	}
	return DecodeList(list, x)
}

// DecodeList decodes the field list of a composite value, without its descriptor, as Split returns
// it.
func DecodeList(list []byte, x Composite) error {
	if t, ok := x.(*Transfer); ok && t.read(list) {
		return nil
	}
	return readFields(list, x)
}

// items returns the items of a list, and how many there are.
func items(list []byte) (b []byte, n int) {
	switch list[0] {
	case smallList:
		return list[3:], int(list[2])
	case bigList:
		return list[9:], int(binary.BigEndian.Uint32(list[5:]))
	}
	return nil, 0
}

func readFields(list []byte, x Composite) error {
	f := fields{code: x.Code()}
	f.b, f.left = items(list)
	f.visit(x)
	for f.left > 0 && f.err == nil { // skips unknown trailing fields
		f.next("", false)
	}
	if f.err == nil && len(f.b) > 0 {
		f.err = fmt.Errorf("%w: %v has %d bytes after its last field", amqp10.ErrMalformed, f.code, len(f.b))
	}
	return f.err
}

// Append encodes a composite value.
func Append(dst []byte, x Composite) []byte {
	if t, ok := x.(*Transfer); ok && t.plain() {
		return t.append(dst)
	}
	return appendFields(dst, x)
}

func appendFields(dst []byte, x Composite) []byte {
	dst = append(amqp10.AppendUlong(append(dst, 0), uint64(x.Code())), smallList, 0, 0)
	at := len(dst)
	f := fields{code: x.Code(), encoding: true, b: dst}
	f.visit(x)
	dst = f.b
	if f.left == 0 {
		return append(dst[:at-3], emptyList)
	}
	if size := len(dst) - at + 1; size < 256 {
		dst[at-2], dst[at-1] = byte(size), byte(f.left)
		return dst
	}
	dst = append(dst, 0, 0, 0, 0, 0, 0)
	copy(dst[at+6:], dst[at:])
	dst[at-3] = bigList
	binary.BigEndian.PutUint32(dst[at-2:], uint32(len(dst)-at-2))
	binary.BigEndian.PutUint32(dst[at+2:], uint32(f.left))
	return dst
}

// Uint is a uint that may be missing.
type Uint struct {
	Value uint32
	Set   bool
}

// Some returns a Uint that is set to value.
func Some(value uint32) Uint { return Uint{value, true} }

// Or returns the value, or other if it is not set.
func (x Uint) Or(other uint32) uint32 {
	if x.Set {
		return x.Value
	}
	return other
}

// fields goes over the fields of a composite value, in order: to write them, or to read them.
type fields struct {
	code     Code
	encoding bool
	b        []byte // written so far, or still to be read
	left     int    // number of fields written so far, or still to be read
	err      error
}

// visit encodes or decodes the fields of x. The per-message types are called directly, because a
// call through the interface would move f to the heap.
func (f *fields) visit(x Composite) {
	switch x := x.(type) {
	case *Transfer:
		x.fields(f)
	case *Disposition:
		x.fields(f)
	case *Flow:
		x.fields(f)
	default:
		other := *f
		x.fields(&other)
		*f = other
	}
}

// next reads the next field, and returns nil if it is absent or null.
func (f *fields) next(name string, required bool) []byte {
	if f.err != nil {
		return nil
	}
	if f.left > 0 {
		value, rest, err := amqp10.Next(f.b)
		if err != nil {
			f.err = err
			return nil
		}
		f.left--
		f.b = rest
		if value[0] != null {
			return value
		}
	}
	if required {
		f.err = fmt.Errorf("%w: %v lacks %s", amqp10.ErrMalformed, f.code, name)
	}
	return nil
}

func (f *fields) wrong(name string) {
	f.err = fmt.Errorf("%w: %s of %v has the wrong type", amqp10.ErrMalformed, name, f.code)
}

// integer reads an unsigned integer whose format code is one of codes. If the field is absent, it
// returns the default value in the argument other.
func (f *fields) integer(name string, codes string, required bool, other uint64) (value uint64, there bool) {
	b := f.next(name, required)
	if b == nil {
		return other, false
	}
	if strings.IndexByte(codes, b[0]) < 0 {
		f.wrong(name)
		return other, false
	}
	for _, x := range b[1:] {
		value = value<<8 | uint64(x)
	}
	return value, true
}

func (f *fields) write(b []byte) {
	f.b = b
	f.left++
}

func (f *fields) uint(name string, x *uint32) { f.uintOr(name, x, true, 0) }

func (f *fields) uintOr(name string, x *uint32, required bool, other uint32) {
	if f.encoding {
		f.write(amqp10.AppendUint(f.b, *x))
		return
	}
	value, _ := f.integer(name, uintCodes, required, uint64(other))
	*x = uint32(value)
}

func (f *fields) option(name string, x *Uint) {
	switch {
	case !f.encoding:
		value, there := f.integer(name, uintCodes, false, 0)
		*x = Uint{uint32(value), there}
	case x.Set:
		f.write(amqp10.AppendUint(f.b, x.Value))
	default:
		f.write(append(f.b, null))
	}
}

// optionalUshort encodes or decodes an optional ushort. Only remote-channel is one.
func (f *fields) optionalUshort(name string, x *Uint) {
	switch {
	case !f.encoding:
		value, there := f.integer(name, ushortCodes, false, 0)
		*x = Uint{uint32(value), there}
	case x.Set:
		f.write(binary.BigEndian.AppendUint16(append(f.b, ushortCodes[0]), uint16(x.Value)))
	default:
		f.write(append(f.b, null))
	}
}

func (f *fields) ushort(name string, x *uint16, other uint16) {
	if f.encoding {
		f.write(binary.BigEndian.AppendUint16(append(f.b, ushortCodes[0]), *x))
		return
	}
	value, _ := f.integer(name, ushortCodes, false, uint64(other))
	*x = uint16(value)
}

func (f *fields) ubyte(name string, x *uint8, required bool, other uint8) {
	if f.encoding {
		f.write(append(f.b, ubyteCodes[0], *x))
		return
	}
	value, _ := f.integer(name, ubyteCodes, required, uint64(other))
	*x = uint8(value)
}

func (f *fields) ulong(name string, x *uint64) {
	if f.encoding {
		f.write(amqp10.AppendUlong(f.b, *x))
		return
	}
	*x, _ = f.integer(name, ulongCodes, false, 0)
}

func (f *fields) bool(name string, x *bool, required bool) {
	if f.encoding {
		f.write(amqp10.AppendBool(f.b, *x))
		return
	}
	*x = false
	if b := f.next(name, required); b != nil {
		switch b[0] {
		case yes, no:
			*x = b[0] == yes
		case boolean:
			*x = b[1] != 0
		default:
			f.wrong(name)
		}
	}
}

// octets reads the content of a string, symbol or binary field.
func (f *fields) octets(name, codes string, required bool) []byte {
	b := f.next(name, required)
	switch {
	case b == nil:
		return nil
	case b[0] == codes[0]:
		return b[2:]
	case b[0] == codes[1]:
		return b[5:]
	}
	f.wrong(name)
	return nil
}

// text encodes or decodes a string field. An empty optional string is written as null.
func (f *fields) text(name string, x *string, required bool) {
	switch {
	case !f.encoding:
		if *x = string(f.octets(name, stringCodes, required)); !utf8.ValidString(*x) {
			f.err = fmt.Errorf("%w: %s of %v is not UTF-8", amqp10.ErrMalformed, name, f.code)
		}
	case *x == "" && !required:
		f.write(append(f.b, null))
	default:
		f.write(amqp10.Append(f.b, *x))
	}
}

func (f *fields) symbol(name string, x *amqp10.Symbol, required bool) {
	switch {
	case !f.encoding:
		*x = amqp10.Symbol(f.octets(name, symbolCodes, required))
	case *x == "" && !required:
		f.write(append(f.b, null))
	default:
		f.write(amqp10.Append(f.b, *x))
	}
}

// binary encodes or decodes a binary field. A decoded value points into the input. nil stands for
// null, unlike an empty slice.
func (f *fields) binary(name string, x *[]byte, required bool) {
	switch {
	case !f.encoding:
		*x = f.octets(name, binaryCodes, required)
	case *x == nil:
		f.write(append(f.b, null))
	case len(*x) < 256:
		f.write(append(append(f.b, binaryCodes[0], byte(len(*x))), *x...))
	default:
		f.write(append(binary.BigEndian.AppendUint32(append(f.b, binaryCodes[1]), uint32(len(*x))), *x...))
	}
}

// value passes a field of any type through in encoded form. A decoded value points into the input,
// and nil stands for null.
func (f *fields) value(name string, x *[]byte) {
	switch {
	case !f.encoding:
		*x = f.next(name, false)
	case *x == nil:
		f.write(append(f.b, null))
	default:
		f.write(append(f.b, *x...))
	}
}

// table encodes or decodes a map field.
func (f *fields) table(name string, x *amqp10.Map) {
	switch {
	case f.encoding && *x == nil:
		f.write(append(f.b, null))
	case f.encoding:
		f.write(amqp10.Append(f.b, *x))
	default:
		value := f.parsed(name)
		m, ok := value.(amqp10.Map)
		if *x = m; !ok && value != nil {
			f.wrong(name)
		}
	}
}

func (f *fields) parsed(name string) any {
	b := f.next(name, false)
	if b == nil {
		return nil
	}
	value, err := amqp10.Parse(b)
	if err != nil {
		f.err = fmt.Errorf("%s of %v: %w", name, f.code, err)
		return nil
	}
	return value
}

// symbols encodes or decodes a field of several symbols. It accepts an array, a single symbol, or a
// list, which some clients send.
func (f *fields) symbols(name string, x *[]amqp10.Symbol) {
	if f.encoding {
		f.writeSymbols(*x)
		return
	}
	*x = nil
	var all []any
	switch value := f.parsed(name).(type) {
	case nil:
	case amqp10.Array:
		all = value
	case amqp10.List:
		all = value
	default:
		all = []any{value}
	}
	for _, v := range all {
		s, ok := v.(amqp10.Symbol)
		if !ok {
			f.wrong(name)
			return
		}
		*x = append(*x, s)
	}
}

func (f *fields) writeSymbols(list []amqp10.Symbol) {
	if len(list) == 0 {
		f.write(append(f.b, null))
		return
	}
	array := make(amqp10.Array, len(list))
	for i, s := range list {
		array[i] = s
	}
	f.write(amqp10.Append(f.b, array))
}
