package driver

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	stepInterval  = 50 * time.Millisecond
	shareInterval = 250 * time.Millisecond
	readInterval  = 500 * time.Millisecond
	idleInterval  = 250 * time.Millisecond // the time between steps while failover is off
	// clockStart is the first reading of the driver's clock. It keeps the zero Time, which means
	// never, far in the past.
	clockStart = 24 * time.Hour
	// stateRegister is the key under which group 0 stores failover.State.
	stateRegister = "failover"
)

// Options connect a Driver to its node.
type Options struct {
	Groups *groups.Set
	// Witness has the address and credentials of the witness store. Its URL is "" if the node has no
	// witness setting.
	Witness witness.Options
	// Founding reports that this node has formed a new primary, and not checked the witness since.
	Founding  bool
	ClusterID func() string
	Hosts     func() []string // the client addresses of this cluster
	// Reader returns the name under which a standby cluster reads the log, and Position the last
	// entry of a group that such a reader has.
	Reader   func(cluster string) string
	Position func(reader string, group uint64) uint64
	// After is the timeout of the first Enable that names none.
	After time.Duration
	// StandbyReports reports whether the synchronous standby is in contact with this node.
	StandbyReports func() bool
	// SinceCatchingUp returns the time since such a reader last received a part of a backlog.
	SinceCatchingUp func(reader string) time.Duration
	// Successor returns the cluster for which this one is fenced, or "".
	Successor func() string
	// Survey returns a standby's Primary, Copy and WeakVhost. AfterLoss returns what they would be if the primary were
	// lost now, and does not block.
	Survey    func(context.Context) failover.Promotion
	AfterLoss func() failover.Promotion
	// Damaged returns failover.Site.Damaged. It is called only at a standby, and may be nil.
	Damaged func() bool
	// Alarmed is the same for failover.Site.Alarmed.
	Alarmed func() bool
	// Stalled is the same for failover.Site.Stalled.
	Stalled func() bool
	// PeerStalled reports whether the disk of another node of this site hangs. It may be nil.
	PeerStalled func(node uint64) bool
	Audit       func(event, text string)
	Logger      *slog.Logger
}

// Driver runs automatic failover on one node.
type Driver struct {
	o       Options
	witness *witness.Witness // nil if no witness is configured
	clients Clients
	roster  *roster.Store
	began   time.Time
	process uint64 // distinguishes this process's timestamps from those of an earlier process

	lifetime context.Context // ends with Close
	stop     context.CancelFunc

	observed task.Changes   // notified after observe has updated site
	commands longlock.Mutex // held during an operator's command

	mu         sync.Mutex
	site       failover.Site
	node       failover.Node
	proof      proof
	witnessErr string // the error of the leader's last read from the witness
	path       path
	offered    map[uint64]failover.Time // when each follower last reported a working path to the witness
	detour     detour
	echoes     map[string]stamp         // the last acknowledged answer, by the primary node's address
	members    map[uint64]failover.Time // when each follower that has a witness last called this node
	lent       map[uint64]failover.Time // the leases that borrow has found, by node; the newest are asked first
	waiting    map[uint64]waitingCommit // by group; see commits
	race       race
	policies   policies
	history    history
	mirror     mirror
	sighting   failover.Sighting
	sightErr   error             // why the last sighting had no answer
	vacant     bool              // the witness has answered that it has no record
	glanced    failover.Sighting // the result of glance

	sample        sample                   // only observe uses it
	positions     map[uint64]position      // by group; only observe uses it
	watched       failover.Time            // only watch uses it
	groupPolicies map[uint64]groupPolicies // only readPolicies uses it
}

// proof records when quorums last confirmed this node's leadership and the site's groups.
type proof struct {
	term        uint64
	led, proven failover.Time
}

// policies summarises how the vhosts' policies make confirms wait for the standby.
type policies struct {
	onLoss time.Duration
	lossy  []string
}

// sample is each group's applied index at one moment, from which the standby's lag is measured.
type sample struct {
	applied []uint64
	at      failover.Time
}

// position is the last entry of a group that the standby has.
type position struct {
	index uint64
	since failover.Time // when the standby last advanced, or lacked nothing
}

// New returns a Driver. Call Open and then start its Tasks once the Raft groups have started.
func New(o Options) *Driver {
	progressQuery.Serve(o.Groups, progressOf)
	lifetime, stop := context.WithCancel(context.Background())
	d := &Driver{
		lifetime: lifetime, stop: stop, offered: map[uint64]failover.Time{},
		o: o, began: time.Now(), process: rand.Uint64(), echoes: map[string]stamp{}, members: map[uint64]failover.Time{},
		lent: map[uint64]failover.Time{}, groupPolicies: map[uint64]groupPolicies{}, roster: roster.NewStore(o.Groups),
	}
	digestMethod.ServeFrom(o.Groups.Peers(), d.answerDigest)
	relayMethod.ServeFrom(o.Groups.Peers(), d.relay)
	return d
}

