package management

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/telemetry"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	watchEvery      = 5 * time.Second
	certificateLeft = 30 * 24 * time.Hour // a certificate that ends sooner is a problem,
	certificateLate = 3 * 24 * time.Hour  // and one that ends sooner still a grave one
	holdLeftPercent = 10
	versionsEvery   = time.Minute // the nodes are asked for theirs
	wellKnownUser   = "guest"     // and password
)

// lasts is for how long a problem must have lasted before it is one: elections take a moment, upgrades some days.
var lasts = map[string]time.Duration{
	api.ProblemClockSkew: 3 * time.Second, api.ProblemClusterTime: 3 * time.Second, api.ProblemNodeExcluded: 3 * time.Second,
	api.ProblemBridge: time.Minute, api.ProblemBridgeWaits: 5 * time.Second,
	api.ProblemNoLeader: 3 * time.Second, api.ProblemNodeSilent: 3 * time.Second, api.ProblemVersions: 7 * 24 * time.Hour,
}

// canWait are problems that stay for long and hurt nobody at the moment: what has just begun is told before them.
var canWait = []string{api.ProblemCertificate, api.ProblemVersions, api.ProblemGuest, api.ProblemPlainPort}

// view is what a node knows of itself and of its cluster; problems are told from it alone.
type view struct {
	now          time.Time
	node         string // this one
	cluster      api.Cluster
	groups       []api.Group
	alarms       telemetry.Alarms
	process      telemetry.Process
	link         api.Link
	clocks       clockView
	faults       []replication.Fault
	listen       string // --peer
	advertised   string // this node's address in --cluster, or --peer
	holdSeconds  float64
	certificates []api.Expiring
	versions     map[string]string    // by node
	peer         string               // where other nodes are listened for,
	peerTLS      bool                 // and whether with TLS
	bridges      []bridge.Status      // that this node runs
	work         map[uint64]core.Work // by group
	lost         map[string]uint64    // messages that no node has, by the name of their stream
	limits       *limits.Tally
	panics       map[panics.Scope]panics.Summary
	stalls       map[uint64]uint64 // by group: the entry
	guest        bool              // the user guest has its first password, and is not alone on this machine
}

// rules find problems, each of its kind.
var rules = []func(v *view) []api.Problem{
	excludedNodes, misaddressedNode, skewedClocks, driftedTime,
	shortages, groupProblems, damagedStreams, overruns, silentNodes, linkProblems, retentionProblems, bridgeProblems, bridgesHeldUp,
	certificatesThatEnd, mixedVersions, openDoors,
	recentPanics, stalledGroups, reachedLimits,
}

func shortages(v *view) (list []api.Problem) {
	if a := &v.alarms; a.Memory {
		list = append(list, api.Problem{
			ID: api.ProblemMemory, Severity: api.Critical, Node: v.node, What: v.node + " is short of memory",
			Why:    fmt.Sprintf("It uses %s, and --memory-high allows %s: its publishers wait.", size(v.process.ResidentBytes), size(int64(a.MemoryLimitBytes))),
			Remedy: "Have queues consumed or purged, or give the node more memory.",
		})
	}
	if a := &v.alarms; a.Disk {
		list = append(list, api.Problem{
			ID: api.ProblemDisk, Severity: api.Critical, Node: v.node, What: v.node + " is short of disk",
			Why:    fmt.Sprintf("%s are free, and --disk-free-min wants %s: its publishers wait.", size(v.process.DiskFreeBytes), size(int64(a.DiskLimitBytes))),
			Remedy: "Make room where the data folder is, or have queues consumed or purged.",
		})
	}
	if v.cluster.ReadOnly != "" {
		list = append(list, api.Problem{
			ID: api.ProblemReadOnly, Severity: api.Critical, Node: v.node, What: v.node + " writes nothing", Why: v.cluster.ReadOnly,
			Remedy: "Make room where the data folder is: the node goes on by itself.",
		})
	}
	return list
}

func groupProblems(v *view) (list []api.Problem) {
	for _, g := range v.groups {
		about := "group " + strconv.FormatUint(g.Group, 10)
		switch {
		case g.Error != "":
			list = append(list, api.Problem{
				ID: api.ProblemGroupStopped, Severity: api.Critical, Node: v.node, About: about, What: about + " has stopped on " + v.node, Why: g.Error,
				Remedy: stoppedRemedy(g.Error),
			})
		case g.Leader == 0:
			list = append(list, api.Problem{
				ID: api.ProblemNoLeader, Severity: api.Critical, About: about, What: about + " has no leader",
				Why:    "A majority of its nodes does not answer: the vhosts that it holds are not served.",
				Remedy: "Start the nodes that are down, and see that the nodes reach each other's peer ports.",
			})
		}
	}
	return list
}

