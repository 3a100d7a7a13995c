package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/events"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	alarmInterval = 500 * time.Millisecond // the interval between readings of memory and disk
	alarmAgain    = 2 * time.Second        // the minimum time between proposals of this node's alarms
)

// alarms watches the node's memory and disk, and blocks publishers when they run short.
type alarms struct {
	groups *groups.Set
	flow   *session.Flow
	events *events.Hub // may be nil
	log    *slog.Logger
	gauges alarm.Gauges
	now    atomic.Uint32 // alarm.Alarms

	configured alarm.Limits
	changed    atomic.Pointer[alarm.Limits] // replaces configured, unless it is nil

	mu   sync.Mutex // held during an evaluation
	told time.Time  // when the alarms were last proposed to the system group

	blockedVhosts int // the number of blocked vhosts that was last logged
}

func (a *alarms) limits() alarm.Limits { return *cmp.Or(a.changed.Load(), &a.configured) }

// edit changes the memory and disk limits for the next evaluation, and returns them.
func (a *alarms) edit(change func(*alarm.Limits)) alarm.Limits {
	a.mu.Lock()
	defer a.mu.Unlock()
	limits := a.limits()
	change(&limits)
	a.changed.Store(&limits)
	return limits
}

// Own returns the alarms that this node has raised.
func (a *alarms) Own() alarm.Alarms { return alarm.Alarms(a.now.Load()) }

// evaluate reads the gauges, replicates the alarms, and blocks or unblocks publishers.
func (a *alarms) evaluate() {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.gauges()
	r.DiskFull, _ = a.groups.Node().ReadOnly()
	before := a.Own()
	own := a.limits().Evaluate(before, r)
	if own != before {
		a.now.Store(uint32(own))
		a.events.Alarms(before.Names(), own.Names())
		a.log.Warn("this node's alarms have changed", "alarms", own.Names(), "before", before.Names(), "memory_used", r.MemoryUsed,
			"memory_limit", a.limits().MemoryBytes(r), "disk_free", r.DiskFree, "disk_free_limit", a.limits().DiskBytes(r))
	}
	var nodes []core.NodeInfo
	a.groups.View(groups.System, func(m *core.Machine) { nodes = m.Nodes() })
	a.proposeAlarms(own, nodes)
	reason, byVhost := a.blocked(own, nodes)
	if len(byVhost) != a.blockedVhosts {
		a.blockedVhosts = len(byVhost)
		a.log.Warn("alarms on other nodes block the publishers of some vhosts", "vhosts", len(byVhost))
	}
	a.flow.SetAlarmed(byVhost)
	switch was := a.flow.All(); {
	case was == reason:
	case reason != "":
		a.log.Warn("publishers on this node are blocked", "reason", reason)
	default:
		a.log.Info("publishers on this node are unblocked")
	}
	a.flow.SetAll(reason)
}

// blocked returns why all of this node's publishers are blocked, or else those of some vhosts.
func (a *alarms) blocked(own alarm.Alarms, nodes []core.NodeInfo) (all string, byVhost map[string]string) {
	if own != 0 || !slices.ContainsFunc(nodes, func(x core.NodeInfo) bool { return x.Alarms != 0 }) {
		return own.Reason(), nil
	}
	ids := a.groups.Data()
	byGroup := map[uint64]string{}
	for _, id := range ids {
		if reason := blockReason(a.groups.Self(), own, a.groups.Status(id).Voters, nodes); reason != "" {
			byGroup[id] = reason
			all = reason
		}
	}
	if len(byGroup) == 0 || len(byGroup) == len(ids) {
		return all, nil
	}
	byVhost = map[string]string{}
	a.groups.View(groups.System, func(m *core.Machine) {
		for _, v := range m.RegisteredVhosts() {
			for _, group := range v.Groups() {
				if reason := byGroup[group]; reason != "" && !v.Buried {
					byVhost[v.Name] = reason
				}
			}
		}
	})
	return "", byVhost
}

// proposeAlarms proposes this node's alarms if the system group has different ones.
func (a *alarms) proposeAlarms(own alarm.Alarms, nodes []core.NodeInfo) {
	at := slices.IndexFunc(nodes, func(x core.NodeInfo) bool { return x.Node == a.groups.Self() })
	if at < 0 || !nodes[at].Up || nodes[at].Alarms == uint8(own) || time.Since(a.told) < alarmAgain {
		return
	}
	cmd := entry.NodeAlarm{Node: a.groups.Self(), Incarnation: nodes[at].Incarnation, Alarms: uint8(own)}
	if err := a.groups.Propose(groups.System, entry.Append(nil, &cmd)); err != nil {
		a.log.Debug("cannot record this node's alarms", "error", err)
		return
	}
	a.told = time.Now()
}

// blockReason returns why this node's publishers to a group are blocked, or "". They are blocked
// by its own alarms, and when the voters that run without an alarm are no majority.
func blockReason(self uint64, own alarm.Alarms, voters []uint64, nodes []core.NodeInfo) string {
	if own != 0 {
		return own.Reason()
	}
	well := 0
	var others alarm.Alarms
	for _, v := range voters {
		at := slices.IndexFunc(nodes, func(x core.NodeInfo) bool { return x.Node == v })
		switch {
		case v == self || at >= 0 && nodes[at].Up && nodes[at].Alarms == 0:
			well++
		case at >= 0:
			others |= alarm.Alarms(nodes[at].Alarms)
		}
	}
	if well > len(voters)/2 || len(voters) == 0 {
		return ""
	}
	return others.Reason()
}

// Metrics returns this node's alarms and their thresholds.
func (a *alarms) Metrics() telemetry.Alarms {
	r, own := a.gauges(), a.Own()
	return telemetry.Alarms{
		Memory: own&alarm.Memory != 0, Disk: own&alarm.Disk != 0, PublishersWait: a.flow.All() != "",
		MemoryLimitBytes: a.limits().MemoryBytes(r), DiskLimitBytes: a.limits().DiskBytes(r),
	}
}

// roomForSeed returns an error if the disk has no room for a snapshot, which includes all streams.
func (a *alarms) roomForSeed() error {
	r := a.gauges()
	var limit uint64
	for _, g := range a.groups.Locals() {
		limit += g.State.Files().Bytes()
	}
	minimum := a.limits().DiskBytes(r)
	if limit == 0 || r.DiskTotal == 0 || r.DiskFree >= limit+minimum {
		return nil
	}
	return fmt.Errorf("the snapshot needs %d MiB for streams, but node %d has %d MiB of disk free and must keep %d MiB: free some space, or use another node",
		limit>>20, a.groups.Self(), r.DiskFree>>20, minimum>>20)
}