// Clients are the connections that a primary's node closes when its lease, the time-limited
// permission to serve, ends.
type Clients interface{ CloseAll(reason string) }

// Connect must be called before the Tasks start.
func (d *Driver) Connect(clients Clients) { d.clients = clients }

// Open reads the site's state, and contacts nobody. Errors: the witness settings are wrong.
func (d *Driver) Open() (err error) {
	if d.o.Witness.URL != "" {
		d.witness, err = witness.Open(d.o.Witness)
	}
	d.refresh()
	return err
}

func (d *Driver) now() failover.Time { return clockStart + time.Since(d.began) }

// snapshot returns copies of the cluster's failover state and of this node's in-memory one.
func (d *Driver) snapshot() (failover.Site, failover.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.site, d.node
}

// Tasks returns the background work. The tasks poll while the node has a witness or failover is on,
// because leases depend on time. Otherwise they wait for a change.
func (d *Driver) Tasks() []task.Task {
	observer := d.task("observer", stepInterval, d.observe)
	observer.On = d.o.Groups.Changes()
	return []task.Task{
		observer,
		d.task("witness test", shareInterval, d.joinRace),
		d.task("actions", stepInterval, d.act), // also while off: a standby learns from a note that failover is enabled
		d.task("witness reads", readInterval, d.poll),
		d.task("witness probes", readInterval, d.probe),
		d.task("check for another active site", shareInterval, d.review),
		d.task("witness reads while off", readInterval, d.watch),
		d.task("copy of the settings", shareInterval, d.publishSettings),
		d.task("announcement to the successor", shareInterval, whileOn(d.noteAnnouncement)),
		d.task("proof of quorums", shareInterval, whileOn(d.prove)),
		d.task("proof of the standby", time.Second, whileOn(d.proveStandby)),
		d.task("digests", shareInterval, whileOn(d.share)),
		d.task("borrowed leases", shareInterval, whileOn(d.borrow)),
		d.task("policies", time.Second, whileOn(d.readPolicies)),
	}
}

// Close ends the requests to the witness.
func (d *Driver) Close() {
	d.stop()
	if d.witness != nil {
		d.witness.Close()
	}
}

type step func(context.Context, *failover.Site)

func (d *Driver) task(name string, interval time.Duration, take step) task.Task {
	return task.Task{
		Name:     "failover " + name,
		Scope:    panics.Link,
		Interval: max(interval, idleInterval),
		On:       &d.observed,
		Step: func(ctx context.Context) error {
			site, _ := d.snapshot()
			take(ctx, &site)
			switch now, _ := d.snapshot(); {
			case site.On():
				return task.After(interval)
			case now.On() || d.witness != nil:
				return task.After(idleInterval)
			}
			return nil
		},
	}
}

// whileOn wraps a background task's function, so that it does nothing while failover is off.
func whileOn(take step) step {
	return func(ctx context.Context, site *failover.Site) {
		if site.On() {
			take(ctx, site)
		}
	}
}

