package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link"
)

const (
	// promotionTimeout limits the caller's wait. The promotion itself continues.
	promotionTimeout = 2 * time.Minute
	// revivalTimeout limits each of a revival's waits: for the groups' quorums, and for the node.
	revivalTimeout = 10 * time.Second
)

// takeover is a promotion or switchover that runs in the background. The zero value is idle.
type takeover struct {
	work context.Context // ends when the node stops

	mu   sync.Mutex
	stop context.CancelFunc // nil if none is running
	err  error              // why the last promotion or switchover failed
}

// begin starts a promotion or switchover (run) in the background, unless one is running.
func (t *takeover) begin(log *slog.Logger, run func(context.Context) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil {
		return api.Conflict{Err: errors.New("a promotion or switchover is already in progress")}
	}
	ctx, stop := context.WithCancel(t.work)
	t.stop = stop
	t.err = nil
	go func() {
		defer stop()
		err := panics.Try(log, panics.Link, func() error { return run(ctx) })
		t.mu.Lock()
		defer t.mu.Unlock()
		t.stop = nil
		t.err = err
	}()
	return nil
}

// end cancels the running promotion or switchover, if there is one.
func (t *takeover) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil {
		t.stop()
	}
}

func (t *takeover) state() (running bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stop != nil, t.err
}

// Promote makes the standby a primary, and returns once it serves.
func (s *Site) Promote(ctx context.Context) (api.Promotion, error) {
	if s.passedOver() {
		return api.Promotion{}, errPassedOver
	}
	if err := s.failover.MayPromote(ctx); err != nil {
		return api.Promotion{}, err
	}
	if s.passedOver() { // the node may have caught up meanwhile
		return api.Promotion{}, errPassedOver
	}
	return s.promoteStandby(ctx)
}

func (s *Site) promoteStandby(ctx context.Context) (api.Promotion, error) {
	return s.promoted(ctx, func(ctx context.Context, c *link.Conductor) error { return c.Promote(ctx) })
}

// Switchover drains and fences the primary, then promotes this cluster, and returns once it serves.
func (s *Site) Switchover(ctx context.Context, planned api.Switchover) (api.Promotion, error) {
	if s.passedOver() {
		return api.Promotion{}, errPassedOver
	}
	if standby, d := s.divergence(); d.Found() && s.groups.IsStandby() {
		return api.Promotion{}, api.Conflict{Err: errors.New(health.DescribeLoss(standby, d) + ". See `understudy problems`")}
	}
	if err := s.failover.MaySwitchTo(s.o.Node.ClusterID()); err != nil && s.OneOfSeveral() {
		return api.Promotion{}, err
	}
	if why := s.health.Fitness().Incomplete; why != "" && s.groups.IsStandby() { // the only intact copy would be fenced
		return api.Promotion{}, api.Conflict{Err: fmt.Errorf("this standby is incomplete: %s. See `understudy problems`", why)}
	}
	drain := time.Duration(planned.DrainSeconds * float64(time.Second))
	return s.promoted(ctx, func(ctx context.Context, c *link.Conductor) error {
		if err := s.failover.AwaitSettings(ctx); err != nil {
			return fmt.Errorf("this standby has not stored the settings of automatic failover yet: %w", err)
		}
		return c.Switchover(ctx, drain)
	})
}

func (s *Site) promoted(ctx context.Context, how func(context.Context, *link.Conductor) error) (api.Promotion, error) {
	if err := s.fencedRefusal(); err != nil {
		return api.Promotion{}, err
	}
	if s.conductor == nil {
		return api.Promotion{}, s.notStandby()
	}
	ctx, cancel := context.WithTimeout(ctx, promotionTimeout)
	defer cancel()
	err := how(ctx, s.conductor)
	switch {
	case err == nil:
		p, _ := s.Promotion()
		if err := s.fencedRefusal(); err != nil {
			return p, err
		}
		return p, s.heldBack()
	case errors.Is(err, link.ErrNoStandby), errors.Is(err, link.ErrCancelled):
		return api.Promotion{}, api.Conflict{Err: err}
	}
	return api.Promotion{}, api.Unavailable{Err: err}
}

// fencedRefusal keeps a cluster that has been replaced from reporting its earlier promotion as a success.
func (s *Site) fencedRefusal() error {
	if !NeedsRevival(s.groups) {
		return nil
	}
	return api.Conflict{Err: errors.New("this cluster is a former primary that serves no clients. " +
		"To make it a standby, run on the primary: understudy standby rejoin. " + health.RevivalRemedy(s.successor().cluster))}
}

