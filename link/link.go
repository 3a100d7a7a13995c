package link

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	beatInterval = 250 * time.Millisecond
	beatTimeout  = 2 * time.Second
	warnPause    = time.Minute // minimum time between logged warnings about one node of the primary
)

// Options configure a Link.
type Options struct {
	Addresses []string // HOST:LINKPORT of the primary's nodes
	TokenFile string
	TLS       *tls.Config // nil disables TLS
	Name      func() string
	Cluster   func() string // the standby's own UUID
	Groups    []uint64
	Replicas  map[uint64]Replica
	// Active reports whether the cluster is a standby, or is waiting to become one.
	Active func() bool
	// Readable returns an error if some node of the standby cannot decode an entry. May be nil.
	Readable func(entry []byte) error
	// Level returns the highest feature level that all members of the standby support. If the function
	// is nil, the level is 0.
	Level func() uint64
	// Host has the network and the token file; the zero value is the operating system.
	Host platform.Host
	// Dial opens connections to the primary's nodes; nil uses Host.
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Logger *slog.Logger
	// Alert returns this node's worst problem for the primary, or nil. May be nil.
	Alert func() *wire.Alert
	// Readiness returns the account for heartbeats, without its recovery point. May be nil.
	Readiness func() wire.Readiness
	// BackedUp receives the recovery point of the primary's last backup, in Unix ms. May be nil.
	BackedUp func(until int64)
	// Site returns the name of this cluster's site. May be nil.
	Site func() string
	// Clients has the client addresses of both clusters. May be nil.
	Clients wire.AddressBook
	// Encrypts reports whether this node encrypts its files. May be nil.
	Encrypts func() bool
	// Failover returns the message of automatic failover to send with the next heartbeat to an
	// address, and Heard receives the one in the answer. Both may be nil.
	Failover func(address string) []byte
	Heard    func(address string, note []byte)
	// Compress asks the primary to compress the entries that it streams.
	Compress bool
}

// Link is one standby node's end of replication. It reads the primary's log for the groups that
// this node is responsible for, and reports the standby's positions in heartbeats.
type Link struct {
	o         Options
	shared    *shared
	followers atomic.Pointer[[]*follower] // the system group's first; Add replaces the slice
	wait      sync.WaitGroup

	mu        sync.Mutex
	wanted    []string // the newest addresses; copied to o.Addresses while no follower runs
	interrupt context.CancelFunc
	sources   []SourceNode
	told      []failure // the last error logged for each node of the primary
}

// shared is the state that a standby's node shares between the replication of all its groups.
type shared struct {
	addresses []string
	client    *client
	view      *view
	name      func() string
	cluster   func() string
	readable  func([]byte) error
	level     func() uint64
	reaches   func(cluster string) bool
}

// SourceNode describes a node of the primary, as of the latest heartbeat.
type SourceNode struct {
	Address    string
	Answered   time.Time // when the last answered heartbeat was sent; zero if there was none
	Error      string
	Cluster    string
	Role       string
	Fenced     bool
	Generation entry.Generation
	Hold       *wire.Hold  // the node's log retention for this standby
	Refused    bool        // Error is about credentials or identity, not about reaching the node
	Rejected   bool        // the node's last answer has rejected the credentials, however long ago
	Alert      *wire.Alert // the node's worst health problem
	Site       string      // the name of the node's site

	// Divergence is set if the node has found that this standby has entries which the primary has lost.
	Divergence wire.Divergence
	// Repairs is wire.BeatAnswer.Repairs.
	Repairs bool
	// Entrances is wire.BeatAnswer.Entrances.
	Entrances string

	clock clockReading
}

// New returns a Link, which does nothing until Run is called.
func New(o Options) *Link {
	if o.Level == nil {
		o.Level = func() uint64 { return 0 }
	}
	if o.Failover == nil {
		o.Failover = func(string) []byte { return nil }
		o.Heard = func(string, []byte) {}
	}
	if o.Site == nil {
		o.Site = func() string { return "" }
	}
	if o.Alert == nil {
		o.Alert = func() *wire.Alert { return nil }
	}
	l := &Link{
		o: o, wanted: o.Addresses,
		shared: &shared{
			addresses: o.Addresses, client: newClient(o.Host, o.TokenFile, o.TLS, o.Dial), view: newView(time.Now),
			name: o.Name, cluster: o.Cluster, readable: o.Readable, level: o.Level,
		},
		sources: make([]SourceNode, len(o.Addresses)), told: make([]failure, len(o.Addresses)),
	}
	l.shared.reaches = l.reaches
	l.shared.client.compress = o.Compress
	for i, a := range o.Addresses {
		l.sources[i].Address = a
	}
	l.followers.Store(new([]*follower))
	for _, g := range o.Groups {
		l.Add(g, o.Replicas[g])
	}
	return l
}

