package failover

// Promotion is what a standby without automatic failover knows when an operator asks for its promotion. In each
// field, the zero value is one that needs force.
type Promotion struct {
	Primary PrimaryState
	Copy    CopyState
	// Unaware is the result of the function of that name.
	Unaware string
	// Rivals names the other standbys, unless this one is the primary's successor.
	Rivals string
	// WeakVhost is a vhost whose replication mode is not sync, or lets the primary continue alone.
	WeakVhost string
}

// PrimaryState is what a standby has last heard from its primary.
type PrimaryState uint8

// The states of a standby's primary.
const (
	PrimaryAnswers  PrimaryState = iota // a node answers at one of its addresses, if only with a refusal
	PrimaryRejected                     // none answers, and the last answer rejected this standby's credentials
	PrimarySilent                       // none answers
)

// CopyState says whether a standby has every message that its primary can have confirmed.
type CopyState uint8

// The states of a standby's copy.
const (
	CopyUnverified CopyState = iota // it has not caught up since this node started, so its volumes may be older copies
	CopyIncomplete                  // it is damaged, or has stopped replaying
	CopyUnawaited                   // the primary may have confirmed messages without waiting for it
	CopyAwaited                     // the primary confirms nothing without it, and it has all that is from before that
)

// NeedsForce returns why a promotion could lose a confirmed message or let two sites confirm, or "" if it can do neither.
func (p Promotion) NeedsForce() string {
	switch {
	case p.Unaware != "":
		return "automatic failover may be on: " + p.Unaware
	case p.Rivals != "":
		return "this standby is not next in line, so first make sure that no other one is promoted: " + p.Rivals
	case p.Primary == PrimaryAnswers:
		return "the primary answers; `understudy standby switchover` changes the roles without loss"
	case p.Primary == PrimaryRejected:
		return "the primary has rejected this standby, and may have continued without it"
	case p.Copy == CopyUnverified:
		return "this node has not seen the standby catch up since it started; another node may have"
	case p.Copy == CopyIncomplete:
		return "this standby is incomplete"
	case p.WeakVhost != "":
		return "the replication mode of the vhost '" + p.WeakVhost + "' lets the primary confirm without this standby"
	case p.Copy == CopyUnawaited:
		return "the primary may have confirmed messages without waiting for this standby"
	}
	return ""
}