func damagedStreams(v *view) (list []api.Problem) {
	for name, n := range v.lost {
		list = append(list, api.Problem{
			ID: api.ProblemStreamLost, Severity: api.Critical, About: name, What: fmt.Sprintf("The stream %s has lost %d messages", name, n),
			Why:    "No node has a whole copy of them. Readers that come to them are cancelled, and new backups and seeds leave them out.",
			Remedy: "Have readers begin behind them: the nodes' logs have the offsets. An older backup may have them.",
		})
	}
	return list
}

func silentNodes(v *view) (list []api.Problem) {
	for _, m := range v.cluster.Members {
		if name := api.NodeName(m.ID); !m.Running && name != v.node {
			list = append(list, api.Problem{
				ID: api.ProblemNodeSilent, Severity: api.Warning, Node: name, What: name + " does not answer",
				Why:    "It is stopped, or the others do not reach it at " + m.Address + ".",
				Remedy: "Start it, or see what keeps the nodes apart. If it is gone for good: understudy members remove " + strconv.FormatUint(m.ID, 10),
			})
		}
	}
	return list
}

func linkProblems(v *view) (list []api.Problem) {
	for _, g := range v.link.Groups {
		if g.State == "halted" {
			why := "It found a difference to its source."
			if g.Error != nil {
				why = *g.Error
			}
			about := "group " + strconv.FormatUint(g.Group, 10)
			list = append(list, api.Problem{
				ID: api.ProblemLinkHalted, Severity: api.Critical, Node: v.node, About: about, What: "The standby follows its source no more in " + about, Why: why,
				Remedy: "Give the standby a new seed: start its nodes with empty data folders.",
			})
		}
	}
	if v.link.SplitBrain {
		list = append(list, api.Problem{
			ID: api.ProblemSplitBrain, Severity: api.Critical, What: "Two clusters may serve at once", Why: v.link.SplitBrainReason,
			Remedy: "Stop the cluster that is not to serve; then see what only it has: understudy link lost-tail",
		})
	}
	return list
}

func retentionProblems(v *view) (list []api.Problem) {
	for _, h := range v.link.Holds {
		if wire.IsBackup(h.Name) {
			list = append(list, silentBackup(v, &h)...)
			continue
		}
		x := api.Problem{ID: api.ProblemHold, Severity: api.Warning, Node: v.node, About: h.Name,
			Remedy: "Start the standby, or see why it does not reach the link port. If it is gone for good, this ends within a week."}
		switch {
		case !h.Holding:
			x.Severity, x.What = api.Critical, v.node+" keeps no log for the standby "+h.Name+" any more"
			x.Why = cmp.Or(h.Reason, "something that it needs next is gone") + ". It may need a new seed."
		case h.Silent > v.holdSeconds/2:
			x.What = "The standby " + h.Name + " is silent"
			x.Why = fmt.Sprintf("%s has not heard of it for %.0f seconds, and keeps its log for it for %.0f (--link-hold-seconds).", v.node, h.Silent, v.holdSeconds)
		case h.Left >= 0 && h.Left < (h.Held+h.Left)/100*holdLeftPercent:
			x.What = v.node + " has little room left for what the standby " + h.Name + " has not read"
			x.Why = fmt.Sprintf("It keeps %s for it, and has room for %s more (--link-hold-disk-percent).", size(h.Held), size(h.Left))
		default:
			continue
		}
		list = append(list, x)
	}
	return list
}

func bridgeProblems(v *view) (list []api.Problem) {
	for _, s := range v.bridges {
		x := api.Problem{
			ID: api.ProblemBridge, Severity: api.Warning, Node: v.node, About: s.Component + " " + s.Vhost + "/" + s.Name,
			What: fmt.Sprintf("The %s '%s' of vhost '%s' is down", s.Component, s.Name, s.Vhost), Why: s.Reason,
			Remedy: "Mend what the reason names: it goes on by itself.",
		}
		switch {
		case s.State == bridge.Stopped && s.Component == bridge.ComponentShovel:
			x.Remedy = "Change it, or once the reason is gone: understudy shovels restart " + s.Name + " --vhost " + s.Vhost
		case s.State == bridge.Stopped:
			x.Remedy = "Change its upstream."
		case s.State != bridge.Retrying:
			continue
		}
		list = append(list, x)
	}
	return list
}

