package log

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// flippedBit returns the number of the one bit in size bytes whose change turns their CRC from got
// into want. A number from 8*size on is a bit of the CRC itself. Any other damage passes for a flipped
// bit with a probability of size/2^29.
func flippedBit(got, want uint32, size int) (bit int, found bool) {
	difference := uint32(1) << 31
	for bit = 8*size + 31; bit >= 0; bit-- {
		if difference == got^want {
			return bit, true
		}
		difference = difference>>1 ^ crc32.Castagnoli*(difference&1)
	}
	return 0, false
}

// parseHead decodes the header of the next record.
func (s *scanner) parseHead(head []byte) (recordHeader, bool) {
	if Kind(head[16]) == KindBarrier {
		return parseRecordHeader(head, s.header.barrierSeed())
	}
	return parseRecordHeader(head, s.chain)
}

// correctHead decodes a record header in which one bit has flipped. The generation and the checksum
// of the data confirm the result.
func (s *scanner) correctHead(head []byte) (h recordHeader, ok bool) {
	for bit := range 8 * len(head) {
		head[bit/8] ^= 1 << (bit % 8)
		if h, ok = s.parseHead(head); ok && h.generation == s.header.generation() {
			s.note("a bit of the record's header has flipped")
			return h, true
		}
		head[bit/8] ^= 1 << (bit % 8)
	}
	return h, false
}

// note records the segment's first damage.
func (s *scanner) note(reason string) {
	if s.damage == nil {
		s.damage = &DamageError{File: s.path, Offset: s.offset, Reason: reason}
	}
}

// nextHeader is next without a check of an entry's data. ok is false for an invalid record.
func (s *scanner) nextHeader() (r record, ok bool, err error) {
	skims := s.skims
	s.skims = true
	r, err = s.next()
	s.skims = skims
	if _, bad := errors.AsType[*badRecord](err); bad {
		return r, false, nil
	}
	return r, err == nil, err
}

// resync advances from an invalid record to the next one that can be verified, and reports whether
// there is one. It searches for the segment's generation, which no client knows.
func (s *scanner) resync() (found bool, err error) {
	buf := make([]byte, scanBufferBytes)
	for at := s.offset; s.limit-at >= barrierBytes; at += int64(len(buf) - barrierBytes + recordAlign) {
		b := buf[:min(int64(len(buf)), s.limit-at)]
		if err := s.read(b, at); err != nil {
			return false, err
		}
		for i := 0; i+barrierBytes <= len(b); i += recordAlign {
			if binary.LittleEndian.Uint32(b[i+12:]) != s.header.generation() {
				continue
			}
			if found, err := s.resumeNear(b[i:], at+int64(i)); found || err != nil {
				return found, err
			}
		}
	}
	return false, nil
}

// resumeNear moves to the record b if that is a barrier, and otherwise to its successor: the CRC of
// any other record can be verified only with that of the one before.
func (s *scanner) resumeNear(b []byte, at int64) (bool, error) {
	h, _ := parseRecordHeader(b, 0)
	if h.kind == KindBarrier && at > s.offset {
		if ok, err := s.resumeAt(at, parseBarrier(b[recordHeaderBytes:]).chain); ok || err != nil {
			return ok, err
		}
	}
	return s.resumeAt(at+int64(recordBytes(int(h.size))), h.chain)
}

// resumeAt moves to an offset if a valid record continues the chain there.
func (s *scanner) resumeAt(offset int64, chain uint32) (bool, error) {
	trial := *s
	trial.offset = offset
	trial.chain = chain
	_, ok, err := trial.nextHeader()
	if ok {
		s.offset = offset
		s.chain = chain
	}
	return ok, err
}

// guessHeader replaces a damaged segment header by what the first barrier says, and reports whether
// it found one. The groups' state and the list of older segments stay unknown.
func (s *scanner) guessHeader(id uint64) (bool, error) {
	b := make([]byte, barrierBytes)
	for at := int64(headerBlock); at+barrierBytes <= min(s.limit, scanBufferBytes); at += headerBlock {
		if err := s.read(b, at); err != nil {
			return false, err
		}
		first := parseBarrier(b[recordHeaderBytes:])
		s.header = &header{id: id, nonce: first.nonce, bytes: at, chain: first.chain, guessed: true}
		if s.vouches(b, at) {
			s.offset = at
			s.chain = first.chain
			return true, nil
		}
	}
	return false, nil
}

// guessFromEnd is guessHeader for a segment that has lost its first barrier too. A later barrier counts only if its
// records lead to the recorded end. Any other may be part of a message, or be left from an earlier use of the file.
func (s *scanner) guessFromEnd(end seal) (bool, error) {
	in := bufio.NewReaderSize(io.NewSectionReader(s, 0, min(end.end, s.limit)), scanBufferBytes)
	for at := int64(0); ; {
		b, err := in.Peek(barrierBytes)
		if errors.Is(err, io.EOF) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		next := at + recordAlign
		if r := parseBarrier(b[recordHeaderBytes:]); Kind(b[16]) == KindBarrier && r.offset == at {
			s.header = &header{id: end.id, nonce: r.nonce, bytes: headerBlock, guessed: true}
			s.offset = at
			s.chain = r.chain
			if found, err := s.leadsTo(end); found || err != nil {
				s.rewind()
				return found, err
			}
			next = max(next, s.offset)
		}
		skipped, err := in.Discard(int(min(next, end.end) - at))
		if err != nil {
			return false, err
		}
		at += int64(skipped)
	}
}

// leadsTo advances over intact records, and reports whether they reach a recorded end.
func (s *scanner) leadsTo(end seal) (bool, error) {
	for s.offset < end.end {
		if _, err := s.next(); errors.As(err, new(*badRecord)) || isDamage(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return s.offset == end.end && (end.chain == 0 || s.chain == end.chain), nil
}
