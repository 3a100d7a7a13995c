package replay

import (
	"fmt"
	"math/rand/v2"
)

// schedule is the rule by which a run chooses its turns. A uniform choice seldom lets one goroutine
// fall far behind, which many races need. Ranks do that; see Burckhardt et al., "A Randomized
// Scheduler with Probabilistic Guarantees of Finding Bugs".
type schedule struct {
	ranked      bool   // each goroutine has a random rank, and the highest runs first
	demoteOneIn uint64 // one turn in so many gives its goroutine the lowest rank; 0 for none
	yieldOneIn  uint64 // one lock in so many ends the turn; 0 for none
}

func scheduleOf(seed uint64) (s schedule) {
	random := rand.New(rand.NewPCG(seed, 0))
	switch random.IntN(5) {
	case 0:
	case 1, 2:
		s.ranked = true
	default:
		s.ranked = true
		s.demoteOneIn = 1 << (8 + random.IntN(8))
	}
	if random.IntN(2) == 0 {
		s.yieldOneIn = []uint64{2, 4, 8, 32}[random.IntN(4)]
	}
	return s
}

func (s schedule) String() string {
	text := "uniform choice"
	switch {
	case s.demoteOneIn != 0:
		text = fmt.Sprintf("ranks that change at 1 turn in %d", s.demoteOneIn)
	case s.ranked:
		text = "fixed ranks"
	}
	if s.yieldOneIn != 0 {
		text += fmt.Sprintf(", and 1 lock in %d ends a turn", s.yieldOneIn)
	}
	return text
}
