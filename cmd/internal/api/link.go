package api

import (
	"fmt"
	"strings"
)

// Link is /api/link: the state of replication between clusters, as one node sees it.
type Link struct {
	// Failover is absent while automatic failover is off.
	Failover *Failover `json:"failover,omitempty"`
	// Contest is absent unless another site may be active beside this primary.
	Contest *Contest `json:"contest,omitempty"`
	// Sites has the names that the other sites have reported to this node, by cluster id.
	Sites map[string]string `json:"sites,omitempty"`
	// Roster is the replicated list of all sites. It is absent until a standby has connected.
	Roster []LinkSite `json:"roster,omitempty"`
	// SourceGeneration is the generation of a standby's primary.
	SourceGeneration uint64 `json:"source_generation,omitempty"`

	Role              string       `json:"role"` // primary, standby, promoted
	Cluster           string       `json:"cluster"`
	Generation        uint64       `json:"generation"`                   // the number of promotions in the cluster's history
	GenerationCluster string       `json:"generation_cluster,omitempty"` // the cluster that was promoted last
	Source            string       `json:"source,omitempty"`             // the UUID of the primary, or of the former primary
	Fenced            bool         `json:"fenced"`
	FencedReason      string       `json:"fenced_reason,omitempty"`
	SplitBrain        bool         `json:"split_brain_suspected"`
	SplitBrainReason  string       `json:"split_brain_reason,omitempty"`
	Groups            []LinkGroup  `json:"groups"`
	Sources           []LinkSource `json:"sources"` // the primary's nodes, as this node sees them
	Readers           []LinkReader `json:"readers"` // standbys that have contacted this node since its start
	Holds             []LinkHold   `json:"holds"`   // the log that this node retains for standbys
	Level             LinkLevel    `json:"level"`
	// Switch is the current or the last switchover; null if there was none.
	Switch *LinkSwitch `json:"switch"`
}

// LinkSwitch is the progress of a switchover, according to the entries that this node has applied.
type LinkSwitch struct {
	ID string `json:"id"` // UUID
	// Step is draining, fencing (some groups are fenced) or fenced. The primary takes these steps, and
	// the standby replays them. Two more exist only on the standby: accepted (it is promoting itself)
	// and cancelled (this switchover will never promote it).
	Step string `json:"step"`
}

// LinkLevel describes a cluster's feature level, which a node must support to read its log.
type LinkLevel struct {
	Now   uint64 `json:"now"`   // the system group's current level
	Reads uint64 `json:"reads"` // the highest level that this node supports
	// Members is the highest level that all members support; the cluster's level never exceeds it.
	// HeldBy names those that support less than this node.
	Members uint64 `json:"members"`
	HeldBy  string `json:"held_by,omitempty"`
}

// LinkPosition is a position in the primary's log.
type LinkPosition struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Stamp int64  `json:"stamp"` // the entry's time, Unix ms
	Hash  string `json:"hash"`  // the rolling hash of all entries up to it, 16 hexadecimal digits
}

// LinkGroup is the replication progress of one Raft group on a standby, as this node knows it.
type LinkGroup struct {
	Group    uint64       `json:"group"`
	Role     string       `json:"role"`
	State    string       `json:"state"` // idle, seeding, following, waiting, halted
	Position LinkPosition `json:"position"`
	// LagEntries counts the entries that the primary is known to have and this node has not applied.
	// LagSeconds is the age of the oldest of them. While no node of the primary can confirm its
	// position (it is unreachable, or cut off from its own cluster), LagSeconds is the time since one
	// last did, or since this node started. Both are 0 unless the cluster is a standby.
	LagEntries uint64   `json:"lag_entries"`
	LagSeconds float64  `json:"lag_seconds"`
	ContactAge *float64 `json:"contact_age_seconds"` // null before the first answer
	// CompleteAge is the time since this node last provably had everything that the primary had
	// committed. A promotion now would report that moment as missing_since. It is null if unknown, or
	// if the cluster is not a standby.
	CompleteAge *float64 `json:"complete_age_seconds"`
	SourceNode  string   `json:"source_node,omitempty"`
	Mismatches  uint64   `json:"mismatches"`
	Error       *string  `json:"error"`
}

// LinkSource is a node of the primary.
type LinkSource struct {
	Address    string   `json:"address"`
	ContactAge *float64 `json:"contact_age_seconds"`
	Role       string   `json:"role,omitempty"`
	Fenced     bool     `json:"fenced"`
	Error      string   `json:"error,omitempty"`
	// Hold describes the log that the primary's node retains for this standby, as last reported.
	Hold *LinkHold `json:"hold,omitempty"`
}