// Add makes the Link follow a further group, also while it runs. A known group is ignored.
func (l *Link) Add(group uint64, r Replica) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.follower(group) != nil {
		return
	}
	all := l.all()
	f := &follower{
		pauses:  task.Doubling(backOffMin, backOffMax),
		group:   group,
		replica: r,
		shared:  l.shared,
		at:      len(all) % len(l.o.Addresses),
		state:   Idle,
		logger:  l.o.Logger.With("group", group),
	}
	l.followers.Store(new(append(slices.Clip(all), f)))
	if l.interrupt != nil {
		l.interrupt()
	}
}

// all returns the objects that each replicate one group from the primary. Do not change the slice.
func (l *Link) all() []*follower { return *l.followers.Load() }

// follower returns the object that replicates a group from the primary, or nil.
func (l *Link) follower(group uint64) *follower {
	all := l.all()
	if i := slices.IndexFunc(all, func(f *follower) bool { return f.group == group }); i >= 0 {
		return all[i]
	}
	return nil
}

// Run replicates and sends heartbeats until ctx ends.
func (l *Link) Run(ctx context.Context) {
	defer l.Close()
	for ctx.Err() == nil {
		l.runUntilReaddressed(ctx)
	}
}

func (l *Link) runUntilReaddressed(ctx context.Context) {
	ctx, stop := l.readdress(ctx)
	defer stop()
	for _, f := range l.all() {
		l.wait.Go(func() { task.Restart(ctx, f.logger, panics.Link, f.run) })
	}
	for i := range l.o.Addresses {
		l.wait.Go(func() { task.Restart(ctx, l.o.Logger, panics.Link, func(ctx context.Context) { l.beats(ctx, i) }) })
	}
	l.wait.Wait()
}

// Close closes the idle connections.
func (l *Link) Close() { l.shared.client.http.CloseIdleConnections() }

// beats sends heartbeats to one node of the primary until ctx ends. They exchange the positions of
// the two clusters.
func (l *Link) beats(ctx context.Context, i int) {
	for ctx.Err() == nil {
		pause := beatInterval
		if l.o.Active() && l.o.Cluster() != "" && l.beat(ctx, i) != nil {
			pause = 2 * beatInterval
		}
		task.Sleep(ctx, pause)
	}
}

// positions returns the positions in the given primary's log: those of this node's replicas, and
// those known of the other groups.
func (l *Link) positions(primary string) (local, remote []wire.Position) {
	local = []wire.Position{}
	for _, f := range l.all() {
		switch s := f.replica.Standing(); {
		case s.Role != Standby:
		case s.Source != "" && s.Source != primary:
			// After a restart, each group replays its log at its own pace. This one's position may be in
			// the log of an earlier primary.
		case s.Remote:
			remote = append(remote, wire.Position{Group: f.group, Position: s.Position})
		default:
			local = append(local, wire.Position{Group: f.group, Position: s.Position})
		}
	}
	return local, remote
}

// identity returns the node of the primary that answered most recently, which gives the primary's
// id and generation. It returns false if none has answered.
func (l *Link) identity() (best SourceNode, ok bool) {
	for _, n := range l.Sources() {
		if n.Cluster != "" && n.Answered.After(best.Answered) {
			best, ok = n, true
		}
	}
	return best, ok
}

// reaches reports whether some address has answered its last heartbeat as a node of a cluster.
func (l *Link) reaches(cluster string) bool {
	return slices.ContainsFunc(l.Sources(), func(n SourceNode) bool { return n.Cluster == cluster && n.Error == "" })
}

