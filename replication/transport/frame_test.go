package transport

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestFramesAreReassembledFromReadsOfAnySize(t *testing.T) {
	var stream bytes.Buffer
	var payloads [][]byte
	random := rand.NewChaCha8([32]byte{})
	for _, n := range []int{
		0, 1, readFirst - 3*prefixBytes - 5, 100, readFirst, readAheadBytes - 1000, 2000, 3 * readAheadBytes, 0, 2 * readAheadBytes, 7,
	} {
		p := make([]byte, n)
		_, _ = random.Read(p)
		payloads = append(payloads, p)
		_ = writeFrame(&stream, Frame{Kind: Batch, Payload: p})
	}
	stream.WriteString("end")
	for _, size := range []int{97, readFirst, readAheadBytes + 1, stream.Len()} {
		var reads []io.Reader
		for b := range slices.Chunk(stream.Bytes(), size) {
			reads = append(reads, bytes.NewReader(b))
		}
		fr := newFrameReader(io.MultiReader(reads...))
		for i, want := range payloads {
			if f, err := fr.next(); err != nil || !bytes.Equal(f.Payload, want) {
				t.Fatalf("%d bytes a read: frame %d has %d bytes, want %d: %v", size, i, len(f.Payload), len(want), err)
			}
		}
		if _, err := fr.next(); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%d bytes a read: an end within a frame: %v", size, err)
		}
	}
}