// silentBackup is a backup that should be followed, and is not.
func silentBackup(v *view, h *api.LinkHold) []api.Problem {
	if h.Silent <= v.holdSeconds/2 {
		return nil
	}
	return []api.Problem{{
		ID: api.ProblemHold, Severity: api.Warning, Node: v.node, About: h.Name, What: "The backup " + strings.TrimPrefix(h.Name, wire.BackupName("")) + " gets nothing any more",
		Why:    fmt.Sprintf("%s has not heard of it for %.0f seconds, and keeps its log for it for %.0f (--link-hold-seconds).", v.node, h.Silent, v.holdSeconds),
		Remedy: "Start understudy backup run --follow again: it goes on where it was. Later it begins another backup, and what happens meanwhile is in none.",
	}}
}

func certificatesThatEnd(v *view) (list []api.Problem) {
	for _, c := range v.certificates {
		left := c.NotAfter.Sub(v.now)
		if left > certificateLeft {
			continue
		}
		x := api.Problem{
			ID: api.ProblemCertificate, Severity: api.Warning, Node: c.Node, About: c.File, What: "A certificate of " + c.Node + " expires soon",
			Why:    fmt.Sprintf("%s, for %s, ends on %s.", c.File, c.Listener, c.NotAfter.UTC().Format("2 January 2006 at 15:04 UTC")),
			Remedy: "Put a new one into the file: it is read without a restart.",
		}
		if left < certificateLate {
			x.Severity = api.Critical
		}
		switch {
		case c.Error != "":
			x.What, x.Why = "A certificate of "+c.Node+" cannot be read", fmt.Sprintf("It is for %s: %s.", c.Listener, c.Error)
			x.Remedy = "Put one (PEM) into " + c.File + " that the node may read: a restart would fail without it."
		case left <= 0:
			x.What = "A certificate of " + c.Node + " has expired"
		}
		list = append(list, x)
	}
	return list
}

func mixedVersions(v *view) []api.Problem {
	by := map[string][]string{}
	for node, version := range v.versions {
		by[version] = append(by[version], node)
	}
	if len(by) < 2 {
		return nil
	}
	var parts []string
	for version, nodes := range by {
		slices.Sort(nodes)
		parts = append(parts, strings.Join(nodes, ", ")+" with "+version)
	}
	slices.Sort(parts)
	return []api.Problem{{
		ID: api.ProblemVersions, Severity: api.Warning, What: "The nodes have run different versions for a week", Why: "There are " + strings.Join(parts, "; ") + ".",
		Remedy: "Upgrade the others, then: understudy upgrade finish",
	}}
}

func openDoors(v *view) (list []api.Problem) {
	if v.guest {
		list = append(list, api.Problem{
			ID: api.ProblemGuest, Severity: api.Warning, What: "The user guest is still there", Why: "Everybody knows its password.",
			Remedy: "Delete it, or give it another password: understudy users delete guest",
		})
	}
	at, _ := netip.ParseAddr(v.peer) // a name is open
	if v.peer != "localhost" && !at.IsLoopback() && !v.peerTLS {
		list = append(list, api.Problem{
			ID: api.ProblemPlainPort, Severity: api.Warning, Node: v.node, What: "The peer port of " + v.node + " is open without TLS",
			Why:    "Whoever reaches it can read all messages and change them.",
			Remedy: "Set --peer-tls-cert, --peer-tls-key and --peer-tls-ca on all nodes, or let nobody else reach the port.",
		})
	}
	return list
}

// size is a number of bytes for people.
func size(bytes int64) string {
	for _, unit := range []struct {
		name string
		size int64
	}{{"GiB", 1 << 30}, {"MiB", 1 << 20}} {
		if bytes >= unit.size {
			return fmt.Sprintf("%.1f %s", float64(bytes)/float64(unit.size), unit.name)
		}
	}
	return fmt.Sprintf("%d KiB", bytes>>10)
}

// problems remember since when a node has seen each.
type problems struct {
	mu       sync.Mutex
	since    map[problemKey]int64
	versions map[string]string
	asked    time.Time // for the versions
	guests   map[string]bool
}

type problemKey struct{ id, node, about string }

func keyOf(p *api.Problem) problemKey { return problemKey{p.ID, p.Node, p.About} }

// evaluate lists the problems that a view shows, each with its time.
func (w *problems) evaluate(v *view) []api.Problem {
	list := []api.Problem{}
	for _, rule := range rules {
		list = append(list, rule(v)...)
	}
	list = slices.DeleteFunc(list, v.explained)
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.since
	w.since = map[problemKey]int64{}
	for i := range list {
		key := keyOf(&list[i])
		at, known := before[key]
		if !known {
			at = v.now.UnixMilli()
		}
		w.since[key], list[i].Since = at, at
	}
	return list
}

