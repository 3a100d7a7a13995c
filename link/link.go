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
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	beatInterval = 250 * time.Millisecond
	beatTimeout  = 2 * time.Second
	toldPause    = time.Minute // between complaints about one source node
)

// Options configure a Link.
type Options struct {
	Addresses []string // HOST:LINKPORT of the source's nodes
	TokenFile string
	TLS       *tls.Config // nil is plain
	Name      func() string
	Cluster   func() string // the standby's own UUID
	Groups    []uint64
	Replicas  map[uint64]Replica
	// Active says whether the cluster is a standby, or waits to become one.
	Active func() bool
	// Readable says why the standby's nodes, or some, cannot read an entry; nil is for entries that
	// anybody can.
	Readable func(entry []byte) error
	// Level is the feature level that all members of the standby read; nil is for 0.
	Level func() uint64
	// Host has the network and the token file; the zero value is the operating system.
	Host platform.Host
	// Dial opens connections to source nodes; nil uses Host.
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Logger *slog.Logger
	// Alert returns this node's worst problem for the primary, or nil. May be nil.
	Alert func() *wire.Alert
	// Encrypts reports whether this node encrypts its files. May be nil.
	Encrypts func() bool
	// Failover returns the note of automatic failover for the next beat to an address, and Heard
	// takes the note of an answer. Both may be nil.
	Failover func(address string) []byte
	Heard    func(address string, note []byte)
	// Compress asks the primary to compress the entries that it streams.
	Compress bool
}

// Link is a standby node's side: it follows the source in every group that it is to read for, and
// tells the source how far the standby is.
type Link struct {
	o         Options
	shared    *shared
	followers atomic.Pointer[[]*follower] // the system group's first; Add replaces the slice
	wait      sync.WaitGroup

	mu        sync.Mutex
	wanted    []string // the newest addresses; o.Addresses follows while nothing runs
	interrupt context.CancelFunc
	sources   []SourceNode
	told      []failure // by source node
}

// shared is what the followers of a node have in common.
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

// SourceNode is what is known of a node of the source.
type SourceNode struct {
	Address    string
	Answered   time.Time // when the newest answer was asked for; zero if none came
	Error      string
	Cluster    string
	Role       string
	Fenced     bool
	Generation entry.Generation
	Hold       *wire.Hold  // what it keeps of its log for this standby, by its newest answer
	Refused    bool        // Error is about credentials or identity, not about reaching the node
	Alert      *wire.Alert // its worst problem, by its newest answer
}

// New makes a Link; Run makes it move.
func New(o Options) *Link {
	if o.Level == nil {
		o.Level = func() uint64 { return 0 }
	}
	if o.Failover == nil {
		o.Failover = func(string) []byte { return nil }
		o.Heard = func(string, []byte) {}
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

// all returns the followers. Do not change the slice.
func (l *Link) all() []*follower { return *l.followers.Load() }

// follower returns a group's follower, or nil.
func (l *Link) follower(group uint64) *follower {
	all := l.all()
	if i := slices.IndexFunc(all, func(f *follower) bool { return f.group == group }); i >= 0 {
		return all[i]
	}
	return nil
}

// Run follows and beats until ctx ends.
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
		l.wait.Go(func() { panics.Restart(ctx, f.logger, panics.Link, f.run) })
	}
	for i := range l.o.Addresses {
		l.wait.Go(func() { panics.Restart(ctx, l.o.Logger, panics.Link, func(ctx context.Context) { l.beats(ctx, i) }) })
	}
	l.wait.Wait()
}

// Close ends the connections that no exchange uses.
func (l *Link) Close() { l.shared.client.http.CloseIdleConnections() }

// beats tells one source node, again and again, how far the standby is, and learns how far the
// source is.
func (l *Link) beats(ctx context.Context, i int) {
	for ctx.Err() == nil {
		pause := beatInterval
		if l.o.Active() && l.o.Cluster() != "" && l.beat(ctx, i) != nil {
			pause = 2 * beatInterval
		}
		sleep(ctx, pause)
	}
}

// positions returns the positions of this node's replicas, and those known of the other groups.
func (l *Link) positions() (local, remote []wire.Position) {
	local = []wire.Position{}
	for _, f := range l.all() {
		switch s := f.replica.Standing(); {
		case s.Role != Standby:
		case s.Remote:
			remote = append(remote, wire.Position{Group: f.group, Position: s.Position})
		default:
			local = append(local, wire.Position{Group: f.group, Position: s.Position})
		}
	}
	return local, remote
}

