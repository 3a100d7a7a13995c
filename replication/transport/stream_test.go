package transport

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// slowSnapshot takes 3 s to read each chunk, so that skipping resumeBytes takes more than stallMax.
type slowSnapshot struct {
	data []byte
	at   map[int]func() // called once, after the chunk with this number is written
}

func (s slowSnapshot) WriteTo(w io.Writer) (int64, error) {
	for i, chunk := range slices.Collect(slices.Chunk(s.data, chunkBytes)) {
		time.Sleep(3 * time.Second)
		if _, err := w.Write(chunk); err != nil {
			return 0, err
		}
		if fault := s.at[i]; fault != nil {
			delete(s.at, i)
			fault()
		}
	}
	return int64(len(s.data)), nil
}

func TestASnapshotTransferResumesOnANewConnection(t *testing.T) {
	data := make([]byte, 24*chunkBytes+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	outage := func(d time.Duration) func(*simnet.Network) {
		return func(n *simnet.Network) { time.AfterFunc(d, n.Partition([]string{"a"}, []string{"b"})) }
	}
	for name, c := range map[string]struct {
		fault   func(*simnet.Network)
		resumes bool
	}{
		"a reset":        {func(n *simnet.Network) { n.Reset("a", "b") }, true},
		"a short outage": {outage(time.Minute), true},
		"a long outage":  {outage(time.Hour), false},
	} {
		replay.Test(t, func(t *testing.T) {
			network := simnet.New(time.Millisecond)
			a, b := pair(t, func(a, b *end) {
				a.opts.Network, a.opts.Listen = network.Host("a"), "a:1"
				b.opts.Network, b.opts.Listen = network.Host("b"), "b:1"
			})
			silence := func() { time.Sleep(2 * stallMax) }
			fault := func() { c.fault(network) }
			err := a.Stream(t.Context(), 2, 7, nil, slowSnapshot{data, map[int]func(){1: silence, 18: fault, 24: fault}})
			resumed := strings.Contains(a.logged(), "a snapshot transfer resumes")
			b.mu.Lock()
			defer b.mu.Unlock()
			if (err == nil) != c.resumes || resumed != c.resumes || bytes.Equal(b.staged, data) != c.resumes || len(b.staged) == 0 {
				t.Errorf("%s: %v; the receiver has ended with %d of %d bytes", name, err, len(b.staged), len(data))
			}
		})
	}
}
