package sidecartest

import (
	"strings"
	"testing"
	"time"

	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
)

// The sidecar reads the handshake itself, and may get a part of a later frame with it.
func TestFramesOfAMQP10MayBeginInTheSameReadAsTheOpen(t *testing.T) {
	withSite(t, func(s *site) {
		for _, withOpen := range []int{0, 1, 4, 9, 1000} {
			c := &peer10{Conn: s.connect(s.address), sessions: map[uint16]*session10{}, heard: map[string][]string{}}
			c.out = []byte(v10.Header)
			c.send(0, &wire.Open{ContainerID: "split", MaxFrameSize: 4096, ChannelMax: 10}, nil)
			opened := len(c.out)
			target := wire.Append(nil, &wire.Target{Address: encodedText("split")})
			c.attach(c.begin(0, 100), &wire.Attach{Name: "out", Target: target})
			go c.read()
			for rest, n := c.out, opened+withOpen; len(rest) > 0; rest, n = rest[n:], 7 {
				n = min(n, len(rest))
				_, err := c.Write(rest[:n])
				s.must(err)
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(time.Second)
			if heard := c.take(); !strings.Contains(heard, "out: attach") {
				s.Errorf("with %d bytes after the open, the client got:\n%s", withOpen, heard)
			}
			s.must(c.Close())
		}
	})
}