// refresh reads the cluster's failover state from the Raft groups, and returns it.
func (d *Driver) refresh() failover.Site {
	d.mu.Lock()
	defer d.mu.Unlock()
	set, s := d.o.Groups, d.site
	system := set.Link(groups.System)
	status := set.Status(groups.System)
	s.Cluster = d.o.ClusterID()
	s.Source = system.Source
	s.Stopped = system.Fence.Fenced
	s.Standby = system.Role == core.RoleStandby || (system.Role == core.RolePrimary && status.Standby)
	s.Generation = system.Generation.Number
	s.Guards = nil
	s.Fenced = true
	s.Diverged = false
	s.Damaged = s.Standby && d.o.Damaged != nil && d.o.Damaged()
	s.Alarmed = s.Standby && d.o.Alarmed != nil && d.o.Alarmed()
	s.Stalled = s.Standby && d.o.Stalled != nil && d.o.Stalled()
	ids, current := set.Listed() // read after the system group's guard, to include every group that is older
	if s.Standby && !current {
		ids = append(slices.Clip(ids), uint64(len(ids))) // the list may be outdated, so assume one more group without a guard
	}
	for _, id := range ids {
		l := system
		if id != groups.System {
			l = set.Link(id)
		}
		if s.Standby {
			l.Guard = l.SourceGuard
			s.Generation = system.SourceGeneration.Number
		}
		s.Guards = append(s.Guards, l.Guard)
		s.Fenced = s.Fenced && l.Fence.By.Number > 0
		s.Diverged = s.Diverged || l.Diverged != 0
	}
	d.readState(&s.State)
	d.mirror.read(set)
	d.mirror.inherit(&s.State.Settings)
	sites := d.roster.Read()
	s.Restricted = len(sites.Names) > 0
	s.Chosen = sites.Chosen(sites.Names)
	s.Successor = ""
	if sites.Primary == s.Cluster {
		s.Successor = cmp.Or(sites.Successor, sites.Awaited)
	}
	s.HasWitness = d.witness != nil
	s.Founding = d.o.Founding && !d.vacant && s.Source == ""
	if s.Term, s.Led = 0, 0; status.Leader == set.Self() {
		s.Term = status.Term
	}
	if s.Term == d.proof.term {
		s.Led = d.proof.led
	}
	now := d.now()
	s.Proven, s.Wall = d.proof.proven, set.Now(groups.System).UnixMilli()
	statuses := set.Statuses()
	s.Complete = complete(statuses, func(id uint64) bool {
		return id == set.Self() || now-d.members[id] < s.State.Settings.Timeout()
	})
	s.CutOff = !s.Standby && s.On() && cutOff(statuses, func(id uint64) bool {
		return set.Node().Absence(id) < s.State.Settings.CutOffAfter()
	})
	if s.OnLoss = d.policies.onLoss; s.OnLoss == 0 {
		s.OnLoss = s.State.Settings.DefaultOnLoss()
	}
	d.site = s
	d.node.Observe(&s, now)
	d.node.Learn(&s, d.sighting.Record, now) // it may have been read before the settings were
	return s
}

// readState updates a failover State from the value stored in group 0. While that group is stuck,
// the State stays as it is.
func (d *Driver) readState(st *failover.State) {
	d.o.Groups.TryView(groups.System, func(m *core.View) {
		if value, revision := m.Register(stateRegister); revision != st.Revision {
			*st = failover.State{Revision: revision}
			if json.Unmarshal([]byte(value), st) != nil {
				d.o.Logger.Error("the stored state of automatic failover is corrupt: run `understudy failover enable` again")
			}
		}
	})
}

func (d *Driver) observe(_ context.Context, was *failover.Site) {
	if was.On() {
		lag := d.measureLag(was)
		stuck, stored := d.measureProgress(was)
		hosts := strings.Join(d.o.Hosts(), ",")
		d.mu.Lock()
		d.site.Lag = lag
		d.site.Stuck = min(stuck, lag)
		d.site.Stored = stored
		d.site.Hosts = hosts
		d.mu.Unlock()
	}
	d.refresh()
	d.report()
	d.observed.Notify()
}

// measureLag returns for how long the standby has lacked an entry that this node had applied.
func (d *Driver) measureLag(s *failover.Site) time.Duration {
	_, n := d.snapshot()
	if s.Standby || d.sample.at == 0 || d.has(d.o.Reader(n.Peer.Cluster), d.sample.applied) {
		d.sample = sample{d.applied(), d.now()}
	}
	return d.now() - d.sample.at
}

// measureProgress returns failover.Site.Stuck and failover.Site.Stored. Each group counts separately, because a busy
// group would otherwise hide one that the standby has stopped storing.
func (d *Driver) measureProgress(s *failover.Site) (stuck time.Duration, stored failover.Time) {
	if s.Standby {
		return 0, 0
	}
	if d.positions == nil {
		d.positions = map[uint64]position{}
	}
	_, n := d.snapshot()
	reader, now := d.o.Reader(n.Peer.Cluster), d.now()
	stored = s.Stored
	for id, applied := range d.applied() {
		p, known := d.positions[uint64(id)]
		index := d.o.Position(reader, uint64(id))
		advanced := known && index > p.index
		if advanced {
			stored = now
		}
		if advanced || !known || index >= applied {
			p.since = now
		}
		d.positions[uint64(id)] = position{index, p.since}
		stuck = max(stuck, now-p.since)
	}
	// A full link can keep any group's entries from arriving, so progress with a backlog counts for all groups.
	catchingUp := d.o.SinceCatchingUp(reader)
	return min(stuck, catchingUp), max(stored, now-catchingUp)
}

// has reports whether a standby has the entries that were applied earlier. A group that was recovered
// since then may have lost some of them, and these do not count.
func (d *Driver) has(reader string, earlier []uint64) bool {
	present := d.applied()
	for id, index := range earlier {
		if d.o.Position(reader, uint64(id)) < min(index, present[id]) {
			return false
		}
	}
	return true
}
