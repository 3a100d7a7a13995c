package log

import "encoding/binary"

// uncopiedBytes is the size from which a record's data is written from the caller's memory, without
// a copy.
const uncopiedBytes = chunkBytes

// buffer collects the records of the next write. Large data is referenced instead of copied, which
// is safe because entries never change.
type buffer struct {
	own     []byte
	inserts []insert
	bytes   int      // total size of own and inserts
	whole   uint32   // the checksum of the last record's data, if that has several chunks
	sums    []uint32 // the checksum of each chunk of that data
	list    [][]byte
}

// insert is uncopied data that is to be written before buffer.own[at].
type insert struct {
	at   int
	data []byte
}

// add appends a record with data to the buffer, and fills in the size and the checksums of its
// header h.
func (b *buffer) add(h *recordHeader, seed uint32, data []byte) {
	var zero [recordHeaderBytes]byte
	at := len(b.own)
	b.own = append(b.own, zero[:]...)
	if len(data) < uncopiedBytes {
		b.own = append(b.own, data...)
	} else {
		b.inserts = append(b.inserts, insert{len(b.own), data})
	}
	b.own = append(b.own, zero[:padded(len(data))-len(data)]...)
	b.bytes += recordBytes(len(data))
	h.size = uint32(len(data))
	b.whole = 0
	if n := chunksOf(len(data)); n == 0 {
		h.dataCRC = checksum(data)
	} else {
		table := len(b.own)
		b.sums = appendSums(b.sums[:0], data)
		for i, crc := range b.sums {
			chunk := data[i*chunkBytes : min((i+1)*chunkBytes, len(data))]
			b.own, b.whole = binary.LittleEndian.AppendUint32(b.own, crc), extend(b.whole, chunk, crc)
		}
		h.dataCRC = checksum(b.own[table:])
		b.own = append(b.own, zero[:padded(4*n)-4*n]...)
	}
	h.put(b.own[at:], seed)
}

// pieces returns the buffer's bytes as a list of slices, in order. The caller may change the list,
// which is valid until the next call.
func (b *buffer) pieces() [][]byte {
	b.list = b.list[:0]
	from := 0
	for _, x := range b.inserts {
		b.list = append(b.list, b.own[from:x.at], x.data)
		from = x.at
	}
	b.list = append(b.list, b.own[from:])
	return b.list
}

func (b *buffer) reset() {
	clear(b.inserts)
	clear(b.list)
	b.own = b.own[:0]
	b.inserts = b.inserts[:0]
	b.bytes = 0
}
