package simnet

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	lostPacketBytes = 1400
	// firstRetransmission is Linux's shortest timeout. It doubles with each further loss of a packet.
	firstRetransmission = 200 * time.Millisecond
	lastRetransmission  = 2 * time.Minute
)

// loss drops a share of a path's packets.
type loss struct {
	share  float64
	random *rand.Rand
}

// LosePackets loses a random share, below 1, of the packets in one direction until lift is called. As in TCP, the data
// arrives late, and holds up what follows it on its connection. Further calls of lift do nothing.
func (n *Network) LosePackets(from, to string, share float64, seed uint64) (lift func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.path(n.machine(from), n.machine(to))
	added := &loss{share, rand.New(rand.NewPCG(seed, 0))}
	p.losses = append(p.losses, added)
	return sync.OnceFunc(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		p.losses = slices.DeleteFunc(p.losses, func(l *loss) bool { return l == added })
	})
}

func (p *path) losesPacket() bool {
	return slices.ContainsFunc(p.losses, func(l *loss) bool { return l.random.Float64() < l.share })
}

// retransmissionTime returns the time that lost packets add to a write.
func (p *path) retransmissionTime(bytes int) (longest time.Duration) {
	for ; len(p.losses) > 0 && bytes > 0; bytes -= lostPacketBytes {
		if bytes > lostPacketBytes && !p.losesPacket() { // the next packet reveals a first loss, which costs no timeout
			continue
		}
		var waited time.Duration
		for timeout := firstRetransmission; timeout < lastRetransmission && p.losesPacket(); timeout *= 2 {
			waited += timeout
		}
		longest = max(longest, waited)
	}
	return longest
}
