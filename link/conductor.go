package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/switchid"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	maintenanceInterval = 50 * time.Millisecond  // between the conductor's polls of the groups' state
	proposePause        = 500 * time.Millisecond // before a command that has had no effect is proposed again
	drainPause          = 100 * time.Millisecond // between drain requests to the primary
	fencePause          = time.Second            // between attempts to fence a former primary
	fenceAgain          = 30 * time.Second       // between repeats of an accepted fence: the node may be restored from a backup
	exchangeLimit       = 10 * time.Second       // timeout of one drain or fence request
	firstContactLimit   = 15 * time.Second       // timeout for the primary's first response to a switchover or a new standby
)

// Errors of a promotion.
var (
	// ErrNoStandby means that the cluster never was a standby.
	ErrNoStandby = errors.New("this cluster is not a standby: there is nothing to promote")
	// ErrCancelled means that the switchover was cancelled, and this cluster stays a standby.
	ErrCancelled = errors.New("the switchover was cancelled")
	errNotYet    = errors.New("not carried out yet")
	errNoSource  = errors.New("no node of the primary answers; if it is lost, promote this standby (understudy standby promote)")
	// These errors explain why a switchover could not be cancelled.
	errNoMajority = errors.New("the switchover could not be cancelled, and the primary may keep refusing clients: " +
		"start a majority of the standby's nodes")
	errUntold = errors.New("this switchover can be cancelled once the primary has undone the previous one")
)

// Cluster is the interface through which a Conductor reads and changes this node's cluster, to
// attach or promote it.
type Cluster interface {
	ID() string // returns the cluster's UUID, or "" while the cluster is forming
	// Groups returns the system group and then every group that it lists, including those that this
	// node has not opened yet.
	Groups() []uint64
	Standing(group uint64) Standing
	// Propose sends one of this cluster's own commands to a group's leader. The command may be lost.
	Propose(group uint64, cmd entry.Command) error
	// Waits reports whether the cluster is waiting to be attached to its primary.
	Waits() bool
	// Serves returns nil once this node serves clients.
	Serves() error
	// Hosts returns the addresses at which clients connect to this cluster.
	Hosts() []string
	// FenceTaken records durably that the former primary's node at address has confirmed that its
	// cluster is fenced.
	FenceTaken(address string)
	// Begins returns the position and fingerprint at which a group is to be attached to the primary.
	Begins(group uint64) Beginning
	// WonFailover reports whether the witness has allowed the cluster's promotion.
	WonFailover() bool
	// Held reports whether the cluster is a restored copy that has not gone live.
	Held() bool
}

// Beginning is the position from which a standby's group replays, and the fingerprint of its state
// there. That state is empty at the log's origin, or an initial snapshot, or a rewound former
// primary (entry.LinkAttach.Rewound).
type Beginning struct {
	At          entry.Position
	Fingerprint uint64
	Rewound     bool
	// Source and Generation identify the primary that the snapshot came from. If Source is empty, both
	// are taken from the latest answer to a heartbeat.
	Source     string
	Generation entry.Generation
}

// Conductor performs a standby's tasks other than replay: attaching to the primary, promotion,
// switchover, and fencing the former primary. It runs on every node. Each step is a log entry, so
// any node can complete an operation that another has begun.
type Conductor struct {
	cluster Cluster
	link    *Link
	logger  *slog.Logger
	now     func() time.Time

	lifetime context.Context // ends with the context of Run
	stop     context.CancelFunc

	mu        sync.Mutex
	asked     map[string]time.Time // when a command was last proposed, by group and kind of command
	fenced    map[string]Delivery  // the outcome of fencing, by address of the former primary's node
	abandoned []string             // abandoned switchovers whose cancellation is not committed yet
}

// Delivery is the outcome of the last attempt to fence one node of the former primary.
type Delivery struct {
	Fenced   bool
	Replaced bool // the address now belongs to a node of another cluster
	Rival    bool // see wire.FenceAnswer
	Error    string
	At       time.Time
}

// NewConductor returns a Conductor, whose background work starts with Run.
func NewConductor(c Cluster, l *Link, logger *slog.Logger) *Conductor {
	lifetime, stop := context.WithCancel(context.Background())
	return &Conductor{
		lifetime: lifetime, stop: stop,
		cluster: c, link: l, logger: logger, now: time.Now, asked: map[string]time.Time{}, fenced: map[string]Delivery{},
	}
}

