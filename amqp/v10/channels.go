package v10

import (
	"hash/fnv"
	"io"
	"math/bits"
)

// channelsMax is how many links, and requests under way, a connection may have at once.
const channelsMax = 4095

// channels allocates the state machine's channel numbers to a connection's links. The number is a
// hash of the link's name, unless that is taken. A resumed session thus finds a link's deliveries
// on the same channel, under the same tags.
type channels struct {
	taken [channelsMax/64 + 1]uint64 // bit n is channel n+1
	count int
	few   bool            // low numbers are preferred, because a node keeps a tunnel's channels in an array
	freed func() []uint16 // returns the channels that the state machine has closed since the last call
}

// take allocates a channel for a link name, or returns 0 if none is free.
func (c *channels) take(name string) uint16 {
	for _, n := range c.freed() {
		word := &c.taken[(n-1)/64]
		bit := uint64(1) << ((n - 1) % 64)
		c.count -= bits.OnesCount64(*word & bit)
		*word &^= bit
	}
	if c.count == channelsMax {
		return 0
	}
	h := fnv.New32a()
	_, _ = io.WriteString(h, name)
	n := int(h.Sum32() % channelsMax)
	if c.few {
		n %= 64
	}
	n = c.firstFree(n)
	c.taken[n/64] |= 1 << (n % 64)
	c.count++
	return uint16(n + 1)
}

// firstFree returns the first clear bit from n on, wrapping around. There must be one.
func (c *channels) firstFree(n int) int {
	for {
		if free := ^c.taken[n/64] >> (n % 64); free != 0 {
			n += bits.TrailingZeros64(free)
			if n < channelsMax {
				return n
			}
		}
		if n = (n/64 + 1) * 64; n >= channelsMax {
			n = 0
		}
	}
}
