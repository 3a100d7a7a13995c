package health

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// A resource is filling if it is half used and its alarm is due within fillingNotice, or if
	// the alarm would follow a growth of the node's data by 1/fillingShare.
	fillingNotice = time.Hour
	fillingShare  = 10
)

// fillingResources warns before the memory or disk alarm.
func fillingResources(f *Facts) (found []api.Problem) {
	add := func(id, what string, use *api.ResourceUse, remedy string) {
		if use != nil && filling(use) {
			found = append(found, api.Problem{
				ID: id, Severity: api.Warning, Node: f.name(), What: what + f.name(), Why: whyFilling(use), Remedy: remedy,
			})
		}
	}
	if f.Capacity != nil && !f.Memory.Alarm {
		add(api.ProblemMemoryFilling, "Memory is running out on ", f.Capacity.Memory,
			"Start consumers, limit or purge the largest queues, or give the node more memory.")
	}
	if f.Capacity != nil && !f.Disk.Alarm {
		add(api.ProblemDiskFilling, "Disk space is running out on ", f.Capacity.Disk,
			"Start consumers, limit or purge the largest queues, or enlarge the volume of the data directory.")
	}
	return found
}

func filling(use *api.ResourceUse) bool {
	left := use.LimitBytes - use.UsedBytes
	if left <= 0 || left > use.UsedBytes { // beyond the limit, the alarm is reported or has just ended
		return false
	}
	var own int64
	for _, p := range use.Parts {
		if p.Name != api.OtherUse {
			own += p.Bytes
		}
	}
	return left < own/fillingShare || (use.SecondsLeft != nil && *use.SecondsLeft < fillingNotice.Seconds())
}

func whyFilling(use *api.ResourceUse) string {
	why := fmt.Sprintf("%s are in use, and publishers are blocked at %s.", size(use.UsedBytes), size(use.LimitBytes))
	if use.SecondsLeft != nil && *use.SecondsLeft < (24*time.Hour).Seconds() {
		why += fmt.Sprintf(" At the current rate, that is in %v.", rounded(*use.SecondsLeft))
	}
	if len(use.Queues) > 0 {
		q := use.Queues[0]
		why += fmt.Sprintf(" The largest queue is %q in the vhost %q, with %s.", q.Name, q.Vhost, size(q.Bytes))
	}
	return why
}

// addCapacity adds each node's use of memory and disk to the verdict.
func (v *Verdict) addCapacity(f *Facts) {
	v.capacity = f.Capacity
	for i, m := range f.Members {
		if m.ID == f.Self {
			v.Nodes[i].Capacity = f.Capacity
		} else if m.Report != nil && v.Nodes[i].Answers() {
			v.Nodes[i].Capacity = m.Report.Capacity
		}
	}
}
