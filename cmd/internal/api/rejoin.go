package api

// The states of a Rejoin.
const (
	RejoinNone    = "none"    // none was requested
	RejoinWaiting = "waiting" // for the former primary to be reachable and fenced
	RejoinBlocked = "blocked" // an operator has to act
	RejoinRunning = "running"
	RejoinDone    = "done"
)

// Rejoin is /api/link/rejoin: the progress of turning this cluster's former primary into its
// standby.
type Rejoin struct {
	State   string `json:"state"`
	Reason  string `json:"reason,omitempty"`  // what it waits for, why it is blocked, or what it could not export
	Former  string `json:"former,omitempty"`  // the former primary's cluster id
	Standby string `json:"standby,omitempty"` // its new cluster id
}
