package failover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/link/wire"
)

// givenUpKept is the number of standbys that State.GivenUp remembers.
const givenUpKept = 8

// Loss is the evidence that a primary has lost log entries which a standby has. The zero Loss is none.
type Loss struct {
	Standby string `json:"standby"`
	// Divergence is zero if the evidence is the witness's record.
	Divergence wire.Divergence `json:"divergence,omitzero"`
}

// Misses reports whether the witness's record r has a guard that this node has not applied. A standby
// has replayed that guard. If the node has caught up since r was read, the cluster has lost it.
func (s *Site) Misses(r Record) bool {
	current := s.owns(r) && r.Generation == s.Generation && !s.Standby && !s.State.Claims
	return current && r.Protected() && r.Guard > s.top().Number
}

// GiveUpLoss records an operator's choice to continue without the entries of Loss.
func (st *State) GiveUpLoss() {
	all := strings.Fields(st.Loss.Standby + " " + st.GivenUp)
	st.GivenUp = strings.Join(all[:min(len(all), givenUpKept)], " ")
	st.Loss = Loss{}
}

// HasGivenUp reports whether an operator has given up the entries that only a standby has.
func (st *State) HasGivenUp(standby string) bool {
	return slices.Contains(strings.Fields(st.GivenUp), standby)
}

// Claimed reports whether the last claim that this cluster knows of was its own.
func (s *Site) Claimed() bool {
	pair := s.State.Settings.Pair
	return strings.HasPrefix(pair[strings.LastIndex(pair, "/")+1:], fmt.Sprintf("%.8s-", s.Cluster))
}
