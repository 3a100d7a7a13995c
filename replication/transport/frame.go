package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Kind is the type of a frame's payload.
type Kind uint8

// The kinds of frame. Those below 16 are the transport's own.
const (
	kindHello   Kind = iota + 1
	kindRefusal      // refuses a hello or a snapshot; the payload is the reason
	kindTaken        // confirms that a snapshot is on the receiver's disk
	kindPing
	kindPong
	kindStream // begins a snapshot; the payload is its header
	kindChunk
	kindEnd
	kindDetour // requests a detour to the node in Group, or grants it
	kindResume // continues the snapshot with this header; the answer has the number of bytes received

	Raft     Kind = iota + 16 - 10 // a raft message
	Append                         // a raft message with entries, followed by their data
	Batch                          // a node's commands for a group's leader
	Expect                         // a leader's announcement of the batch that it expects next
	Request                        // a membership request to a group's leader
	Response                       // the answer to a Request
	Ask                            // a question to a node
	Tell                           // the answer to an Ask
	Replay                         // an entry of the primary, for the leader of a standby's group
	Covered                        // a standby's position in a group
	Retained                       // a leader's notice of the log that it keeps for a follower
	kindsEnd
)

// Frame is one message between nodes. Payload belongs to the transport once Send is called. The
// receiver gets Payload and Rest joined in Payload.
type Frame struct {
	Kind    Kind
	Group   uint64
	Urgent  bool // use the connection that bypasses bulk data
	Payload []byte
	Rest    [][]byte // sent after Payload without being copied; must not be changed
}

// size returns the total length of Payload and Rest.
func (f *Frame) size() int {
	n := len(f.Payload)
	for _, r := range f.Rest {
		n += len(r)
	}
	return n
}

const (
	// frameBytesMax bounds a frame.
	frameBytesMax = 64 << 20
	// readFirst is the initial size of a reader's buffer.
	readFirst = 64 << 10
	// readAheadBytes is how much memory may be allocated for a frame ahead of the arrival of its bytes.
	readAheadBytes = 1 << 20
	// A frame's prefix is its length (4 bytes), CRC32C (4), kind (1) and group (8). The length and the
	// CRC cover the kind, the group and the payload.
	prefixBytes = 17
	coveredHead = 9
)

// ErrDamaged means that a frame's checksum is wrong.
var ErrDamaged = errors.New("a frame is damaged (checksum)")

// errTooLong means that a frame's announced length exceeds the limit.
var errTooLong = errors.New("a frame is too long")

// castagnoli is the CRC32C table, for which hash/crc32 uses the processor's instruction.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendPrefix appends the frame's length, checksum, kind and group to dst.
func appendPrefix(dst []byte, f *Frame) []byte {
	at := len(dst)
	dst = binary.BigEndian.AppendUint32(dst, uint32(coveredHead+f.size()))
	dst = append(dst, 0, 0, 0, 0, byte(f.Kind))
	dst = binary.BigEndian.AppendUint64(dst, f.Group)
	crc := crc32.Update(crc32.Checksum(dst[at+8:], castagnoli), castagnoli, f.Payload)
	for _, r := range f.Rest {
		crc = crc32.Update(crc, castagnoli, r)
	}
	binary.BigEndian.PutUint32(dst[at+4:], crc)
	return dst
}

func writeFrame(w io.Writer, f Frame) error {
	_, err := w.Write(append(appendPrefix(make([]byte, 0, prefixBytes+len(f.Payload)), &f), f.Payload...))
	return err
}

// frameReader reads into a reusable buffer, and returns frames that point into it.
type frameReader struct {
	r          io.Reader
	limit      int
	buf        []byte
	start, end int // the range of buf that is read and not yet returned
}

func newFrameReader(r io.Reader) *frameReader {
	return &frameReader{r: r, limit: frameBytesMax, buf: make([]byte, readFirst)}
}

// next reads one frame; its payload is valid until the next call.
func (fr *frameReader) next() (Frame, error) {
	b, err := fr.peek(prefixBytes)
	if err != nil {
		return Frame{}, err
	}
	n := int(binary.BigEndian.Uint32(b)) - coveredHead
	if n < 0 || n > fr.limit {
		return Frame{}, fmt.Errorf("%w: %d bytes, at most %d", errTooLong, n, fr.limit)
	}
	if b, err = fr.peek(prefixBytes + n); err != nil {
		return Frame{}, err
	}
	fr.start += len(b)
	if fr.start == fr.end {
		fr.start = 0
		fr.end = 0
	}
	if crc32.Checksum(b[8:], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return Frame{}, ErrDamaged
	}
	return Frame{Kind: Kind(b[8]), Group: binary.BigEndian.Uint64(b[9:]), Payload: b[prefixBytes:]}, nil
}

// peek waits for the next n bytes, and returns them. The buffer grows with the bytes received, not
// with the announced length.
func (fr *frameReader) peek(n int) ([]byte, error) {
	for fr.end-fr.start < n {
		if fr.end == len(fr.buf) {
			come := fr.buf[fr.start:]
			if fr.start == 0 {
				fr.buf = make([]byte, max(readAheadBytes, min(2*len(come), n+readAheadBytes)))
			}
			fr.start, fr.end = 0, copy(fr.buf, come)
		}
		got, err := io.ReadAtLeast(fr.r, fr.buf[fr.end:], 1)
		if errors.Is(err, io.EOF) && fr.end > fr.start {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, err
		}
		fr.end += got
	}
	return fr.buf[fr.start:][:n:n], nil
}
