package feature

// Gate is a change of behaviour. Its value is the feature level from which the change applies. The
// zero Gate is open at every level.
type Gate uint64

// In reports whether the change applies in a group that has the given feature level.
func (g Gate) In(level uint64) bool { return level >= uint64(g) }

// Level returns the lowest feature level at which the change applies.
func (g Gate) Level() uint64 { return uint64(g) }

// Floor is the lowest feature level at which a group serves. A log of a lower level is only replayed, so
// only the state machine asks for a gate at or below it.
const Floor = 7

// FloorRelease is the first release that supports Floor. The nodes, standbys and sidecars of earlier ones are refused.
const FloorRelease = "0.7.0"
