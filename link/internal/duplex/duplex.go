package duplex

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// Protocol is the HTTP upgrade that turns a read into a stream: the primary sends one answer
// after another, and the standby sends Acks. Behind a proxy that does not pass upgrades on, the
// primary answers the read once instead.
const Protocol = "understudy-link/2"

// Ack acknowledges all entries up to a position.
type Ack struct {
	entry.Position
	Level uint64 // the feature level that all members of the standby support
	// Receiving reports that the standby has stored all complete entries, and that bytes have arrived since the last Ack.
	Receiving bool
}

// ReceivingHeader in the response to an upgrade shows that the primary reads Ack.Receiving. One without it
// is older than feature.FloorRelease.
const ReceivingHeader = "Understudy-Ack-Receiving"

const (
	ackBytes     = 4*8 + 4
	receivingBit = 1 << 63 // in the field of the level
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WriteAck writes an Ack with its checksum.
func WriteAck(w io.Writer, a Ack) error {
	if a.Receiving {
		a.Level |= receivingBit
	}
	b := make([]byte, 0, ackBytes)
	for _, v := range [...]uint64{a.Index, a.Term, a.Hash, a.Level} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	_, err := w.Write(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
	return err
}

// ReadAck reads an Ack. It returns the reader's error, or wire.ErrDamaged.
func ReadAck(r io.Reader) (Ack, error) {
	var b [ackBytes]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return Ack{}, err
	}
	if binary.LittleEndian.Uint32(b[ackBytes-4:]) != crc32.Checksum(b[:ackBytes-4], castagnoli) {
		return Ack{}, wire.ErrDamaged
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	return Ack{
		Position:  entry.Position{Index: field(0), Term: field(1), Hash: field(2)},
		Level:     field(3) &^ receivingBit,
		Receiving: field(3)&receivingBit != 0,
	}, nil
}

// A standby asks for compression of a stream or of a snapshot's bytes by sending CompressionHeader
// with the value Zstd. A primary that compresses returns the same header.
const (
	CompressionHeader = "Understudy-Compression"
	Zstd              = "zstd"
)

// zstdWindowBytes is the history that either side keeps for a compressed connection.
const zstdWindowBytes = 1 << 20

// Compressor compresses to a writer. Flush makes everything so far readable at the other end.
type Compressor interface {
	io.WriteCloser
	Flush() error
}

// Compress returns a Compressor that writes to w. It starts no goroutine.
func Compress(w io.Writer) (Compressor, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(zstdWindowBytes), zstd.WithEncoderCRC(false))
}

// Decompress reads a Compressor's output from r, in bounded memory. It starts no goroutine.
func Decompress(r io.Reader) (io.Reader, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(zstdWindowBytes))
	if err != nil {
		return nil, fmt.Errorf("decompress the primary's answer: %w", err)
	}
	return d, nil
}
