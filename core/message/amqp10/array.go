package amqp10

import "encoding/binary"

// encodedConstructor is the element constructor of an empty array, with its descriptors.
type encodedConstructor []byte

// emptyArray returns an empty Array that remembers its element type. An Array has no field for the
// type, so the constructor lies in the slice's capacity, where only appendElements looks.
func emptyArray(constructor []byte) Array { return Array{encodedConstructor(constructor)}[:0] }

// appendElements appends the constructor and the elements of an array. An empty array of unknown
// type becomes an array of symbols.
func appendElements(dst []byte, x Array) []byte {
	if len(x) == 0 {
		if cap(x) == 1 {
			if constructor, ok := x[:1][0].(encodedConstructor); ok {
				return append(dst, constructor...)
			}
		}
		return append(dst, codeSymbol32)
	}
	dst = appendConstructor(dst, x[0])
	for _, v := range x {
		dst = appendElement(dst, v)
	}
	return dst
}

// appendConstructor appends the descriptors of value and the widest constructor of its type.
func appendConstructor(dst []byte, value any) []byte {
	switch x := value.(type) {
	case Described:
		return appendConstructor(Append(append(dst, codeDescribed), x.Descriptor), x.Value)
	case nil:
		return append(dst, codeNull)
	case bool:
		return append(dst, codeBoolean)
	case string:
		return append(dst, codeString32)
	case Symbol:
		return append(dst, codeSymbol32)
	case Binary:
		return append(dst, codeBinary32)
	case List:
		return append(dst, codeList32)
	case Map:
		return append(dst, codeMap32)
	case Array:
		return append(dst, codeArray32)
	}
	c, _ := fixed(value)
	return append(dst, c)
}

// appendElement appends an array element without its constructor, in the encoding that
// appendConstructor chose for the array.
func appendElement(dst []byte, value any) []byte {
	at := len(dst)
	switch x := value.(type) {
	case Described:
		return appendElement(dst, x.Value)
	case nil:
		return dst
	case bool:
		if x {
			return append(dst, 1)
		}
		return append(dst, 0)
	case string:
		return appendSized32(dst, x)
	case Symbol:
		return appendSized32(dst, x)
	case Binary:
		return appendSized32(dst, x)
	case List:
		dst = reserveSizeAndCount(dst)
		for _, v := range x {
			dst = Append(dst, v)
		}
		return Finish(dst, at, len(x))
	case Map:
		dst = reserveSizeAndCount(dst)
		for _, p := range x {
			dst = Append(Append(dst, p.Key), p.Value)
		}
		return Finish(dst, at, 2*len(x))
	case Array:
		return Finish(appendElements(reserveSizeAndCount(dst), x), at, len(x))
	}
	_, b := fixed(value)
	return append(dst, b...)
}

func reserveSizeAndCount(dst []byte) []byte { return append(dst, 0, 0, 0, 0, 0, 0, 0, 0) }

func appendSized32[T ~string | ~[]byte](dst []byte, x T) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(x))), x...)
}