// Run attaches the standby, continues promotions and switchovers, and fences the former primary,
// until ctx ends.
func (c *Conductor) Run(ctx context.Context) {
	context.AfterFunc(ctx, func() { c.stop() })
	var wait sync.WaitGroup
	delivering := map[string]bool{}
	wait.Go(func() { task.Restart(ctx, c.logger, panics.Link, c.takeBack) })
	wait.Go(func() { task.Restart(ctx, c.logger, panics.Link, c.finishFencing) })
	for ctx.Err() == nil {
		for _, a := range c.link.addresses() {
			if !delivering[a] {
				delivering[a] = true
				wait.Go(func() { task.Restart(ctx, c.logger, panics.Link, func(ctx context.Context) { c.deliver(ctx, a) }) })
			}
		}
		c.duties()
		task.Sleep(ctx, maintenanceInterval)
	}
	wait.Wait()
}

// duties proposes the next step of attaching or promotion for the groups that this node leads.
func (c *Conductor) duties() {
	if c.cluster.ID() == "" {
		return
	}
	first := c.cluster.Standing(c.cluster.Groups()[0])
	groups := c.cluster.Groups() // read after the system group's state, to include every group added before a fence
	if c.cluster.Waits() {
		c.attach(groups, first)
	}
	switch first.Role {
	case Standby:
		c.follow(groups, first)
	case Promoted:
		c.complete(groups[1:], first)
	}
}

// attach turns the groups that this node leads into standbys, once the primary's cluster id is
// known.
func (c *Conductor) attach(groups []uint64, first Standing) {
	source, ok := c.primary(groups[0], first)
	if !ok {
		return
	}
	for _, g := range groups {
		if s := c.cluster.Standing(g); s.Role == Primary && s.Leads && !s.Added {
			b := c.cluster.Begins(g)
			c.propose(g, &entry.LinkAttach{
				Cluster: c.cluster.ID(), Source: source.Cluster, Generation: source.Generation, Position: b.At, Fingerprint: b.Fingerprint,
				Rewound: b.Rewound,
			})
		}
	}
}

// primary returns the cluster to which the groups are to be attached. It prefers the system group's
// state and the initial snapshot to a heartbeat's answer, because the primary may be lost by now.
func (c *Conductor) primary(system uint64, first Standing) (SourceNode, bool) {
	if first.Role != Primary {
		return SourceNode{Cluster: first.Source, Generation: first.SourceGeneration}, true
	}
	if b := c.cluster.Begins(system); b.Source != "" {
		return SourceNode{Cluster: b.Source, Generation: b.Generation}, true
	}
	return c.link.identity()
}

// follow accepts a switchover once the primary has fenced every group for it, and then promotes the
// system group.
func (c *Conductor) follow(groups []uint64, first Standing) {
	id := c.ownFence(first)
	if id == "" || !first.Leads || (first.Cancelled && first.Switch == id) {
		return
	}
	for _, g := range groups {
		if c.cluster.Standing(g).Fence != id {
			return
		}
	}
	if !first.Accepted || first.Switch != id {
		c.propose(groups[0], &entry.LinkAccept{Cluster: c.cluster.ID(), Switch: id})
		return
	}
	c.propose(groups[0], c.promotion(first, id))
}

// ownFence returns the switchover for which the primary is fenced, or "" if that is another standby's. Every standby
// replays the fence, so all of them would otherwise promote themselves.
func (c *Conductor) ownFence(first Standing) string {
	if switchid.Excludes(first.Fence, c.cluster.ID()) {
		return ""
	}
	return first.Fence
}

// complete promotes the data groups that this node leads, after the system group's promotion.
func (c *Conductor) complete(groups []uint64, first Standing) {
	for _, g := range groups {
		if s := c.cluster.Standing(g); s.Role == Standby && s.Leads {
			c.propose(g, &entry.LinkPromote{Cluster: c.cluster.ID(), Generation: first.Generation, Switch: c.promotionKind(first, s)})
		}
	}
}

// promotion returns the command that promotes the system group.
func (c *Conductor) promotion(first Standing, id string) *entry.LinkPromote {
	return &entry.LinkPromote{
		Cluster: c.cluster.ID(), Switch: id,
		Generation: entry.Generation{Number: max(first.Generation.Number, first.SourceGeneration.Number) + 1, Cluster: c.cluster.ID()},
	}
}

