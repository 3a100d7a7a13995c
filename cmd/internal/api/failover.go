package api

import (
	"errors"
	"fmt"
	"time"
)

// Failover is the state of automatic failover, as one node knows it.
type Failover struct {
	Enabled bool `json:"enabled"`
	// Protected reports that the standby takes over if the primary is lost now.
	Protected bool `json:"protected"`
	// Summary says in one sentence whether the standby would take over now, and if not, why.
	Summary string `json:"summary"`
	Reason  string `json:"reason,omitempty"`
	// NeedsStandby reports that the primary stops serving if it loses the standby now.
	NeedsStandby bool `json:"needs_standby,omitempty"`
	// NeedsClaim reports that the witness names another cluster, and this primary may not replace the
	// record without an operator.
	NeedsClaim bool `json:"needs_claim,omitempty"`
	// Since is when Protected last changed on this node, in Unix ms.
	Since        int64   `json:"since"`
	AfterSeconds float64 `json:"after_seconds"`
	Paused       bool    `json:"paused"`
	PausedUntil  int64   `json:"paused_until,omitempty"` // Unix ms
	// Active and Standby are the clusters that the witness names.
	Active  string `json:"active,omitempty"`
	Standby string `json:"standby,omitempty"`
	// LossyVhosts have a policy that makes their replication bounded or async: a failover loses up to
	// their link-max-lag.
	LossyVhosts []string        `json:"lossy_vhosts"`
	Witness     FailoverWitness `json:"witness"`
}

// FailoverWitness is the witness, as the leader of the system group last found it.
type FailoverWitness struct {
	URL string `json:"url"`
	// State is ok, unreachable, rewound (the witness's record is missing or older than before) or
	// foreign (the record is another pair's).
	State      string   `json:"state"`
	Error      string   `json:"error,omitempty"`
	ContactAge *float64 `json:"contact_age_seconds"`
	// NodeError is the reason why this node cannot write to the witness directly. State is still ok if
	// another node of the site can.
	NodeError string `json:"node_error,omitempty"`
}

// The values of FailoverWitness.State.
const (
	WitnessOK          = "ok"
	WitnessUnreachable = "unreachable"
	WitnessRewound     = "rewound"
	WitnessForeign     = "foreign"
)

// Contest is why another site may be active beside this primary.
type Contest struct {
	// Cause is restored, recovered, new (the cluster was formed without data), displaced (another
	// cluster has claimed the witness's record) or ContestBehind.
	Cause  string `json:"cause"`
	Reason string `json:"reason"`
	// Blocks reports that the node refuses clients. It does not if it has no witness.
	Blocks bool `json:"blocks"`
	// Answered reports that the witness has answered, and Active is the other cluster that it names.
	// For ContestBehind, Active is the standby.
	Answered bool   `json:"answered"`
	Active   string `json:"active,omitempty"`
}

// ContestBehind is the Cause of a primary that has lost log entries which its standby has.
const ContestBehind = "behind"

// ClaimRemedy names the command by which a primary overrides the witness's record, and ClaimRisk
// states its consequence.
const (
	ClaimCondition = "If the other site is permanently lost, or stopped and to be emptied, run here: "
	ClaimRemedy    = ClaimCondition + "understudy failover claim --force."
	ClaimRisk      = "Messages that only the other site has are then not served, and if that site is running, " +
		"both sites confirm messages until it reads the witness"
)

// StandbyRemoval is the body of a request that removes the standby.
type StandbyRemoval struct {
	// Force also removes a standby that is connected or may take over, and a former primary that is
	// not fenced.
	Force bool `json:"force,omitempty"`
}

// FailoverChange is the body of a request that changes automatic failover or the witness's record.
type FailoverChange struct {
	// AfterSeconds is how long the primary must be unreachable before a failover; 0 keeps the last value.
	AfterSeconds float64 `json:"after_seconds,omitempty"`
	// ForSeconds ends a pause after that time; 0 is until it is resumed.
	ForSeconds float64 `json:"for_seconds,omitempty"`
	// Force disables failover without the consent of the standby or the witness, or claims or clears
	// the record of another cluster.
	Force bool `json:"force,omitempty"`
}

// Check returns an error if the change does not fit a verb: enable, disable, pause, resume, claim
// or reset.
func (c FailoverChange) Check(verb string) error {
	forcible := verb == "disable" || verb == "claim" || verb == "reset"
	switch {
	case c.AfterSeconds != 0 && verb != "enable", c.ForSeconds != 0 && verb != "pause", c.Force && !forcible:
		return errors.New("after_seconds belongs to enable, for_seconds to pause, and force to disable, claim and reset")
	case c.AfterSeconds != 0 && !(c.AfterSeconds >= 3 && c.AfterSeconds <= 600):
		return fmt.Errorf("a failover after %v seconds is out of range: expected 3s to 10m", c.AfterSeconds)
	case c.ForSeconds != 0 && !(c.ForSeconds >= 1 && c.ForSeconds <= 365*24*3600):
		return fmt.Errorf("a pause of %v seconds is out of range: expected 1s to a year", c.ForSeconds)
	}
	return nil
}

// After returns AfterSeconds as a duration.
func (c FailoverChange) After() time.Duration {
	return time.Duration(c.AfterSeconds * float64(time.Second))
}

// For returns ForSeconds as a duration.
func (c FailoverChange) For() time.Duration {
	return time.Duration(c.ForSeconds * float64(time.Second))
}

// The problems of automatic failover.
const (
	ProblemExposed        = "exposed"
	ProblemFailoverPaused = "failover-paused"
	ProblemWitnessSilent  = "witness-silent"
	ProblemWitnessRewound = "witness-rewound"
	ProblemOtherSite      = "other-site-active"
	ProblemStandbyAhead   = "standby-ahead"
	ProblemCopyOfPair     = "restored-from-pair"
)
