package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/damage"
)

// repairShown is how long a repair is reported.
const repairShown = time.Hour

// damagedFiles reports the files that this node has yet to repair, or else its recent repairs.
func damagedFiles(f *Facts) []api.Problem {
	p := api.Problem{ID: api.ProblemDiskDamaged, Severity: api.Warning, Node: f.name()}
	p.Remedy = "Check the node's disk and the kernel's log. Replace the volume if damage recurs."
	files := f.Damage.Files
	if len(files) == 0 {
		if f.Damage.Repaired == 0 || f.Now.Sub(f.Damage.RepairedAt) > repairShown {
			return nil
		}
		p.ID = api.ProblemDiskRepaired
		p.What = "Damaged files were repaired on " + f.name()
		p.Why = fmt.Sprintf("Files repaired since the node started: %d. Its log names them.", f.Damage.Repaired)
		return []api.Problem{p}
	}
	first := files[max(slices.IndexFunc(files, func(x damage.File) bool { return x.Obstacle != "" }), 0)]
	p.What = "Damaged files on " + f.name()
	p.Why = fmt.Sprintf("Files to repair: %d, among them %s (%s). ", len(files), first.Path, first.Cause)
	if first.Obstacle == "" {
		p.Why += "The node is repairing them from the other replicas."
		p.Remedy = "Wait, and stop no other node meanwhile. " + p.Remedy
		return []api.Problem{p}
	}
	p.Severity = api.Critical
	p.Why += sentence("The repair waits: " + first.Obstacle)
	p.Remedy = "Start all other nodes, and keep disk space free. The repair then continues by itself."
	if len(f.Members) <= 1 {
		p.Remedy = "Consume the messages that can be read. Then restore a backup, or stop the node and run " +
			"\"understudy recover --force-new-cluster\", which keeps everything intact and lists the lost messages."
	}
	switch {
	case f.Standby:
		p.Remedy = "Keep the primary reachable, and all nodes running. If the repair still waits, " +
			"give the standby a new copy of the data: " + newSnapshotRemedy
	case len(f.Link.standbys()) > 0:
		p.Remedy = "Keep the standby connected, which supplies damaged messages. If the repair still waits, switch over to it. " +
			"Without the standby: " + p.Remedy
	}
	return []api.Problem{p}
}

// unreadableFiles reports the files that this node cannot read for another reason than damage.
func unreadableFiles(f *Facts) []api.Problem {
	files := f.Damage.Unreadable
	if len(files) == 0 {
		return nil
	}
	return []api.Problem{{
		ID: api.ProblemFileUnreadable, Severity: api.Warning, Node: f.name(),
		What:   "Unreadable files on " + f.name(),
		Why:    fmt.Sprintf("Files that cannot be read: %d, among them %s: %s.", len(files), files[0].Path, files[0].Cause),
		Remedy: "Check the files' owner and permissions, and the volume's mount. The node leaves the files as they are.",
	}}
}
