package simtest

import (
	"fmt"
	"sync"

	"github.com/understudy-mq/understudy/internal/simnet"
)

// road leads from a node of the standby to a node of the source.
type road struct{ standby, source int }

func standbyName(node int) string { return fmt.Sprintf("standby-%d", node) }
func sourceName(node int) string  { return fmt.Sprintf("source-%d", node) }

// network connects the standby with the source.
type network struct {
	*simnet.Network
	mu   sync.Mutex
	heal map[road]func() // of the roads that are cut
}

func newNetwork() *network { return &network{Network: simnet.New(0), heal: map[road]func(){}} }

// set cuts a road, or opens it.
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
