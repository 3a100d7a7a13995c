package alarms

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/events"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

const (
	alarmInterval = 500 * time.Millisecond // the interval between readings of memory and disk
	alarmAgain    = 2 * time.Second        // the minimum time between proposals of this node's alarms
)

// Options configure New.
type Options struct {
	Groups *groups.Set
	Flow   *session.Flow
	Events *events.Hub // may be nil
	Logger *slog.Logger
	Gauges alarm.Gauges
	Disk   *diskspace.Account
	Limits alarm.Limits // as configured
	// Resized gets the memory alarm's limit after the size of the memory has changed. It may be nil.
	Resized func(bytes uint64)
}

// Service watches the node's memory and disk, and blocks publishers when they run short.
type Service struct {
	groups *groups.Set
	flow   *session.Flow
	events *events.Hub // may be nil
	log    *slog.Logger
	gauges alarm.Gauges
	now    atomic.Uint32 // alarm.Alarms
	disk   *diskspace.Account

	configured alarm.Limits
	changed    atomic.Pointer[alarm.Limits] // replaces configured, unless it is nil

	mu       sync.Mutex   // held during an evaluation
	proposed alarm.Alarms // the last proposal to the system group
	told     time.Time    // the time of that proposal

	blockedVhosts int // the number of blocked vhosts that was last logged

	resized     func(bytes uint64)
	memoryTotal uint64 // at the last evaluation
}

// New returns a Service, which raises no alarm before its first evaluation.
func New(o Options) *Service {
	s := &Service{groups: o.Groups, flow: o.Flow, events: o.Events, log: o.Logger, configured: o.Limits}
	s.disk = o.Disk
	s.resized = o.Resized
	s.gauges = func() alarm.Reading { return withDisk(o.Gauges(), o.Disk.Read()) }
	return s
}

// Task returns the task that evaluates the alarms.
func (s *Service) Task() task.Task {
	t := task.Every("alarms", alarmInterval, func(context.Context) { s.Evaluate() })
	t.Wake = s.disk.Filled()
	return t
}

// Measure reads the gauges of memory and disk.
func (s *Service) Measure() alarm.Reading { return s.gauges() }

func (s *Service) limits() alarm.Limits { return *cmp.Or(s.changed.Load(), &s.configured) }

// Edit changes the memory and disk limits for the next evaluation, and returns them.
func (s *Service) Edit(change func(*alarm.Limits)) alarm.Limits {
	s.mu.Lock()
	defer s.mu.Unlock()
	limits := s.limits()
	change(&limits)
	s.changed.Store(&limits)
	setFloor(s.disk, limits)
	return limits
}

// Overrides returns the limits that an administrator has set in place of the configured ones, by
// the names of their settings.
func (s *Service) Overrides(configured alarm.Limits) map[string]string {
	values := map[string]string{}
	now := s.limits()
	if now.MemoryFixed != configured.MemoryFixed {
		values["memory-high-bytes"] = strconv.FormatUint(now.MemoryFixed, 10)
	}
	if len(now.DiskFree) == 1 && !slices.Equal(now.DiskFree, configured.DiskFree) {
		values["disk-free-min"] = strconv.FormatUint(now.DiskFree[0].Bytes, 10)
	}
	return values
}

// Own returns the alarms that this node has raised.
func (s *Service) Own() alarm.Alarms { return alarm.Alarms(s.now.Load()) }

