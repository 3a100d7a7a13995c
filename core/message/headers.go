package message

import "encoding/binary"

// CutHeaders returns the property list without the headers for which take returns true, or props
// itself if there are none. take receives each key and encoded value (see Value) as slices of
// props. The new list is appended to scratch[:0]. props must have passed CheckProperties.
func CutHeaders(props, scratch []byte, take func(key, value []byte) bool) []byte {
	start, table := headersAt(props)
	if table == nil {
		return props
	}
	out := append(scratch[:0], props[:start]...)
	s := scanner{b: table, left: TableElementsMax}
	removed := false
	for s.at < len(table) {
		from := s.at
		s.at += 1 + int(table[from])
		key, valueAt := table[from+1:s.at], s.at
		if !s.value(len(table), 1) {
			return props
		}
		if take(key, table[valueAt:s.at]) {
			removed = true
			continue
		}
		out = append(out, table[from:s.at]...)
	}
	if !removed {
		return props
	}
	binary.BigEndian.PutUint32(out[start-4:], uint32(len(out)-start))
	return append(out, props[start+len(table):]...)
}

// Header returns a header's encoded value (see Value) as a slice of props, or nil if it is absent.
// The search ends at a malformed header, because a panic in the state machine would stop every replica.
func Header(props []byte, name string) []byte {
	_, table := headersAt(props)
	for len(table) > 0 {
		end := 1 + int(table[0])
		if end > len(table) {
			return nil
		}
		key, rest := table[1:end], table[end:]
		n, ok := valueBytes(rest)
		if !ok {
			return nil
		}
		if string(key) == name {
			return rest[:n]
		}
		table = rest[n:]
	}
	return nil
}

// headersAt finds the content of a property list's headers table; nil where it has none.
func headersAt(props []byte) (start int, table []byte) {
	if len(props) < 2 {
		return 0, nil
	}
	flags := Property(binary.BigEndian.Uint16(props))
	at := 2
	for p := PropContentType; p > PropHeaders && at < len(props); p >>= 1 { // skip content type and encoding
		if flags&p != 0 {
			at += 1 + int(props[at])
		}
	}
	at += 4
	if flags&PropHeaders == 0 || at > len(props) {
		return 0, nil
	}
	if n := binary.BigEndian.Uint32(props[at-4:]); uint64(n) <= uint64(len(props)-at) {
		return at, props[at : at+int(n)]
	}
	return 0, nil
}

// valueBytes is the length of the table's value that b begins with.
func valueBytes(b []byte) (n int, ok bool) {
	if len(b) >= 5 && b[0] == 'S' { // fast path for strings
		if n := binary.BigEndian.Uint32(b[1:]); uint64(n) <= uint64(len(b)-5) {
			return 5 + int(n), true
		}
	}
	s := scanner{b: b, left: TableElementsMax}
	ok = s.value(len(b), 1)
	return s.at, ok
}

// Value decodes one value of a table, of the types that Table lists. The bytes must be of a table
// that Check has passed.
func Value(b []byte) any {
	d := decoder{b: b}
	return d.value()
}

// AddHeader returns a property list with one more header, at the end of its headers. props must
// have passed CheckProperties.
func AddHeader(props []byte, key string, value any) []byte {
	p, err := ParseProperties(props)
	if err != nil {
		return props
	}
	p.Set |= PropHeaders
	p.Headers = AppendTable(p.Headers[:len(p.Headers):len(p.Headers)], Table{{Key: key, Value: value}})
	return AppendProperties(nil, &p)
}

// AppendWithNumber appends a property list to dst, with one more header at the end of its headers:
// a number. props must have passed CheckProperties. It allocates nothing beyond dst's growth.
func AppendWithNumber(dst, props []byte, key string, n int64) []byte {
	w, err := walkProperties(props)
	at := w.at // the end of the headers, or where they would be
	var table []byte
	for err == nil && w.flags >= PropHeaders && w.next(&err) {
		if at = w.at; w.property == PropHeaders {
			table = w.value
		}
	}
	if err != nil {
		return append(dst, props...)
	}
	flags := binary.BigEndian.Uint16(props)
	before := at
	if flags&uint16(PropHeaders) != 0 {
		before -= 4 + len(table)
	}
	dst = binary.BigEndian.AppendUint16(dst, flags|uint16(PropHeaders))
	dst = append(dst, props[2:before]...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(table)+1+len(key)+1+8))
	dst = append(dst, table...)
	dst = append(append(append(dst, byte(len(key))), key...), 'l')
	dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	return append(dst, props[at:]...)
}