// identity is the source's, by the newest word of one of its nodes; false while none has answered.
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
	positions, remote := l.positions()
	first := l.all()[0].replica.Standing()
	var a wire.BeatAnswer
	err := l.shared.client.call(ctx, l.o.Addresses[i], wire.PathBeat, wire.Beat{
		Reader: l.o.Name(), Standby: l.o.Cluster(), Cluster: first.Source, Level: l.o.Level(),
		Positions: positions, Remote: remote, Prove: l.toProve(i, slices.Concat(positions, remote)),
		Alert: l.o.Alert(), Failover: l.o.Failover(l.o.Addresses[i]), Encrypted: l.o.Encrypts != nil && l.o.Encrypts(),
	}, &a)
	if err == nil && a.Failover != nil {
		l.o.Heard(l.o.Addresses[i], a.Failover)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := &l.sources[i]
	if err != nil {
		if outer.Err() == nil {
			n.Error, n.Refused = err.Error(), isRefusal(err)
			l.tell(i)
		}
		return err
	}
	*n = SourceNode{
		Address: n.Address, Answered: asked, Cluster: a.Cluster, Role: a.Role, Fenced: a.Fenced, Generation: a.Generation, Hold: a.Hold,
		Alert: a.Alert,
	}
	if first.Source != "" && a.Cluster != first.Source {
		n.Error = "this node belongs to cluster " + a.Cluster
		n.Refused = true
		l.tell(i)
		return nil
	}
	l.tell(i)
	l.sees(i, asked, a.Groups)
	return nil
}

// failure is what the log was told last of a source node.
type failure struct {
	text string // "" for none
	at   time.Time
}

// tell logs what is wrong with a source node when that begins, changes and ends. l.mu is held.
func (l *Link) tell(i int) {
	n, was := &l.sources[i], &l.told[i]
	switch {
	case n.Error == was.text:
		return
	case n.Error == "":
		l.o.Logger.Info("a node of the primary answers", "address", n.Address)
	case !was.at.IsZero() && time.Since(was.at) < toldPause:
		return
	default:
		l.o.Logger.Warn("cannot replicate from a node of the primary", "address", n.Address, "reason", n.Error)
	}
	*was = failure{n.Error, time.Now()}
}

// toProve are the groups of which the source node at address i is to prove what is committed.
func (l *Link) toProve(i int, positions []wire.Position) (groups []uint64) {
	for _, p := range positions {
		if l.shared.view.toProve(p.Group, i) {
			groups = append(groups, p.Group)
		}
	}
	return groups
}

// sees takes over what the source node at address i told of its groups.
func (l *Link) sees(i int, asked time.Time, groups []wire.GroupBeat) {
	v := l.shared.view
	for _, g := range groups {
		f := l.follower(g.Group)
		if f == nil {
			continue
		}
		v.contact(g.Group, i, g.Applied, asked)
		v.serves(g.Group, i, !g.Relayed)
		if g.Leads {
			v.leads(g.Group, i)
		}
		if g.Committed > 0 {
			v.proof(g.Group, i, g.Committed, asked)
		}
		v.settled(g.Group, f.replica.Standing().Position.Index)
	}
}

// Follower is a group's, as this node sees it.
type Follower struct {
	Group      uint64
	State      State
	Error      string
	Source     string // the source node that is, or was last, read from
	Position   entry.Position
	Stamp      int64
	Lag        Lag
	Mismatches uint64
}

// Followers are the groups' followers, by group.
func (l *Link) Followers() []Follower {
	list := make([]Follower, 0, len(l.all()))
	for _, f := range l.all() {
		g, now := f.group, f.replica.Standing()
		f.mu.Lock()
		x := Follower{Group: g, State: f.state, Error: f.err, Source: f.source, Mismatches: f.mismatch}
		f.mu.Unlock()
		x.Position, x.Stamp, x.Lag = now.Position, now.Stamp, l.shared.view.lag(g, now.Position.Index)
		if now.Role == Primary && l.o.Active() {
			x.State, x.Error = Waiting, l.unattached(now.Leads)
		}
		list = append(list, x)
	}
	return list
}

// unattached says what a group waits for that does not know yet whose it is, as this node sees it.
// Its leader attaches it, once a source node has told that who it is.
func (l *Link) unattached(leads bool) string {
	if l.o.Cluster() == "" {
		return "this node does not know its own cluster's id yet"
	}
	if _, known := l.identity(); known && leads {
		return "this node leads the group and is attaching it to the primary"
	} else if known {
		return "the group's leader has not attached it to the primary yet: run `understudy link status` on that node"
	}
	for _, n := range l.Sources() {
		if n.Error != "" {
			return n.Error
		}
	}
	return "no node of the primary has answered this node yet"
}

// Sources are the source's nodes as the beats found them.
func (l *Link) Sources() []SourceNode {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sources)
}