// LinkReader is a standby that reads this node's log.
type LinkReader struct {
	Name      string           `json:"name"`
	Standby   string           `json:"standby,omitempty"`
	Idle      float64          `json:"idle_seconds"`
	Positions []ReaderPosition `json:"positions"`
}

// ReaderPosition is a standby's position in the log of one group.
type ReaderPosition struct {
	Group  uint64 `json:"group"`
	Index  uint64 `json:"index"`
	Behind uint64 `json:"behind_entries"`
}

// LinkHold describes the log that a node retains for a standby.
type LinkHold struct {
	Name    string  `json:"name"`
	State   string  `json:"state"` // reserved, extended, lost
	Holding bool    `json:"holding"`
	Reason  string  `json:"reason,omitempty"`
	Silent  float64 `json:"silent_seconds"`
	Held    int64   `json:"held_bytes"`
	Left    int64   `json:"left_bytes"` // -1: not known
	Level   uint64  `json:"level"`      // the feature level that all members of the standby read
}

// Promotion is /api/link/promotion, and the response to a forced or planned promotion. It records
// this node's knowledge at the moment when replication ended.
type Promotion struct {
	Kind              string           `json:"kind"` // forced, planned, automatic or revived
	Cluster           string           `json:"cluster"`
	Source            string           `json:"source"`
	Generation        uint64           `json:"generation"`
	At                int64            `json:"at"` // Unix ms, this node's clock
	Groups            []PromotionGroup `json:"groups"`
	SessionsLive      int              `json:"sessions_live"`
	FencesDelivered   map[string]bool  `json:"fence_delivered,omitempty"` // by address of the former primary
	NothingCanMissing bool             `json:"nothing_can_be_missing"`    // a switchover's fences prove that nothing was lost
	// FragmentedVhosts lists the vhosts in which the promotion may have lost or duplicated messages of
	// any age that were last pulled between their fragments, unless their confirms waited for this
	// standby.
	FragmentedVhosts []string `json:"fragmented_vhosts,omitempty"`
	// CompleteUntil is the time before which everything that either site confirmed is present here, in
	// Unix ms. It is absent if unknown.
	CompleteUntil *int64 `json:"complete_until,omitempty"`
	// Incomplete says why messages of any age may be missing, as LinkPlan.Incomplete did.
	Incomplete string `json:"incomplete,omitempty"`
}

// PromotionRevived is the Kind of a fenced cluster's promotion. Source is the cluster that was given
// up as lost, At is 0, and there are no Groups.
const PromotionRevived = "revived"

// PullWarning returns a warning that the promotion may have lost or duplicated messages of
// fragmented vhosts, or "" if there are no such vhosts.
func (p *Promotion) PullWarning() string {
	if len(p.FragmentedVhosts) == 0 {
		return ""
	}
	return "Older messages that were last pulled between fragments may be missing or duplicated too, unless link-confirm was sync. " +
		"Fragmented vhosts: " + strings.Join(p.FragmentedVhosts, ", ") + "."
}

// PromotionGroup has the last entry that a group replicated before the promotion, and bounds on the
// data that was lost after it.
type PromotionGroup struct {
	Group    uint64       `json:"group"`
	Position LinkPosition `json:"position"`
	// Fingerprint is the hash of the state just before the promotion. It is the same on all nodes, and
	// equals the primary's at that entry.
	Fingerprint string `json:"fingerprint"`
	// LagEntries counts the missing entries that the primary was known to have at the last contact.
	LagEntries  uint64   `json:"lag_entries"`
	LastContact *int64   `json:"last_contact"` // Unix ms; null if there was none since the node started
	ContactAge  *float64 `json:"contact_age_seconds"`
	// MissingSince is the time before which everything that the primary confirmed is present here. It
	// is in Unix ms on this node's clock, so allow for clock skew when comparing it with another
	// host's time. It is null if unknown. After a switchover nothing is missing.
	MissingSince *int64 `json:"missing_since"`
	Sessions     int    `json:"sessions_live"`
}

// Switchover is the body of a request for a switchover.
type Switchover struct {
	DrainSeconds float64 `json:"drain_seconds"` // from 0 to DrainSecondsMax
}

// DrainSecondsMax limits a switchover's wait for consumers to settle their deliveries, so that the
// later steps fit into a switchover's timeout of two minutes.
const DrainSecondsMax = 100

// Check returns an error if the drain time is out of range.
func (s Switchover) Check() error {
	if !(s.DrainSeconds >= 0 && s.DrainSeconds <= DrainSecondsMax) { // this form also rejects NaN
		return fmt.Errorf("the drain time is %v seconds, and must be from 0 to %d", s.DrainSeconds, DrainSecondsMax)
	}
	return nil
}

