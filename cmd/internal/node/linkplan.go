package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/audit"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link"
)

// silentSeconds is for how long no node of a source may answer until it counts as silent.
const silentSeconds = 10

// shortID is how much of a cluster's id people are shown who gave it no name.
const shortID = 8

// takeover is a promotion or switchover that goes on without its caller. The zero takeover is none.
type takeover struct {
	work context.Context // of the node

	mu   sync.Mutex
	stop context.CancelFunc // nil: none goes on
	err  error              // why the last one has failed
}

// begin has run go on, unless another one does.
func (t *takeover) begin(log *slog.Logger, run func(context.Context) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil {
		return api.Conflict{Err: errors.New("a take-over is under way already")}
	}
	ctx, stop := context.WithCancel(t.work)
	t.stop, t.err = stop, nil
	go func() {
		defer stop()
		err := panics.Try(log, panics.Link, func() error { return run(ctx) })
		t.mu.Lock()
		defer t.mu.Unlock()
		t.stop, t.err = nil, err
	}()
	return nil
}

// end has it end, if one goes on.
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

// Begin implements admin.Link.
func (n *Node) Begin(planned *api.Switchover) error {
	if n.linkage.conductor == nil || !n.groups.IsStandby() {
		return api.Conflict{Err: link.ErrNoStandby}
	}
	return n.linkage.takeover.begin(n.log, func(ctx context.Context) (err error) {
		if planned == nil {
			_, err = n.Promote(ctx)
		} else {
			_, err = n.Switchover(ctx, *planned)
		}
		if err != nil {
			n.log.Warn("the take-over has not come to its end", "error", err)
		}
		return err
	})
}

// Cancel implements admin.Link.
func (n *Node) Cancel(context.Context) error {
	under := n.planned()
	running, _ := n.linkage.takeover.state()
	switch {
	case n.linkage.conductor == nil || !n.groups.IsStandby():
		return api.Conflict{Err: link.ErrNoStandby}
	case under != nil && under.Step == "accepted":
		return api.Conflict{Err: errors.New("it is too late: this standby promotes itself")}
	case running:
		n.linkage.takeover.end() // which cancels it, and tells the source
		return nil
	case under == nil || under.Step == "cancelled":
		return api.Conflict{Err: errors.New("no switchover is under way")}
	}
	if err := n.linkage.conductor.Cancel(under.ID); err != nil {
		return api.Unavailable{Err: err}
	}
	return nil
}

// LinkPlan implements admin.Link.
func (n *Node) LinkPlan() api.LinkPlan {
	l := n.Link()
	p := planOf(&l)
	running, err := n.linkage.takeover.state()
	if p.Running = running; err != nil {
		p.Error = err.Error()
	}
	return p
}

// Witness implements admin.Link.
func (n *Node) Witness(by, event string) { n.audit.Keep(audit.Event{Event: event, By: by}) }

// planOf says what a standby can do by how its link stands.
func planOf(l *api.Link) api.LinkPlan {
	p := api.LinkPlan{Role: l.Role, Missing: []string{}, Groups: []api.LinkLoss{}, Switch: l.Switch}
	if l.Role != core.RoleStandby.String() {
		p.Missing = append(p.Missing, "This cluster is no standby.")
		return p
	}
	p.Source = l.Source[:min(len(l.Source), shortID)]
	for _, s := range l.Sources {
		if s.ContactAge != nil && (p.Silent == nil || *s.ContactAge < *p.Silent) {
			p.Silent = s.ContactAge
		}
	}
	known := len(l.Groups) > 0
	for _, g := range l.Groups {
		p.Groups = append(p.Groups, api.LinkLoss{Group: g.Group, State: g.State, LagEntries: g.LagEntries, Seconds: g.CompleteAge})
		if known = known && g.CompleteAge != nil; known && (p.Loss == nil || *g.CompleteAge > *p.Loss) {
			p.Loss = g.CompleteAge
		}
		switch {
		case g.State == "halted" && g.Error != nil:
			p.Missing = append(p.Missing, fmt.Sprintf("Group %d does not follow its source: %s", g.Group, *g.Error))
		case g.State == "halted" || g.State == "seeding":
			p.Missing = append(p.Missing, fmt.Sprintf("Group %d is %s.", g.Group, g.State))
		}
	}
	if !known {
		p.Loss = nil
	}
	switch {
	case p.Silent == nil:
		p.Missing = append(p.Missing, "No node of the source has answered this node yet.")
	case *p.Silent > silentSeconds:
		p.Missing = append(p.Missing, fmt.Sprintf("No node of the source has answered for %.0f seconds.", *p.Silent))
	}
	p.Planned = len(p.Missing) == 0
	return p
}