// propose proposes a command, at most once per proposePause for each group and kind of command.
func (c *Conductor) propose(group uint64, cmd entry.Command) {
	key := fmt.Sprintf("%d/%d", group, cmd.Kind())
	c.mu.Lock()
	again := c.now().Sub(c.asked[key]) >= proposePause
	if again {
		c.asked[key] = c.now()
	}
	c.mu.Unlock()
	if !again {
		return
	}
	if err := c.cluster.Propose(group, cmd); err != nil {
		c.logger.Debug("a replication command has to wait", "group", group, "error", err)
	}
}

// Promote turns the standby into an ordinary cluster, and returns once it serves clients. It may be
// repeated on any node at any time. It returns ErrNoStandby, ErrCancelled, or the error of ctx
// together with the system group's role.
func (c *Conductor) Promote(ctx context.Context) error {
	return c.promote(ctx, func(Standing) error { return nil })
}

// promote promotes the system group, and waits until the cluster serves clients. Before each
// attempt it calls step with that group's state: errNotYet skips the attempt, and any other error
// is returned.
func (c *Conductor) promote(ctx context.Context, step func(Standing) error) error {
	system, begun := c.cluster.Groups()[0], c.now()
	for {
		first := c.cluster.Standing(system)
		switch err := c.tryPromotion(first, begun, step); {
		case errors.Is(err, errNotYet):
		case err != nil:
			return err
		case first.Role == Promoted && c.cluster.Serves() == nil && c.allPromoted():
			return nil
		}
		task.Sleep(ctx, maintenanceInterval)
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("the promotion is not complete (system group: %s): %w; it continues, so repeat the command", first.Role, err)
		}
	}
}

// tryPromotion makes one attempt for promote. A newly configured cluster becomes a standby only
// when it first reaches its primary, so it is given firstContactLimit for that.
func (c *Conductor) tryPromotion(first Standing, begun time.Time, step func(Standing) error) error {
	switch first.Role {
	case Primary:
		switch {
		case !c.cluster.Waits():
			return ErrNoStandby
		case c.now().Sub(begun) < firstContactLimit:
			return errNotYet
		}
		return fmt.Errorf("%w: it is configured as one, but has never reached its primary, and so has none of its data. "+
			"Start the primary. If the primary is permanently lost, restore a backup: understudy restore --from PLACE --data DIR", ErrNoStandby)
	case Promoted:
		return nil
	}
	if err := step(first); err != nil {
		return err
	}
	c.propose(c.cluster.Groups()[0], c.promotion(first, ""))
	return nil
}

// allPromoted reports whether every group is promoted, or was added after the promotion.
func (c *Conductor) allPromoted() bool {
	for _, g := range c.cluster.Groups() {
		if s := c.cluster.Standing(g); s.Role != Promoted && !s.Added {
			return false
		}
	}
	return true
}

// Switchover asks the primary to drain for at most drain, and then to fence itself. This standby
// then has all entries and promotes itself, and Switchover returns once it serves clients. If the
// primary does not answer or ctx ends first, the switchover is cancelled where that is still
// possible. The errors include ErrNoStandby, and ErrCancelled with the reason.
func (c *Conductor) Switchover(ctx context.Context, drain time.Duration) error {
	id := ""
	last := time.Time{}
	begun := c.now()
	heard := false
	var lastErr error
	err := c.promote(ctx, func(first Standing) error {
		if id == "" { // a cluster that is still forming has no id of its own
			id = switchid.New(c.cluster.ID())
		}
		if first.Cancelled && first.Switch == id {
			return ErrCancelled
		}
		if c.now().Sub(last) >= drainPause {
			last = c.now()
			lastErr = c.drain(ctx, wire.Drain{
				Standby: c.cluster.ID(), Cluster: first.Source, Switch: id, Millis: drain.Milliseconds(), Hosts: c.cluster.Hosts(),
			})
			heard = heard || lastErr == nil || errors.As(lastErr, new(*refusal))
		}
		if !heard && c.now().Sub(begun) >= firstContactLimit {
			return errNoSource
		}
		return errNotYet // Conductor.follow promotes once the primary's fences are replayed
	})
	switch {
	case err == nil || id == "" || errors.Is(err, ErrNoStandby) || errors.Is(err, ErrCancelled):
		return err
	case lastErr == nil:
		lastErr = errors.New("it did not finish in time")
	}
	if errors.Is(err, errNoSource) {
		lastErr = fmt.Errorf("%w (%w)", errNoSource, lastErr)
	}
	return c.cancel(id, lastErr)
}

