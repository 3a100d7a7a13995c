package log

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/damage"
)

const scanBufferBytes = 256 << 10

// badRecord is the error for bytes at a scanner's offset that are not a valid next record.
type badRecord struct {
	reason string
	oneBit bool // a single flipped bit explains the wrong checksum of the data
	atEnd  bool // that bit is so near the data's end that a torn write may differ in nothing else
	cutOff bool // the file ends within the record
}

// badData returns the error for size bytes of data with a wrong checksum.
func badData(reason string, got, want uint32, size int) error {
	const endBytes = 16
	size = min(size, chunkBytes)
	bit, oneBit := flippedBit(got, want, size)
	return &badRecord{reason: reason, oneBit: oneBit, atEnd: oneBit && bit/8 >= size-endBytes}
}

func (e *badRecord) Error() string { return e.reason }

// scanner reads and verifies a segment's records in order. Its memory use is bounded, whatever the
// file contains.
type scanner struct {
	file   vfs.File
	path   string
	header *header
	limit  int64 // the file's size
	offset int64 // the offset of the next record
	chain  uint32
	skims  bool              // skip the data of all entries
	after  map[uint64]uint64 // by group: skip the data of the entries up to this index
	buf    []byte            // made by the first call of next, unless it is shared
	// barrier is the last start-of-write record (KindBarrier) that was read.
	barrier record

	tolerant bool  // a flipped bit in the header of a record is corrected
	badBlock bool  // a read has returned zeros in place of a bad block
	damage   error // the first damage that was passed over
}

// record is a record as decoded by a scanner.
type record struct {
	recordHeader
	offset  int64 // the offset of the record's data
	barrier barrier
	vote    uint64
}

// openScanner opens a segment's file and reads its header. An invalid header is always damage,
// because the header was synced before the file got its name.
func openScanner(fs vfs.FS, path string, id uint64) (*scanner, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("log: opening %s: %w", path, err)
	}
	s := &scanner{file: f, path: path}
	if err := s.readHeader(id); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

func (s *scanner) readHeader(id uint64) error {
	info, err := s.file.Stat()
	if err != nil {
		return fmt.Errorf("log: %s: %w", s.path, err)
	}
	invalid := func(reason string) error { return &DamageError{File: s.path, Offset: 0, Reason: reason} }
	s.limit = info.Size()
	if s.limit < headerBlock {
		return invalid("it is too short for a segment")
	}
	b := make([]byte, headerFixedBytes)
	if err := s.read(b, 0); err != nil {
		return err
	}
	size, err := headerSize(b, s.limit)
	if err != nil {
		return invalid(err.Error())
	}
	b = make([]byte, size)
	if err := s.read(b, 0); err != nil {
		return err
	}
	if s.header, err = parseHeader(b); err != nil {
		return invalid(err.Error())
	}
	if s.header.id != id {
		return invalid(fmt.Sprintf("its header belongs to segment %d", s.header.id))
	}
	s.rewind()
	return nil
}

// rewind moves to the first record.
func (s *scanner) rewind() {
	s.offset = s.header.bytes
	s.chain = s.header.chain
}