// Evaluate reads the gauges, replicates the alarms, and blocks or unblocks publishers.
func (s *Service) Evaluate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.gauges()
	if s.resized != nil && s.memoryTotal != 0 && s.memoryTotal != r.MemoryTotal {
		s.resized(s.limits().MemoryBytes(r))
	}
	s.memoryTotal = r.MemoryTotal
	readOnly, _ := s.groups.Node().ReadOnly()
	r.DiskFull = r.DiskFull || readOnly
	before := s.Own()
	own := s.limits().Evaluate(before, r)
	if own != before {
		s.now.Store(uint32(own))
		s.events.Alarms(before.Names(), own.Names())
		s.log.Warn("this node's alarms have changed", "alarms", own.Names(), "before", before.Names(), "memory_used", r.MemoryUsed,
			"memory_limit", s.limits().MemoryBytes(r), "disk_free", r.DiskFree, "disk_free_limit", s.limits().DiskBytes(r))
	}
	var nodes []core.NodeInfo
	s.groups.View(groups.System, func(m *core.View) { nodes = m.Nodes() })
	s.proposeAlarms(own, nodes)
	reason, byVhost := s.blocked(own, nodes)
	if len(byVhost) != s.blockedVhosts {
		s.blockedVhosts = len(byVhost)
		s.log.Warn("alarms on other nodes block the publishers of some vhosts", "vhosts", len(byVhost))
	}
	s.flow.SetAlarmed(byVhost)
	switch was := s.flow.All(); {
	case was == reason:
	case reason != "":
		s.log.Warn("publishers on this node are blocked", "reason", reason)
	default:
		s.log.Info("publishers on this node are unblocked")
	}
	s.flow.SetAll(reason)
	s.tellDataGroups(own, nodes)
}

// blocked returns why all of this node's publishers are blocked, or else those of some vhosts.
func (s *Service) blocked(own alarm.Alarms, nodes []core.NodeInfo) (all string, byVhost map[string]string) {
	if own != 0 || !slices.ContainsFunc(nodes, func(x core.NodeInfo) bool { return x.Alarms != 0 }) {
		return own.Reason(), nil
	}
	ids := s.groups.Data()
	byGroup := map[uint64]string{}
	for _, id := range ids {
		if reason := blockReason(s.groups.Self(), own, s.groups.Status(id).Voters, nodes); reason != "" {
			byGroup[id] = reason
			all = reason
		}
	}
	if len(byGroup) == 0 || len(byGroup) == len(ids) {
		return all, nil
	}
	byVhost = map[string]string{}
	s.groups.View(groups.System, func(m *core.View) {
		for _, v := range m.RegisteredVhosts() {
			for _, group := range v.Groups() {
				if reason := byGroup[group]; reason != "" && !v.Deleted {
					byVhost[v.Name] = reason
				}
			}
		}
	})
	return "", byVhost
}

// proposeAlarms proposes this node's alarms if the system group has different ones.
func (s *Service) proposeAlarms(own alarm.Alarms, nodes []core.NodeInfo) {
	at := slices.IndexFunc(nodes, func(x core.NodeInfo) bool { return x.Node == s.groups.Self() })
	if at < 0 || !nodes[at].Up {
		return
	}
	// A new alarm does not wait for alarmAgain, because the other nodes can fill this node's disk in that time.
	raised := own&^s.proposed != 0
	if !raised && (nodes[at].Alarms == uint8(own) || time.Since(s.told) < alarmAgain) {
		return
	}
	cmd := entry.NodeAlarm{Node: s.groups.Self(), Incarnation: nodes[at].Incarnation, Alarms: uint8(own)}
	if err := s.groups.Propose(groups.System, entry.Append(nil, &cmd)); err != nil {
		s.log.Debug("cannot record this node's alarms", "error", err)
		return
	}
	s.told, s.proposed = time.Now(), own
}

// BlockedIn returns why this node's publishers to a group are blocked, or "".
func (s *Service) BlockedIn(group uint64) string {
	var nodes []core.NodeInfo
	s.groups.View(groups.System, func(m *core.View) { nodes = m.Nodes() })
	return blockReason(s.groups.Self(), s.Own(), s.groups.Status(group).Voters, nodes)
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
		case v == self || (at >= 0 && nodes[at].Up && nodes[at].Alarms == 0):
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
func (s *Service) Metrics() telemetry.Alarms {
	r, own := s.gauges(), s.Own()
	return telemetry.Alarms{
		Memory: own&alarm.Memory != 0, Disk: own&alarm.Disk != 0, PublishersWait: s.flow.All() != "",
		MemoryLimitBytes: s.limits().MemoryBytes(r), DiskLimitBytes: s.limits().DiskBytes(r),
	}
}
