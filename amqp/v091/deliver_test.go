package v091

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

func TestABodyThatIsNotCopiedGoesInTheSameFramesAndKeepsItsPlace(t *testing.T) {
	body := make([]byte, session.PieceBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	for _, limit := range []int{uncopiedFrameBytes - 1, uncopiedFrameBytes, 131064, 1 << 20} {
		for _, size := range []int{uncopiedFrameBytes - 1, uncopiedFrameBytes, endpoint.WriteBytes - 1, endpoint.WriteBytes, len(body)} {
			var got bytes.Buffer
			s := &sender{shared: newShared(&endpoint.Status{}), outgoing: new(outgoing), w: &got, buf: []byte("before")}
			s.shared.FrameMax.Store(uint32(limit + wire.FrameOverhead))
			parts := [][]byte{body[:1000], body[1000 : size/2]}
			s.record.BodySize, s.record.Body = uint64(size), body[size/2:size]
			s.body(7, parts)
			s.buf = append(s.buf, "after"...)
			s.write()
			want := wire.AppendHeader([]byte("before"), 7, classBasic, uint64(size), nil)
			for _, part := range append(parts, s.record.Body) {
				for piece := range slices.Chunk(part, limit) {
					want = wire.AppendBody(want, 7, piece)
				}
			}
			if !bytes.Equal(got.Bytes(), append(want, "after"...)) {
				t.Errorf("%d octets in frames of %d come out otherwise", size, limit)
			}
		}
	}
}

func TestBigBodiesShareAWriteUpToItsSize(t *testing.T) {
	var got bytes.Buffer
	var want []byte
	s := &sender{shared: newShared(&endpoint.Status{}), outgoing: new(outgoing), w: &got}
	s.shared.FrameMax.Store(128 << 10)
	written := 0
	for i := range 20 {
		body := bytes.Repeat([]byte{byte(i)}, []int{5000, endpoint.WriteBytes / 4}[i%2])
		s.record.BodySize, s.record.Body = uint64(len(body)), body
		s.body(7, nil)
		want = wire.AppendBody(wire.AppendHeader(want, 7, classBasic, uint64(len(body)), nil), 7, body)
		if i%8 == 7 {
			written = len(want)
		}
		if got.Len() != written {
			t.Fatalf("%d octets are written after body %d, want %d", got.Len(), i, written)
		}
	}
	s.write()
	if !bytes.Equal(got.Bytes(), want) {
		t.Error("they come out otherwise")
	}
}