// Cancel cancels a switchover that was started on any node: this standby will not promote itself
// for it, and the primary resumes service. An error means that the promotion has happened or may
// still happen.
func (c *Conductor) Cancel(id string) error {
	if switchid.Excludes(id, c.cluster.ID()) { // the primary would serve again, while the other standby promotes itself
		return errors.New("this switchover belongs to another standby: cancel it there")
	}
	err := c.cancel(id, errors.New("an operator cancelled it"))
	switch {
	case errors.Is(err, ErrCancelled):
		return nil
	case err == nil:
		return errors.New("it is too late: this standby was promoted")
	}
	return err
}

// drain sends a drain request to the primary's nodes in turn, until one accepts it.
func (c *Conductor) drain(ctx context.Context, d wire.Drain) error {
	var errs []error
	for _, a := range c.link.addresses() {
		ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
		err := c.link.shared.client.call(ctx, a, wire.PathDrain, d, new(wire.DrainAnswer))
		cancel()
		if err == nil {
			return nil
		}
		if errors.As(err, new(*refusal)) {
			err = fmt.Errorf("%s: %w", a, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// cancel commits that this standby will not promote itself for the switchover, and only then
// informs the primary. It returns ErrCancelled with the reason, or nil if the promotion came first.
//
// The state records only one switchover, so an earlier cancellation must not be overwritten until
// the primary has carried it out. Otherwise the primary would stay fenced, and if that switchover's
// fence entries all arrived late, this standby would accept it.
func (c *Conductor) cancel(id string, reason error) error {
	ctx, stop := context.WithTimeout(c.lifetime, 2*exchangeLimit)
	defer stop()
	system := c.cluster.Groups()[0]
	last := errNoMajority
	for ; ctx.Err() == nil; task.Sleep(ctx, maintenanceInterval) {
		first := c.cluster.Standing(system)
		switch {
		case first.Role == Promoted:
			return nil
		case first.Cancelled && first.Switch == id:
			err := c.sendCancellation(ctx, first)
			switch {
			case err == nil:
				reason = fmt.Errorf("%w; the primary continues to serve", reason)
			case !errors.Is(reason, errNoSource):
				reason = fmt.Errorf("%w; the primary could not be reached and may keep refusing clients: %w", reason, err)
			}
			return fmt.Errorf("%w: %w", ErrCancelled, reason)
		case !c.replaceable(first):
			if err := c.sendCancellation(ctx, first); err != nil {
				last = fmt.Errorf("%w: %w", errUntold, err)
				if errors.Is(reason, errNoSource) {
					last = fmt.Errorf("%w; %w", reason, errUntold)
					stop()
				}
				continue
			}
		}
		c.propose(system, &entry.LinkCancel{Cluster: c.cluster.ID(), Switch: id})
	}
	c.mu.Lock()
	c.abandoned = append(c.abandoned, id)
	c.mu.Unlock()
	return last
}

// replaceable reports whether another switchover may replace the recorded one. A cancelled one must
// first have been undone by the primary in every group.
func (c *Conductor) replaceable(first Standing) bool {
	return !first.Cancelled ||
		!slices.ContainsFunc(c.cluster.Groups(), func(g uint64) bool { return c.cluster.Standing(g).Undone != first.Switch })
}

// cancelAbandoned retries the oldest cancellation of a switchover that could not be committed.
func (c *Conductor) cancelAbandoned(first Standing) {
	c.mu.Lock()
	if len(c.abandoned) > 0 && (first.Role != Standby || (first.Cancelled && first.Switch == c.abandoned[0])) {
		c.abandoned = c.abandoned[1:]
	}
	abandoned := slices.Clone(c.abandoned)
	c.mu.Unlock()
	if len(abandoned) > 0 && c.replaceable(first) {
		c.propose(c.cluster.Groups()[0], &entry.LinkCancel{Cluster: c.cluster.ID(), Switch: abandoned[0]})
	}
}

// sendCancellation asks the primary to undo the recorded switchover, which is cancelled.
func (c *Conductor) sendCancellation(ctx context.Context, first Standing) error {
	return c.drain(ctx, wire.Drain{Standby: c.cluster.ID(), Cluster: first.Source, Switch: first.Switch, Cancelled: true})
}

// takeBack retries failed cancellations, and sends a recorded cancellation to the primary until it
// is accepted. Otherwise the primary would stay fenced.
func (c *Conductor) takeBack(ctx context.Context) {
	told := ""
	for ; ctx.Err() == nil; task.Sleep(ctx, fencePause) {
		first := c.cluster.Standing(c.cluster.Groups()[0])
		c.cancelAbandoned(first)
		if first.Role != Standby || !first.Leads || !first.Cancelled || first.Switch == told {
			continue
		}
		if c.sendCancellation(ctx, first) == nil {
			told = first.Switch
		}
	}
}

// finishFencing continues a switchover that has fenced the primary's system group, in case the node
// that began it has failed. A drain ends by itself, but a fence would leave neither site serving.
func (c *Conductor) finishFencing(ctx context.Context) {
	seen := ""
	for ; ctx.Err() == nil; task.Sleep(ctx, fencePause) {
		first := c.cluster.Standing(c.cluster.Groups()[0])
		open := first.Role == Standby && c.ownFence(first) != "" && first.Switch != first.Fence // neither accepted nor cancelled
		if open && first.Leads && first.Fence == seen {
			d := wire.Drain{Standby: c.cluster.ID(), Cluster: first.Source, Switch: first.Fence, Hosts: c.cluster.Hosts()}
			if err := c.drain(ctx, d); err != nil {
				c.logger.Warn("cannot continue the switchover: start the primary's nodes, or run understudy standby cancel", "error", err)
			}
		}
		seen = first.Fence
	}
}

// deliver repeatedly asks one node of the former primary to fence its cluster, until ctx ends.
func (c *Conductor) deliver(ctx context.Context, address string) {
	for ctx.Err() == nil {
		pause := fencePause
		if f, ok := c.fence(); ok && slices.Contains(c.link.addresses(), address) {
			d := c.deliverOnce(ctx, address, f)
			c.mu.Lock()
			was := c.fenced[address]
			c.fenced[address] = d
			c.mu.Unlock()
			if d.Fenced || d.Replaced {
				pause = fenceAgain
			}
			if d.Fenced && !was.Fenced {
				c.cluster.FenceTaken(address)
				c.logger.Info("the former primary is fenced", "address", address)
			}
		}
		task.Sleep(ctx, pause)
	}
}

// fence returns the fence request for the former primary. It returns false unless all groups are
// promoted and this node leads the system group.
func (c *Conductor) fence() (wire.Fence, bool) {
	groups := c.cluster.Groups()
	first := c.cluster.Standing(groups[0])
	if first.Role != Promoted || !first.Leads || !c.allPromoted() {
		return wire.Fence{}, false
	}
	if c.cluster.Held() { // a copy would stop its original, and get that cluster's clients
		return wire.Fence{}, false
	}
	f := wire.Fence{Generation: first.Generation, Cluster: first.Source, Hosts: c.cluster.Hosts(), Planned: first.Accepted}
	f.Revived = first.Revived
	for _, g := range groups {
		if s := c.cluster.Standing(g); !s.Added && !first.Revived {
			f.Cuts = append(f.Cuts, wire.Position{Group: g, Position: s.Position})
		}
	}
	return f, true
}

func (c *Conductor) deliverOnce(ctx context.Context, address string, f wire.Fence) Delivery {
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	var a wire.FenceAnswer
	err := c.link.shared.client.call(ctx, address, wire.PathFence, f, &a)
	switch {
	case err != nil:
		return Delivery{Error: err.Error(), At: c.now()}
	case !a.Fenced:
		return Delivery{Replaced: a.Cluster != "", Rival: a.Rival, Error: a.Reason, At: c.now()}
	}
	return Delivery{Fenced: true, At: c.now()}
}

// Fences returns the outcome of this node's last attempt to fence each node of the former primary,
// by address.
func (c *Conductor) Fences() map[string]Delivery {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := make(map[string]Delivery, len(c.fenced))
	maps.Copy(m, c.fenced)
	return m
}
