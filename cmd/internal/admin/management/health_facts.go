package management

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	wellKnownUser = "guest" // and its password
	// acceptedParameter is the global parameter that lists the ids of accepted warnings.
	acceptedParameter = "accepted-warnings"
)

// Link is the node's part in replication between clusters.
type Link interface {
	// Facts never waits for a Raft group.
	Facts() health.Link
	// ProbeFence returns nil if the primary would accept this standby's switchover.
	ProbeFence(ctx context.Context) error
	// WithProgress adds the role and the state of a running promotion to a plan.
	WithProgress(api.LinkPlan) api.LinkPlan
	// ConfirmedFences and AdoptFences pass health.Report.Fenced from node to node.
	ConfirmedFences() []string
	AdoptFences(addresses []string)
	// Forget stops retaining the log for a reader, and reports whether it was retained.
	Forget(name string) bool
}

// facts collects what this node knows. It never waits for a stalled group.
func (c *Cluster) facts() *health.Facts {
	alarms := c.o.Gauges()
	process := telemetry.ReadProcess(c.cfg.Data)
	f := &health.Facts{
		Cluster: c.clusterFacts(), Placement: c.placementFacts(), Link: c.o.Link.Facts(), Clocks: c.clocks(), Port: c.peerPort(),
		Memory:       health.Resource{Alarm: alarms.Memory, Bytes: process.ResidentBytes, Limit: int64(alarms.MemoryLimitBytes)},
		Disk:         health.Resource{Alarm: alarms.Disk, Bytes: process.DiskFreeBytes, Limit: int64(alarms.DiskLimitBytes)},
		Certificates: c.Certificates(), Guest: c.hasGuest(), Accepted: c.acceptedWarnings(),
		Bridges: c.o.Bridges.Status(), LostMessages: c.lost(), BackupAgeMax: c.cfg.BackupAgeLimit(),
		Work: map[uint64]core.Work{}, Limits: c.o.Limits.Reached(), Panics: panics.Recorded(c.log),
		FailingTasks: c.o.Tasks.Failing(),
	}
	if full, why := c.groups.Node().ReadOnly(); full {
		f.ReadOnly = why
	}
	encryption := c.o.Encryption.Last()
	f.PlainBytes = encryption.PlainBytes
	f.KeyError = encryption.KeyError
	if c.o.LoginProbes != nil {
		f.LoginProbes = c.o.LoginProbes()
	}
	if c.o.Rejoin != nil {
		f.Rejoin, f.LostTails = c.o.Rejoin()
	}
	if c.o.BackupAge != nil {
		f.BackupAge = c.o.BackupAge()
	}
	for _, g := range c.groups.All() {
		c.groups.TryView(g, func(m *core.Machine) { f.Work[g] = m.Work() })
	}
	return f
}

func (c *Cluster) clusterFacts() health.Cluster {
	f := c.memberFacts()
	for _, s := range c.groups.Statuses() {
		g := health.Group{ID: s.Group, Leader: s.Leader, Error: s.Error, Voters: s.Voters, Remote: s.Remote, Durability: s.Durability}
		g.Single = s.Group != groups.System && c.o.Mover.Class(s.Group) == placement.Single
		if r, local := c.groups.Local(s.Group); local {
			g.StalledAt, _ = r.Raft().Stalled()
		}
		f.Groups = append(f.Groups, g)
	}
	return f
}

// memberFacts is clusterFacts without the groups. Every other member asks for it each second.
func (c *Cluster) memberFacts() health.Cluster {
	system := c.groups.Status(groups.System)
	f := health.Cluster{Self: c.cfg.NodeID, Version: c.o.Version, Standby: system.Standby, Encrypted: c.o.Encryption.Encrypts()}
	if err := c.o.Ready(); err != nil {
		f.NotReady = err.Error()
	}
	f.Fence = c.groups.Link(groups.System).Fence  // after Ready: a node without a lease becomes ready when it is fenced
	f.Standby = f.Standby || c.groups.IsStandby() // a starting node may have been ready as a standby
	faults := map[uint64]*health.Exclusion{}
	for _, x := range c.groups.Node().Faults() {
		faults[x.Node] = &health.Exclusion{Cause: x.Cause(), Remedy: x.Remedy()}
	}
	for i, id := range slices.Concat(system.Voters, system.Learners) {
		m := health.Member{ID: id, Address: system.Addresses[id], Voter: i < len(system.Voters), Fault: faults[id]}
		m.Zone, m.Proxy, m.Draining = c.o.Mover.Member(id)
		m.Detour = c.groups.Node().Detour(id) != 0
		c.reports.fill(&m)
		f.Members = append(f.Members, m)
	}
	return f
}

func (c *Cluster) clocks() health.Clocks {
	clocks := health.Clocks{Nodes: map[uint64]time.Duration{}}
	for id, clock := range c.groups.Node().Clocks() {
		clocks.Nodes[id] = clock.Ahead
	}
	for _, g := range c.groups.All() {
		if ahead := time.Until(c.groups.Now(g)); ahead.Abs() > clocks.Cluster.Abs() {
			clocks.Cluster = ahead
		}
	}
	return clocks
}

func (c *Cluster) peerPort() health.PeerPort {
	members, _ := c.cfg.Members() // the settings were validated
	port := health.PeerPort{Listen: c.cfg.Peer, Advertised: members[c.cfg.NodeID], TLS: c.cfg.PeerTLSCert != ""}
	for _, l := range c.Listeners() {
		if l.Protocol == ProtocolClustering {
			port.IP = l.IPAddress
		}
	}
	return port
}

func (c *Cluster) acceptedWarnings() (ids []string) {
	c.groups.TryView(groups.System, func(m *core.Machine) {
		for _, p := range m.Parameters() {
			if p.Name == acceptedParameter {
				_ = json.Unmarshal([]byte(p.Value), &ids) // anything but a list accepts nothing
			}
		}
	})
	return ids
}

// guestCheck caches the slow verification of the user guest's password.
type guestCheck struct {
	mu        sync.Mutex
	hash      string
	isDefault bool
}

// hasGuest reports whether the user guest has its default password, unless it is the only user and
// restricted to the node's host: that is a trial.
func (c *Cluster) hasGuest() bool {
	u, there := c.accounts.Registry().User(wellKnownUser)
	if !there || u.LoopbackOnly && c.accounts.Registry().Count() < 2 {
		return false
	}
	g := &c.guest
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.hash != u.PasswordHash {
		g.hash, g.isDefault = u.PasswordHash, auth.Verify(u.PasswordHash, u.Algorithm, wellKnownUser)
	}
	return g.isDefault
}