// LinkPlan is /api/link/plan: what a standby can do now, and what that would lose.
type LinkPlan struct {
	// Failover is absent while automatic failover is off.
	Failover *Failover `json:"failover,omitempty"`

	Role string `json:"role"`
	// Source is the primary's cluster name or, if it has none, the beginning of its id.
	Source string `json:"source"`
	// Planned reports whether a lossless switchover is possible. If not, Missing lists the unmet
	// conditions.
	Planned bool     `json:"planned"`
	Missing []string `json:"missing"`
	// Silent is the number of seconds since any node of the primary replied; null if none ever has.
	Silent *float64 `json:"silent_seconds"`
	// Refused says that the primary is running, but refuses this standby.
	Refused bool `json:"refused,omitempty"`
	// Loss bounds the loss of a forced promotion: the messages that the primary confirmed in the last
	// Loss seconds. It is null if unknown.
	Loss   *float64   `json:"loss_seconds"`
	Groups []LinkLoss `json:"groups"`
	// CompleteUntil is the time before which a forced promotion keeps everything that either site
	// confirmed, in Unix ms. It is absent if unknown.
	CompleteUntil *int64 `json:"complete_until,omitempty"`
	// Fenced reports that a forced promotion would revive this fenced cluster. That keeps everything
	// that was confirmed here, and nothing that was confirmed by GivesUp, the cluster that replaced it.
	Fenced  bool   `json:"fenced,omitempty"`
	GivesUp string `json:"gives_up,omitempty"`
	// Running reports whether this node is executing a promotion in the background, as requested with
	// wait=false. Error is the failure of the last such request.
	Running bool        `json:"running"`
	Error   string      `json:"error,omitempty"`
	Switch  *LinkSwitch `json:"switch"` // as in /api/link
	// Next is the command that makes this site serve. It is absent if the site serves.
	Next *NextCommand `json:"next,omitempty"`
	// SourceSite is the primary's setting site-name, if it has one. It then replaces Source.
	SourceSite string `json:"source_site,omitempty"`
	// Incomplete says why this standby cannot serve all that it has replayed. The loss is then unknown.
	Incomplete string `json:"incomplete,omitempty"`
	// Connections is absent if this cluster is no standby, or one of its groups does not answer.
	Connections *PlanConnections `json:"connections,omitempty"`
}

// PlanConnections counts the primary's client connections, as far as the standby has replayed them.
type PlanConnections struct {
	Exact    int `json:"exact"`    // a sidecar resumes them
	Noticing int `json:"noticing"` // their applications must reconnect
	// Stranded connections have a sidecar that cannot reach the standby. Those of Unverified have not reported on that.
	Stranded   int `json:"stranded,omitempty"`
	Unverified int `json:"unverified,omitempty"`
	// StrandedSidecars and UnverifiedSidecars count running sidecars in the same way, also those without a connection.
	StrandedSidecars   int `json:"stranded_sidecars,omitempty"`
	UnverifiedSidecars int `json:"unverified_sidecars,omitempty"`
	// StrandedHosts has some hosts of the stranded connections and sidecars.
	StrandedHosts []string `json:"stranded_hosts,omitempty"`
	// RecentDirectHosts is a lower bound of the hosts that have closed a connection without a sidecar in the last hour.
	RecentDirectHosts int `json:"recent_direct_hosts,omitempty"`
}

// LinkLoss is the data of one group that a forced promotion would lose.
type LinkLoss struct {
	Group      uint64   `json:"group"`
	State      string   `json:"state"`
	LagEntries uint64   `json:"lag_entries"`  // entries that the primary is known to have and this node does not
	Seconds    *float64 `json:"loss_seconds"` // null if unknown
}

// StandbyReason is the text with which a standby refuses clients and changes.
const StandbyReason = "standby, not promoted"

// ModeParameter is the global parameter with the cluster's replication mode. It has the keys of a link-confirm policy.
const ModeParameter = "replication-mode"

// OnLossBlock means that confirms wait for a lost standby without a limit.
const OnLossBlock = "block"

// VhostMode is a row of /api/link/modes.
type VhostMode struct {
	Vhost string `json:"vhost"`
	Mode  string `json:"mode"` // async, bounded or sync; unknown if the vhost's Raft group does not answer
	// OnLoss is OnLossBlock or degrade(TIME). It is empty in the mode async, and for the default of automatic failover.
	OnLoss string `json:"on_loss,omitempty"`
	// InForce is async while confirms do not wait for a standby despite Mode. Only a primary can know that they wait.
	InForce string `json:"in_force"`
	Policy  string `json:"policy,omitempty"`  // the policy that overrides the cluster's mode
	Standby string `json:"standby,omitempty"` // the standby for which confirms wait
	// Fragmented is set for a vhost in several Raft groups.
	Fragmented bool `json:"fragmented,omitempty"`
}
