package harness

import (
	"fmt"
	"math/rand/v2"

	"github.com/understudy-mq/understudy/internal/testing/powercut"
)

// keeps lists the percentages of unsynced writes that may survive a power cut. In half of the cuts
// none survive.
var keeps = []int{0, 0, 30, 80}

// PowerLoss counts the unsynced data that power cuts have discarded.
type PowerLoss struct {
	Cuts int
	powercut.Loss
}

// Add adds another loss.
func (l *PowerLoss) Add(more PowerLoss) {
	l.Cuts += more.Cuts
	l.Names += more.Names
	l.Blocks += more.Blocks
}

func (l PowerLoss) String() string {
	return fmt.Sprintf("%d power cuts took %d blocks and %d names", l.Cuts, l.Blocks, l.Names)
}

// CutPower kills the nodes at once, and discards some or all of their unsynced writes. The cluster
// must be Cuttable. Stopped nodes lose their unsynced writes too.
func CutPower(nodes []*Node, rng *rand.Rand) (all PowerLoss, err error) {
	kill9(nodes)
	for _, n := range nodes {
		loss, err := powercut.Cut(n.Data, rng.Uint64(), keeps[rng.IntN(len(keeps))])
		if err != nil {
			return all, fmt.Errorf("node %d: %w", n.ID, err)
		}
		all.Add(PowerLoss{1, loss})
	}
	return all, nil
}