// surveyPromotion returns the state of this standby's primary and of its copy.
func (s *Site) surveyPromotion(ctx context.Context) failover.Promotion {
	answers := s.follow != nil && s.follow.PrimaryAnswers(ctx) // first, because the copy can change until the primary is gone
	s.roster.Await()
	s.readModes(ctx)
	p := s.afterLoss()
	if answers {
		p.Primary = failover.PrimaryAnswers
	}
	return p
}

// readModes updates the WeakVhost of afterLoss.
func (s *Site) readModes(ctx context.Context) { s.weakVhost.Store(linkmode.Weak(s.Modes(ctx))) }

// afterLoss is surveyPromotion for a primary that is lost now. It does not block.
func (s *Site) afterLoss() failover.Promotion {
	p := failover.Promotion{Primary: failover.PrimarySilent}
	if s.follow == nil || !s.groups.IsStandby() {
		return p
	}
	p.WeakVhost, _ = s.weakVhost.Load().(string)
	for _, n := range s.follow.Sources() {
		switch {
		case n.Rejected:
			p.Primary = failover.PrimaryRejected
		case n.Refused: // another cluster may run at the primary's address
			p.Primary = failover.PrimaryAnswers
		}
	}
	sites, followers := s.roster.Last(), s.follow.Followers()
	early := func(f link.Follower) bool { return f.Position.Index < sites.RequiredAfter[f.Group] }
	halted := func(f link.Follower) bool { return f.State == link.Halted }
	switch {
	case slices.ContainsFunc(followers, func(f link.Follower) bool { return f.Lag.CaughtUp.IsZero() }):
		p.Copy = failover.CopyUnverified
	case s.health.Fitness().Incomplete != "" || slices.ContainsFunc(followers, halted):
		p.Copy = failover.CopyIncomplete
	case sites.Required != s.o.Node.ClusterID() || sites.ChangesUntil != 0 || slices.ContainsFunc(followers, early):
		p.Copy = failover.CopyUnawaited
	default:
		p.Copy = failover.CopyAwaited
	}
	return p
}

// notStandby returns the refusal of a promotion or switchover at a node that replicates from no primary.
func (s *Site) notStandby() error {
	if s.groups.IsStandby() {
		return api.Conflict{Err: errors.New("this node does not know its primary: use another node, or restart this one with --link-source")}
	}
	return api.Conflict{Err: fmt.Errorf("%w. Run the command against a node of the standby%s", link.ErrNoStandby, s.failover.Advice())}
}

// heldBack returns an error if this promoted cluster refuses clients, because another site may be
// active.
func (s *Site) heldBack() error {
	contest := s.failover.Contest()
	if contest == nil || !contest.Blocks {
		return nil
	}
	return api.Conflict{Err: fmt.Errorf("this cluster was promoted, but refuses clients: %s. %s %s",
		contest.Reason, api.ClaimRemedy, api.ClaimRisk)}
}

// Begin implements admin.Link.
func (s *Site) Begin(planned *api.Switchover) error {
	if s.conductor == nil || !s.groups.IsStandby() {
		return s.notStandby()
	}
	return s.takeover.begin(s.log, func(ctx context.Context) (err error) {
		if planned == nil {
			_, err = s.Promote(ctx)
		} else {
			_, err = s.Switchover(ctx, *planned)
		}
		if err != nil {
			s.log.Warn("the promotion or switchover did not finish", "error", err)
		}
		return err
	})
}

// Cancel implements admin.Link.
func (s *Site) Cancel(context.Context) error {
	under := s.planned()
	running, _ := s.takeover.state()
	switch {
	case s.conductor == nil || !s.groups.IsStandby():
		return api.Conflict{Err: link.ErrNoStandby}
	case under != nil && under.Step == "accepted":
		return api.Conflict{Err: errors.New("too late to cancel: this standby is already being promoted")}
	case running:
		s.takeover.end() // this also notifies the primary
		return nil
	case under == nil || under.Step == "cancelled":
		return api.Conflict{Err: errors.New("no switchover is in progress")}
	}
	if err := s.conductor.Cancel(under.ID); err != nil {
		return api.Unavailable{Err: err}
	}
	return nil
}
