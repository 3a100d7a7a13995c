package store

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// A snapshot's bytes: the magic, then frames of kind (1 byte), length (4 bytes, big endian) and
// payload:
//
//	h  header: group, index, term (8 each), 1 if there is a membership, the membership
//	r  row: key length (4), key, value; one frame per row, in key order
//	q  a leading piece of the next r frame; only for rows over frameBytesMax, which versions
//	   without this frame cannot write
//	c  content: Loc (8), bytes; one frame per referenced content, in Loc order
//	b  stream blocks: stream number (8), 1 if they start a file, the blocks as stored; only for
//	   another cluster or a backup, because members of a cluster fetch them from each other
//	p  a leading piece of the next b frame
//	e  end: row count, content count (8 each), xxhash64 of all preceding bytes (8)
const streamMagic = streamName + "1\n"

// streamName starts a snapshot. The format's number follows, and has the same width in every
// version.
const streamName = "understudy snapshot "

const (
	frameHeader   = 'h'
	frameRow      = 'r'
	frameRowPiece = 'q'
	frameContent  = 'c'
	frameBlocks   = 'b'
	framePiece    = 'p'
	frameEnd      = 'e'
)

// frameBytesMax bounds a frame's payload: contents are no longer than an entry (16 MiB), and longer
// rows go in pieces.
const frameBytesMax = 32 << 20

const streamBufferBytes = 256 << 10

// ErrSnapshot means that a snapshot is truncated, damaged, oversized, another group's, or of a
// newer version.
var ErrSnapshot = errors.New("unreadable snapshot")

// streamWriter writes a snapshot's frames and computes their checksum.
type streamWriter struct {
	w     *bufio.Writer
	sum   *xxhash.Digest
	bytes int64
	head  [5]byte // of the current frame
	err   error   // the first write error
}

func newStreamWriter(w io.Writer) *streamWriter {
	s := &streamWriter{w: bufio.NewWriterSize(w, streamBufferBytes), sum: xxhash.New()}
	s.write([]byte(streamMagic))
	return s
}

func (s *streamWriter) write(b []byte) {
	if s.err != nil {
		return
	}
	s.sum.Write(b) // never fails
	n, err := s.w.Write(b)
	s.bytes += int64(n)
	s.err = err
}

// frame writes a frame whose payload is head and body.
func (s *streamWriter) frame(kind byte, head, body []byte) error {
	size := len(head) + len(body)
	if size > frameBytesMax && s.err == nil {
		s.err = fmt.Errorf("snapshot frame %q of %d bytes is larger than %d", kind, size, frameBytesMax)
	}
	b := &s.head
	b[0] = kind
	binary.BigEndian.PutUint32(b[1:], uint32(size))
	s.write(b[:])
	s.write(head)
	s.write(body)
	return s.err
}

// pieceBytes is the size of the pieces into which long rows and runs of stream blocks are split.
const pieceBytes = 16 << 20

// row writes a row, whose payload is head and value.
func (s *streamWriter) row(head, value []byte) error {
	for ; len(head)+len(value) > frameBytesMax; head, value = nil, value[pieceBytes:] {
		if err := s.frame(frameRowPiece, head, value[:pieceBytes]); err != nil {
			return err
		}
	}
	return s.frame(frameRow, head, value)
}

// blocks writes messages of a stream.
func (s *streamWriter) blocks(stream uint64, b []byte, begins bool) error {
	for ; len(b) > pieceBytes; b = b[pieceBytes:] {
		if err := s.frame(framePiece, nil, b[:pieceBytes]); err != nil {
			return err
		}
	}
	head := append(binary.BigEndian.AppendUint64(make([]byte, 0, 9), stream), 0)
	if begins {
		head[8] = 1
	}
	return s.frame(frameBlocks, head, b)
}

// end writes the last frame and flushes the buffer.
func (s *streamWriter) end(rows, contents uint64) error {
	b := []byte{frameEnd, 0, 0, 0, 24}
	b = binary.BigEndian.AppendUint64(b, rows)
	s.write(binary.BigEndian.AppendUint64(b, contents))
	s.write(binary.BigEndian.AppendUint64(nil, s.sum.Sum64()))
	if s.err == nil {
		s.err = s.w.Flush()
	}
	return s.err
}

// streamReader reads a snapshot's bytes.
type streamReader struct {
	r   *bufio.Reader
	sum *xxhash.Digest
	buf []byte
}

func newStreamReader(r io.Reader) (*streamReader, error) {
	s := &streamReader{r: bufio.NewReaderSize(r, streamBufferBytes), sum: xxhash.New()}
	b, err := s.take(len(streamMagic))
	if err != nil {
		return nil, err
	}
	if format, is := strings.CutPrefix(string(b), streamName); is && string(b) != streamMagic {
		return nil, fmt.Errorf("%w: it has format %s, but this version supports only up to 1: start the version that wrote it, or a later one",
			ErrSnapshot, strings.TrimSpace(format))
	}
	if string(b) != streamMagic {
		return nil, fmt.Errorf("%w: it begins with %q", ErrSnapshot, b)
	}
	return s, nil
}

// next reads a frame; payload is valid until the next call.
func (s *streamReader) next() (kind byte, payload []byte, err error) {
	b, err := s.take(5)
	if err != nil {
		return 0, nil, err
	}
	kind = b[0]
	size := binary.BigEndian.Uint32(b[1:])
	if size > frameBytesMax {
		return 0, nil, fmt.Errorf("%w: a frame of %d bytes, at most %d are allowed", ErrSnapshot, size, frameBytesMax)
	}
	if kind == frameEnd {
		payload, err = s.takeEnd(int(size))
		return kind, payload, err
	}
	payload, err = s.take(int(size))
	return kind, payload, err
}

// takeEnd reads the last frame's payload and verifies the snapshot's checksum.
func (s *streamReader) takeEnd(size int) ([]byte, error) {
	if size != 24 {
		return nil, fmt.Errorf("%w: a last frame of %d bytes", ErrSnapshot, size)
	}
	counts, err := s.take(16)
	if err != nil {
		return nil, err
	}
	counts = slices.Clone(counts)
	want := s.sum.Sum64()
	sum, err := s.take(8)
	if err != nil {
		return nil, err
	}
	if got := binary.BigEndian.Uint64(sum); got != want {
		return nil, fmt.Errorf("%w: checksum mismatch: %016x and %016x", ErrSnapshot, got, want)
	}
	return counts, nil
}

// takeChunkBytes limits how much memory is allocated for bytes that have not yet arrived.
const takeChunkBytes = 1 << 20

// take reads n bytes.
func (s *streamReader) take(n int) ([]byte, error) {
	s.buf = s.buf[:0]
	for len(s.buf) < n {
		at := len(s.buf)
		chunk := min(n-at, takeChunkBytes)
		s.buf = slices.Grow(s.buf, chunk)[:at+chunk]
		if _, err := io.ReadFull(s.r, s.buf[at:]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, fmt.Errorf("%w: it is truncated: %w", ErrSnapshot, err)
		}
	}
	s.sum.Write(s.buf)
	return s.buf, nil
}
