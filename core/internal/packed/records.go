package packed

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// wordBytes is the size of the loads and stores that access a field.
const wordBytes = 8

// field is the encoding of one number of each record, as its distance from a base.
type field struct {
	base   uint64
	offset uint8 // of the field's first byte in a record
	shift  uint8 // of its first bit in that byte
	width  uint8 // in bits
}

func (f *field) mask() uint64 { return 1<<f.width - 1 }

func (f *field) fits(value uint64) bool { return value-f.base <= f.mask() }

// widen makes a value fit. The field's range at least doubles, so that this is rare.
func (f *field) widen(value uint64) {
	if value > f.base {
		f.width = uint8(bits.Len64(value - f.base))
		return
	}
	for !f.fits(value) {
		f.base -= min(f.base, 1<<f.width)
		f.width++
	}
}

// Records is a list of records, each of which has the same count of numbers, at most 16. It should have no
// more than a few hundred records, because a change may move all of them.
type Records struct {
	data   []byte // the records, and a word of padding
	fields []field
	n      int32
	stride int32 // bytes of a record
}

// Pack returns the records whose numbers follow each other in values.
func Pack(values []uint64, fields int) Records {
	r := Records{fields: make([]field, fields)}
	for k := range r.fields {
		low, high := uint64(math.MaxUint64), uint64(0)
		for i := k; i < len(values); i += fields {
			low = min(low, values[i])
			high = max(high, values[i])
		}
		r.fields[k] = field{base: low, width: uint8(bits.Len64(high - low))}
	}
	r.encode(values)
	return r
}

// wide returns an empty list in which every number fits.
func wide(fields int) Records {
	r := Records{fields: slices.Repeat([]field{{width: 64}}, fields)}
	r.encode(nil)
	return r
}

// encode lays out the fields by their widths, and replaces all records.
func (r *Records) encode(values []uint64) {
	bit := 0
	for k := range r.fields {
		f := &r.fields[k]
		if bit%8+int(f.width) > 64 {
			bit += 8 - bit%8
		}
		f.offset = uint8(bit / 8)
		f.shift = uint8(bit % 8)
		bit += int(f.width)
	}
	stride, fields := (bit+7)/8, len(r.fields)
	data := make([]byte, len(values)/fields*stride+wordBytes)
	for k, f := range r.fields {
		for i, at := k, int(f.offset); f.width > 0 && i < len(values); i, at = i+fields, at+stride {
			word := data[at : at+wordBytes]
			binary.LittleEndian.PutUint64(word, binary.LittleEndian.Uint64(word)|(values[i]-f.base)<<(f.shift%8))
		}
	}
	r.data = data
	r.n = int32(len(values) / fields)
	r.stride = int32(stride)
}

// Unpack returns the numbers of all records. It reuses the memory of buffer.
func (r *Records) Unpack(buffer []uint64) []uint64 {
	stride, fields := int(r.stride), len(r.fields)
	values := slices.Grow(buffer[:0], r.Len()*fields)[:r.Len()*fields]
	for k, f := range r.fields {
		mask := f.mask()
		for i, at := k, int(f.offset); i < len(values); i, at = i+fields, at+stride {
			values[i] = f.base + binary.LittleEndian.Uint64(r.data[at:])>>(f.shift%8)&mask
		}
	}
	return values
}

// Len returns the number of records.
func (r *Records) Len() int { return int(r.n) }

// At returns number k of record i.
func (r *Records) At(i, k int) uint64 {
	f := &r.fields[k]
	return f.base + binary.LittleEndian.Uint64(r.data[i*int(r.stride)+int(f.offset):])>>(f.shift%8)&f.mask()
}

// Set changes number k of record i.
func (r *Records) Set(i, k int, value uint64) {
	f := &r.fields[k]
	if !f.fits(value) {
		values := r.Unpack(nil)
		f.widen(value)
		r.encode(values)
	}
	word := r.data[i*int(r.stride)+int(f.offset):]
	others := binary.LittleEndian.Uint64(word) &^ (f.mask() << (f.shift % 8))
	binary.LittleEndian.PutUint64(word, others|(value-f.base)<<(f.shift%8))
}

// Insert adds a record before record i.
func (r *Records) Insert(i int, record []uint64) {
	stride := int(r.stride)
	r.data = slices.Grow(r.data, stride)[:len(r.data)+stride]
	copy(r.data[(i+1)*stride:], r.data[i*stride:])
	r.n++
	for k, value := range record {
		r.Set(i, k, value)
	}
}

// Delete removes record i.
func (r *Records) Delete(i int) {
	stride := int(r.stride)
	r.data = append(r.data[:i*stride], r.data[(i+1)*stride:]...)
	r.n--
	if len(r.data) < cap(r.data)/3 {
		r.data = slices.Clone(r.data)
	}
}

// Search returns the first record whose first number is at least value, and whether it is equal. The
// records must be sorted by that number.
func (r *Records) Search(value uint64) (i int, found bool) {
	for end := r.Len(); i < end; {
		if middle := int(uint(i+end) / 2); r.At(middle, 0) < value {
			i = middle + 1
		} else {
			end = middle
		}
	}
	return i, i < r.Len() && r.At(i, 0) == value
}

// Without removes element i of a long list. It moves the shorter side, so both ends are cheap.
func Without[T any](list []T, i int) []T {
	if i >= len(list)/2 {
		return slices.Delete(list, i, i+1)
	}
	copy(list[1:], list[:i])
	clear(list[:1])
	return list[1:]
}
