package simtest

import (
	"fmt"
	"sync"

	"github.com/understudy-mq/understudy/internal/simnet"
)

// road is the network path between a node of the standby and a node of the primary.
type road struct{ standby, source int }

func standbyName(node int) string { return fmt.Sprintf("standby-%d", node) }
func sourceName(node int) string  { return fmt.Sprintf("source-%d", node) }

// network is the simulated network between the standby and the primary.
type network struct {
	*simnet.Network
	mu   sync.Mutex
	heal map[road]func() // for each cut path, the function that restores it
}

func newNetwork() *network { return &network{Network: simnet.New(0), heal: map[road]func(){}} }

// set cuts or restores the path between two nodes.
func (n *network) set(r road, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch heal := n.heal[r]; {
	case cut && heal == nil:
		n.heal[r] = n.Partition([]string{standbyName(r.standby)}, []string{sourceName(r.source)})
	case !cut && heal != nil:
		heal()
		delete(n.heal, r)
	}
}