// ReadAt implements io.ReaderAt. A tolerant scanner gets zeros for a bad block, and passes over them like other damage.
func (s *scanner) ReadAt(b []byte, offset int64) (int, error) {
	n, err := damage.ReadAt(s.file, b, offset)
	if !errors.Is(err, damage.ErrBadBlock) {
		return n, err
	}
	if !s.tolerant {
		return 0, &DamageError{File: s.path, Offset: offset, Reason: err.Error()}
	}
	s.badBlock = true
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (s *scanner) read(b []byte, offset int64) error {
	if n, err := s.ReadAt(b, offset); n < len(b) {
		if err == nil {
			err = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("log: reading %s at %d: %w", s.path, offset, err)
	}
	return nil
}

// next reads the next record and advances past it. At invalid bytes it returns a *badRecord and
// does not advance.
func (s *scanner) next() (record, error) {
	if s.buf == nil {
		s.buf = make([]byte, min(s.limit, scanBufferBytes))
	}
	if s.limit-s.offset < recordHeaderBytes {
		return record{}, &badRecord{reason: "the file ends", cutOff: true}
	}
	head := s.buf[:recordHeaderBytes]
	if err := s.read(head, s.offset); err != nil {
		return record{}, err
	}
	h, ok := s.parseHead(head)
	if !ok && s.tolerant {
		h, ok = s.correctHead(head)
	}
	r := record{recordHeader: h, offset: s.offset + recordHeaderBytes}
	switch {
	case !ok:
		return r, &badRecord{reason: "the record's checksum is wrong"}
	case h.generation != s.header.generation():
		return r, &badRecord{reason: "the record is from an earlier use of the file"}
	case int64(payloadBytes(int(h.size))) > s.limit-r.offset:
		return r, &badRecord{reason: "the record is longer than the file", cutOff: true}
	}
	if err := s.checkData(&r); err != nil {
		return r, err
	}
	if r.kind == KindBarrier {
		s.barrier = r
	}
	s.offset = r.offset + int64(payloadBytes(int(h.size)))
	s.chain = h.chain
	return r, nil
}

// skips reports whether a record is an entry that DumpAfter leaves out.
func (s *scanner) skips(r *record) bool { return r.kind == KindEntry && r.index <= s.after[r.group] }

// checkData reads a record's data piece by piece and checks it.
func (s *scanner) checkData(r *record) error {
	if (s.skims && r.kind == KindEntry) || s.skips(r) {
		return s.checkShape(r)
	}
	size := int(r.size)
	crc, stored := uint32(0), s.chunkSums(r)
	for done := 0; done < size; {
		b := s.buf[:min(size-done, len(s.buf))]
		if err := s.read(b, r.offset+int64(done)); err != nil {
			return err
		}
		if done == 0 {
			r.parse(b)
		}
		done += len(b)
		if chunksOf(size) == 0 {
			crc = checksum(b)
			break
		}
		for ; len(b) > 0; b = b[min(chunkBytes, len(b)):] {
			sum := checksum(b[:min(chunkBytes, len(b))])
			want, err := stored()
			if err != nil {
				return err
			}
			if want != sum {
				return badData("the checksum of a chunk of the record's data is wrong", sum, want, len(b))
			}
			crc = addChunk(crc, sum)
		}
	}
	if crc != r.dataCRC {
		return badData("the checksum of the record's data is wrong", crc, r.dataCRC, size)
	}
	return s.checkShape(r)
}

// chunkSums returns a function that reads the checksums stored after a record's data, one by one.
// It returns nil for data that has none.
func (s *scanner) chunkSums(r *record) func() (uint32, error) {
	if chunksOf(int(r.size)) == 0 {
		return nil
	}
	at := r.offset + int64(padded(int(r.size)))
	in := bufio.NewReaderSize(io.NewSectionReader(s, at, int64(4*chunksOf(int(r.size)))), 512)
	return func() (uint32, error) {
		var b [4]byte
		if _, err := io.ReadFull(in, b[:]); err != nil {
			return 0, fmt.Errorf("log: reading %s at %d: %w", s.path, at, err)
		}
		return binary.LittleEndian.Uint32(b[:]), nil
	}
}

// impossible returns a DamageError for a record with correct checksums and invalid content, which
// no crash can produce.
func (s *scanner) impossible(format string, args ...any) error {
	return &DamageError{File: s.path, Offset: s.offset, Reason: fmt.Sprintf(format, args...)}
}

// parse decodes the data of a start-of-write record (KindBarrier), or the Raft vote of a hard
// state.
func (r *record) parse(data []byte) {
	switch {
	case r.kind == KindBarrier && len(data) >= barrierDataBytes:
		r.barrier = parseBarrier(data)
	case r.kind == KindHardState && len(data) >= 8:
		r.vote = binary.LittleEndian.Uint64(data)
	}
}

// checkShape validates the fields of a record whose checksums are correct.
func (s *scanner) checkShape(r *record) error {
	switch r.kind {
	case KindBarrier:
		b := r.barrier
		if r.size != barrierDataBytes || b.nonce != s.header.nonce || b.offset != s.offset || b.durable > s.offset {
			return &badRecord{reason: "the barrier belongs to another file or offset"}
		}
		if b.chain != s.chain {
			return &badRecord{reason: "the barrier does not follow the record before it"}
		}
	case KindHardState:
		if r.size != 8 {
			return s.impossible("a hard state has %d bytes", r.size)
		}
	case KindEntry:
		if r.index == 0 || r.size > dataBytesMax || raftpb.EntryType(r.entryType) > raftpb.EntryType_EntryConfChangeV2 {
			return s.impossible("an entry has index %d, type %d and %d bytes", r.index, r.entryType, r.size)
		}
	case KindTruncate, KindSnapshot:
		if r.index == 0 || r.index == math.MaxUint64 {
			return s.impossible("a %s record has index %d", r.kind, r.index)
		}
	default:
		return s.impossible("a record has kind %d, which only a newer program can have written", r.kind)
	}
	return nil
}

// vouched searches the rest of the file for a start-of-write record (KindBarrier) that proves a
// sync beyond the scanner's offset, in which case the bytes there are damaged rather than torn. It
// returns that record's offset, or 0.
func (s *scanner) vouched() (int64, error) {
	const overlap = barrierBytes - recordAlign
	for at := s.offset; s.limit-at >= barrierBytes; at += int64(len(s.buf) - overlap) {
		b := s.buf[:min(int64(len(s.buf)), s.limit-at)]
		if err := s.read(b, at); err != nil {
			return 0, err
		}
		if bytes.IndexByte(b, byte(KindBarrier)) < 0 { // the unused part of a segment is mostly zeros
			continue
		}
		for i := 0; i+barrierBytes <= len(b); i += recordAlign {
			if s.vouches(b[i:i+barrierBytes], at+int64(i)) {
				return at + int64(i), nil
			}
		}
	}
	return 0, nil
}

// vouches reports whether b, found at offset at, is a start-of-write record (KindBarrier) of this
// segment, and states that the file was synced beyond the scanner's offset.
func (s *scanner) vouches(b []byte, at int64) bool {
	if Kind(b[16]) != KindBarrier || binary.LittleEndian.Uint32(b[12:]) != s.header.generation() {
		return false
	}
	h, ok := parseRecordHeader(b, s.header.barrierSeed())
	data := b[recordHeaderBytes:]
	if !ok || h.size != barrierDataBytes || h.dataCRC != checksum(data) {
		return false
	}
	r := parseBarrier(data)
	return r.nonce == s.header.nonce && r.offset == at && r.durable > s.offset
}