// together merges what the nodes say: each problem once, since the first has seen it, the worst in front.
func together(now time.Time, told [][]api.Problem) []api.Problem {
	first := map[problemKey]api.Problem{}
	for _, list := range told {
		for _, p := range list {
			if was, there := first[keyOf(&p)]; !there || p.Since < was.Since {
				first[keyOf(&p)] = p
			}
		}
	}
	all := []api.Problem{}
	for _, p := range first {
		if max(0, now.Sub(time.UnixMilli(p.Since))) >= lasts[p.ID] {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b api.Problem) int {
		return cmp.Or(strings.Compare(a.Severity, b.Severity), cmp.Compare(slices.Index(canWait, a.ID), slices.Index(canWait, b.ID)), cmp.Compare(a.Since, b.Since), strings.Compare(a.ID, b.ID), strings.Compare(a.Node, b.Node), strings.Compare(a.About, b.About))
	})
	return all
}

// Problems lists what is wrong with the cluster.
func (c *Cluster) Problems(ctx context.Context) []api.Problem {
	var told [][]api.Problem
	clocks := c.raft.Clocks()
	for id, list := range askAll[[]api.Problem](ctx, c, question{Want: "problems"}) {
		told = append(told, onOwnClock(list, clocks[id]))
	}
	return together(time.Now(), told)
}

// ownProblems are what this node sees.
func (c *Cluster) ownProblems() []api.Problem { return c.problems.evaluate(c.view(time.Now())) }

// watchProblems looks for problems until ctx is done, so that their times are known when somebody asks.
func (c *Cluster) watchProblems(ctx context.Context) {
	for {
		c.askVersions(ctx)
		c.ownProblems()
		select {
		case <-time.After(watchEvery):
		case <-ctx.Done():
			return
		}
	}
}

func (c *Cluster) view(now time.Time) *view {
	v := &view{
		now: now, node: c.Name(), cluster: c.Cluster(), groups: c.Groups(), alarms: c.o.Gauges(), process: telemetry.ReadProcess(c.cfg.Data), link: c.o.Link(),
		holdSeconds: c.cfg.LinkHold().Seconds(), certificates: c.Certificates(), peerTLS: c.cfg.PeerTLSCert != "", bridges: c.o.Bridges.Status(), guest: c.hasGuest(),
		lost: c.lost(), work: c.work(), panics: panics.Recorded(c.log), stalls: c.stalls(), limits: c.o.Limits,
	}
	members, _ := c.cfg.Members() // the settings were validated
	v.clocks, v.faults, v.listen, v.advertised = c.clockView(), c.raft.Faults(), c.cfg.Peer, members[c.cfg.NodeID]
	for _, l := range c.Listeners() {
		if l.Protocol == ProtocolClustering {
			v.peer = l.IPAddress
		}
	}
	c.problems.mu.Lock()
	defer c.problems.mu.Unlock()
	v.versions = c.problems.versions
	return v
}

// askVersions asks the nodes what they run, now and then.
func (c *Cluster) askVersions(ctx context.Context) {
	if time.Since(c.problems.asked) < versionsEvery { // it is this goroutine's alone
		return
	}
	versions := map[string]string{}
	for _, n := range askAll[api.Node](ctx, c, question{Want: "node"}) {
		versions[n.Name] = n.Version()
	}
	if len(versions) >= max(len(c.Cluster().Members), 2) { // else soon again: nodes start one after the other
		c.problems.asked = time.Now()
	}
	c.problems.mu.Lock()
	defer c.problems.mu.Unlock()
	c.problems.versions = versions
}

// answering are those nodes that have told their versions when they were asked last; all before that.
func (w *problems) answering(nodes []uint64) map[uint64]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	up := map[uint64]bool{}
	for _, id := range nodes {
		up[id] = w.versions == nil || w.versions[api.NodeName(id)] != ""
	}
	return up
}

// hasGuest says whether the user guest has the password that everybody knows, and is let in from elsewhere, or the cluster has others: while it is
// alone, somebody tries things out on the node's own machine.
func (c *Cluster) hasGuest() bool {
	u, there := c.accounts.Registry().User(wellKnownUser)
	if !there || u.LoopbackOnly && c.accounts.Registry().Count() < 2 {
		return false
	}
	c.problems.mu.Lock()
	defer c.problems.mu.Unlock()
	known, checked := c.problems.guests[u.PasswordHash]
	if !checked { // that takes a while
		known = auth.Verify(u.PasswordHash, u.Algorithm, wellKnownUser)
		c.problems.guests = map[string]bool{u.PasswordHash: known}
	}
	return known
}