func (l *Link) beat(outer context.Context, i int) error {
	ctx, cancel := context.WithTimeout(outer, beatTimeout)
	defer cancel()
	asked := time.Now()
	first := l.all()[0].replica.Standing()
	positions, remote := l.positions(first.Source)
	var clients *wire.ClientAddresses
	if l.o.Clients != nil {
		clients = new(l.o.Clients.Own())
	}
	var a wire.BeatAnswer
	err := l.shared.client.call(ctx, l.o.Addresses[i], wire.PathBeat, wire.Beat{
		Reader: l.o.Name(), Standby: l.o.Cluster(), Cluster: first.Source, Level: l.o.Level(),
		Positions: positions, Remote: remote, Prove: l.toProve(i, slices.Concat(positions, remote)),
		Alert: l.o.Alert(), Failover: l.o.Failover(l.o.Addresses[i]), Encrypted: l.o.Encrypts != nil && l.o.Encrypts(),
		Site: l.o.Site(), Clients: clients, Readiness: l.readiness(i),
	}, &a)
	if err == nil && l.o.Clients != nil && a.Clients != nil && a.Cluster == first.Source {
		l.o.Clients.Heard(a.Cluster, *a.Clients)
	}
	if err == nil && a.Failover != nil {
		l.o.Heard(l.o.Addresses[i], a.Failover)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := &l.sources[i]
	if err != nil {
		if outer.Err() == nil {
			n.Error, n.Refused = err.Error(), isRefusal(err)
			n.Rejected = n.Rejected || isRejection(err)
			l.logChange(i)
		}
		return err
	}
	*n = SourceNode{
		Address: n.Address, Answered: asked, Cluster: a.Cluster, Role: a.Role, Fenced: a.Fenced, Generation: a.Generation, Hold: a.Hold,
		Alert: a.Alert, Site: a.Site, Divergence: a.Divergence, Repairs: a.Repairs, Entrances: a.Entrances,
		clock: clockReading{a.Now, time.Now()},
	}
	if first.Source != "" && a.Cluster != first.Source {
		n.Error = "this node belongs to cluster " + a.Cluster
		n.Refused = true
		l.logChange(i)
		return nil
	}
	l.logChange(i)
	l.recordProgress(i, asked, &a)
	l.inheritBackup(asked, &a)
	return nil
}

// failure is the last error that was logged about a node of the primary.
type failure struct {
	text string // "" if the node answers
	at   time.Time
}

// logChange logs when the error of the primary's node i appears, changes or clears. The caller
// holds l.mu.
func (l *Link) logChange(i int) {
	n, was := &l.sources[i], &l.told[i]
	switch {
	case n.Error == was.text:
		return
	case n.Error == "":
		l.o.Logger.Info("a node of the primary answers", "address", n.Address)
	case !was.at.IsZero() && time.Since(was.at) < warnPause:
		return
	default:
		l.o.Logger.Warn("cannot replicate from a node of the primary", "address", n.Address, "reason", n.Error)
	}
	*was = failure{n.Error, time.Now()}
}

// toProve returns the groups for which the primary's node i is to be asked for a commit index that
// a quorum has confirmed.
func (l *Link) toProve(i int, positions []wire.Position) (groups []uint64) {
	for _, p := range positions {
		if l.shared.view.toProve(p.Group, i) {
			groups = append(groups, p.Group)
		}
	}
	return groups
}

// recordProgress records how far the primary's node i is in each group, from its heartbeat
// response.
func (l *Link) recordProgress(i int, asked time.Time, a *wire.BeatAnswer) {
	v := l.shared.view
	v.avoid(i, a.Avoided)
	v.answered(i, asked)
	for _, g := range a.Groups {
		f := l.follower(g.Group)
		if f == nil {
			continue
		}
		v.contact(a.Cluster, g.Group, i, g.Applied, asked)
		v.serves(g.Group, i, !g.Relayed)
		if g.Leads {
			v.leads(g.Group, i)
		}
		if g.Committed > 0 {
			v.proof(a.Cluster, g.Group, i, g.Committed, asked)
		}
		v.settled(g.Group, f.replica.Standing().Position.Index)
	}
}

// Follower is the replication status of one group on this node.
type Follower struct {
	Group      uint64
	State      State
	Error      string
	Source     string // address of the primary's node that was read from last
	Position   entry.Position
	Stamp      int64
	Lag        Lag
	Mismatches uint64
}

// Followers returns the replication status of every group.
func (l *Link) Followers() []Follower {
	list := make([]Follower, 0, len(l.all()))
	for _, f := range l.all() {
		g, now := f.group, f.replica.Standing()
		f.mu.Lock()
		x := Follower{Group: g, State: f.state, Error: f.err, Source: f.source, Mismatches: f.mismatch}
		f.mu.Unlock()
		x.Position = now.Position
		x.Stamp = now.Stamp
		if now.Source != "" {
			l.shared.view.follows(now.Source, g)
		}
		x.Lag = l.shared.view.lag(g, now.Position.Index)
		if now.Role == Primary && l.o.Active() {
			x.State, x.Error = Waiting, l.unattached(now.Leads)
		}
		list = append(list, x)
	}
	return list
}

// unattached explains why a group is not attached to the primary yet. The group's leader attaches
// it once that node has learnt the primary's cluster id.
func (l *Link) unattached(leads bool) string {
	if l.o.Cluster() == "" {
		return "this node does not know its own cluster's id yet"
	}
	if _, known := l.identity(); known && leads {
		return "this node leads the group and is attaching it to the primary"
	} else if known {
		return "the group's leader has not attached it to the primary yet: run `understudy standby status` on that node"
	}
	for _, n := range l.Sources() {
		if n.Error != "" {
			return n.Error
		}
	}
	return "no node of the primary has answered this node yet"
}

// Sources returns the state of the primary's nodes, as of the latest heartbeats.
func (l *Link) Sources() []SourceNode {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sources)
}
