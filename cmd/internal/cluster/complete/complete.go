package complete

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication"
)

// Missing returns the replicas that this node should have as a voter, and that are not complete.
func Missing(set *groups.Set) (list []api.IncompleteReplica) {
	last := uint64(set.TryCount())
	statuses := set.Statuses()
	for _, s := range statuses {
		if len(s.Voters) > 0 && !slices.Contains(slices.Concat(s.Voters, s.OutgoingVoters), set.Self()) {
			continue
		}
		reason := missingEntries(set, s)
		if reason == "" {
			reason = missingMessages(set, s.Group)
		}
		if reason != "" {
			list = append(list, api.IncompleteReplica{Group: s.Group, Reason: reason, Blocked: s.Durability.Obstacle != ""})
		}
	}
	// An emptied node learns of added groups from the system group. Their other voters would count on it before it opens them.
	for id := uint64(len(statuses)); id <= last; id++ {
		list = append(list, api.IncompleteReplica{Group: id, Reason: "it is not open yet"})
	}
	return list
}

// MissingOrDamaged is Missing, and adds all other replicas while the node has a damaged file, because the groups
// share their files.
func MissingOrDamaged(set *groups.Set, found *damage.Registry) []api.IncompleteReplica {
	list := Missing(set)
	if status := found.Status(); len(status.Files)+len(status.Unreadable) == 0 {
		return list
	}
	for _, r := range set.Locals() {
		if api.FindIncomplete(list, r.ID) == nil {
			list = append(list, api.IncompleteReplica{Group: r.ID, Reason: "its node has damaged or unreadable files"})
		}
	}
	return list
}

// HasState reports whether this node has a group's state, and so knows which messages of streams it
// should have.
func HasState(set *groups.Set, group uint64) bool {
	s := set.Status(group)
	return set.Replica(group) != nil && !s.Remote && missingEntries(set, s) == ""
}

func missingEntries(set *groups.Set, s replication.Status) string {
	switch d := s.Durability; {
	case d.Obstacle != "":
		return "it has lost data, and cannot catch up because " + d.Obstacle
	case d.Doubtful:
		return "it may have lost entries, and is catching up"
	case set.AwaitedSnapshot([]uint64{s.Group}) != nil:
		return "it waits for a snapshot"
	}
	return ""
}

func missingMessages(set *groups.Set, group uint64) string {
	r, local := set.Local(group)
	if !local {
		return ""
	}
	var missing uint64
	for _, gap := range r.State.Files().Lacking() {
		missing += gap.To - gap.From
	}
	if missing == 0 {
		return ""
	}
	return fmt.Sprintf("%d messages of streams are still to be copied", missing)
}

// Filling tracks a node that copies the data of an existing cluster, until its replicas are complete
// for the first time. Its probes fail meanwhile, so that an orchestrator replaces no other volume.
// Later damage fails no probe, because it could take all nodes out of service at once.
type Filling struct {
	Joined bool // this process has joined with an empty data directory; set before the first call
	done   atomic.Bool
}

// Reason returns the reason why the node is not filled yet, or "". ready returns its readiness.
func (f *Filling) Reason(set *groups.Set, ready func() error) string {
	if f.done.Load() || (!f.Joined && !set.Node().HadAmnesia()) {
		return ""
	}
	if err := ready(); err != nil {
		return fmt.Sprintf("%v: %v", api.ErrFilling, err)
	}
	for _, r := range Missing(set) {
		if !r.Blocked { // waiting would not help
			return fmt.Sprintf("%v: group %d: %s", api.ErrFilling, r.Group, r.Reason)
		}
	}
	f.done.Store(true)
	return ""
}
