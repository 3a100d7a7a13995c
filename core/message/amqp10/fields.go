package amqp10

// Fields iterates over the elements of an encoded list without decoding them.
type Fields struct {
	b    []byte
	left int
}

// FieldsOf returns an iterator over an encoded list. It is empty for nil or any other type.
func FieldsOf(list []byte) Fields {
	if len(list) == 0 || (list[0] != codeList8 && list[0] != codeList32) {
		return Fields{}
	}
	inner, _, err := content(list[0], list[1:])
	if err != nil {
		return Fields{}
	}
	count, inner, err := counted(list[0], inner)
	if err != nil {
		return Fields{}
	}
	return Fields{inner, count}
}

// Next returns the next encoded element, or nil if it is null or the list has ended.
func (f *Fields) Next() []byte {
	if f.left == 0 {
		return nil
	}
	value, rest, err := Next(f.b)
	if err != nil {
		f.left = 0
		return nil
	}
	f.b = rest
	f.left--
	if value[0] == codeNull {
		return nil
	}
	return value
}

// Unsigned decodes an unsigned integer of any width.
func Unsigned(value []byte) (n uint64, ok bool) {
	if len(value) == 0 {
		return 0, false
	}
	switch value[0] {
	case codeUbyte, codeUshort, codeUint, codeSmallUint, codeUint0, codeUlong, codeSmallUlong, codeUlong0:
		return unsigned(value[1:]), true
	}
	return 0, false
}

// True reports whether an encoded value is the boolean true.
func True(value []byte) bool {
	return len(value) > 0 && (value[0] == codeTrue || (value[0] == codeBoolean && value[1] != 0))
}
