package amqp10

// Fields goes over the elements of a list, without making Go values of them.
type Fields struct {
	b    []byte
	left int
}

// FieldsOf begins with the first element of an encoded list. Of anything else, or nil, there are
// none.
func FieldsOf(list []byte) Fields {
	if len(list) == 0 || list[0] != codeList8 && list[0] != codeList32 {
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

// Next answers the next element, nil for null and where there are no more.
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

// Unsigned answers an element that is an unsigned integer of any width.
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

// True says whether an element is a truth value, and true.
func True(value []byte) bool {
	return len(value) > 0 && (value[0] == codeTrue || value[0] == codeBoolean && value[1] != 0)
}
