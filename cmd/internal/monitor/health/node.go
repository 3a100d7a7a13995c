package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/panics"
)

// panicShownFor is how long a panic stays a problem.
const panicShownFor = 24 * time.Hour

func shortages(f *Facts) (found []api.Problem) {
	add := func(id, what, why, remedy string) {
		found = append(found, api.Problem{ID: id, Severity: api.Critical, Node: f.name(), What: what + f.name(), Why: why, Remedy: remedy})
	}
	if r := f.Memory; r.Alarm {
		add(api.ProblemMemory, "Memory alarm on ",
			fmt.Sprintf("It uses %s, and --memory-high allows %s. Its publishers are blocked.", size(r.Bytes), size(r.Limit)),
			"Consume or purge queues, or give the node more memory.")
	}
	if r := f.Disk; r.Alarm {
		add(api.ProblemDisk, "Low disk space on ",
			fmt.Sprintf("%s are free, and --disk-free-min requires %s. Its publishers are blocked.", size(r.Bytes), size(r.Limit)),
			"Free space on the volume of the data directory, or consume or purge queues.")
	}
	if f.ReadOnly != "" {
		add(api.ProblemReadOnly, "Writes have stopped on ", sentence("The reason: "+f.ReadOnly),
			"Free space on the volume of the data directory. The node then resumes automatically.")
	}
	return found
}

func stoppedGroups(f *Facts) (found []api.Problem) {
	for _, g := range f.Groups {
		if g.Error == "" || f.excluded() {
			continue
		}
		p := api.Problem{
			ID: api.ProblemGroupStopped, Severity: api.Critical, Node: f.name(), About: fmt.Sprintf("group %d", g.ID),
			What: fmt.Sprintf("Group %d has stopped on %s", g.ID, f.name()), Why: g.Error,
			Remedy: "Restart the node. If that does not help, remove it from the cluster and join it again with an empty data directory.",
		}
		if strings.Contains(g.Error, ", command id ") {
			p.Remedy = "If another replica has applied the entry, replace this node. If none has, add the command id to the file " +
				"skip-commands of every node and standby node, and restart them: see docs/troubleshooting.md."
		}
		found = append(found, p)
	}
	return found
}

func stalledGroups(f *Facts) []api.Problem {
	var groups []uint64
	var entries []string
	for _, g := range f.Groups {
		if g.StalledAt != 0 {
			groups, entries = append(groups, g.ID), append(entries, fmt.Sprintf("entry %d of group %d", g.StalledAt, g.ID))
		}
	}
	if len(groups) == 0 {
		return nil
	}
	about := counted("group", groups)
	return []api.Problem{{
		ID: api.ProblemGroupStalled, Severity: api.Critical, Node: f.name(), About: about,
		What:   counted("Group", groups) + plural(len(groups), " is", " are") + " stalled on " + f.name(),
		Why:    "Applying " + list(entries) + " has not finished for seconds. Clients of the affected vhosts wait.",
		Remedy: "Check the node's disk and CPU. A restart applies the entry again: see docs/troubleshooting.md.",
	}}
}

func damagedStreams(f *Facts) (found []api.Problem) {
	for name, n := range f.LostMessages {
		found = append(found, api.Problem{
			ID:       api.ProblemStreamLost,
			Severity: api.Critical,
			About:    name,
			What:     fmt.Sprintf("The stream %s has lost %d messages", name, n),
			Why:      "No node has an intact copy. Readers that reach them are cancelled, and new backups and standbys omit them.",
			Remedy: "If another site exists, keep it connected: the node requests them there every minute. " +
				"Start readers after the gap: the nodes' logs have the offsets. An older backup may contain the messages.",
		})
	}
	return found
}

func recentPanics(f *Facts) (found []api.Problem) {
	for scope, s := range f.Panics {
		if scope == panics.Apply || f.Now.Sub(s.Last) > panicShownFor { // a stopped group is a problem of its own
			continue
		}
		found = append(found, api.Problem{
			ID: api.ProblemPanic, Severity: api.Warning, Node: f.name(), About: string(scope),
			What:   fmt.Sprintf("%s recovered from a panic (%s)", f.name(), scope),
			Why:    fmt.Sprintf("%d since the node started, the last at %s: %s", s.Count, s.Last.UTC().Format(time.RFC3339), s.Value),
			Remedy: `This is a bug in Understudy. Report it with the stack: search the node's log for "recovered from a panic".`,
		})
	}
	return found
}

func failingTasks(f *Facts) (found []api.Problem) {
	for _, t := range f.FailingTasks {
		found = append(found, api.Problem{
			ID: api.ProblemTaskFailing, Severity: api.Warning, Node: f.name(), About: t.Name,
			What:   fmt.Sprintf("the background task %q keeps failing on %s", t.Name, f.name()),
			Why:    fmt.Sprintf("Every attempt since %s has failed: %v", t.Since.UTC().Format(time.RFC3339), t.Err),
			Remedy: "Solve the other problems first, and then the cause that the error names. The node retries by itself.",
		})
	}
	return found
}
