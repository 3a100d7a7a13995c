package management

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/events"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	// accessInterval is the interval of the task that copies users and vhosts from the system group.
	accessInterval = 250 * time.Millisecond
	accessTimeout  = 10 * time.Second // limits the wait for a change to be applied
)

// AccountsOptions configure NewAccounts.
type AccountsOptions struct {
	View     func(func(*core.Machine)) // reads the system group
	Submit   func(commands []byte, n int) error
	ReadOnly func() error // returns an error if the cluster accepts no changes
	Audit    func(audit.Event)
	Events   *events.Hub // may be nil
	// Loopback are the users that log in from the node's own machine only.
	Loopback []string
}

// Accounts keeps this node's copy of the users, permissions and vhosts up to date with the system
// group, and proposes changes to that group.
type Accounts struct {
	o        AccountsOptions
	registry *auth.Registry
	rules    LoginRules // may be nil
	changed  func()
	homes    homes
	limiting longlock.Mutex
	predates atomic.Bool

	refreshing sync.Mutex
	wake       task.Signal // signalled when a command may have changed the accounts

	mu      sync.Mutex
	request uint64
	waiting map[uint64]chan core.Effect // receives the result of each pending change, by request number
}

// NewAccounts returns Accounts that are empty until the first Refresh.
func NewAccounts(o AccountsOptions) *Accounts {
	return &Accounts{
		o: o, registry: auth.NewRegistry(slices.Concat([]string{""}, o.Loopback)...), wake: task.NewSignal(),
		changed: func() {},
		request: rand.Uint64(), // random, because an earlier process's changes may still be applied
		waiting: map[uint64]chan core.Effect{},
	}
}

// Registry returns the users and their permissions.
func (a *Accounts) Registry() *auth.Registry { return a.registry }

// Vhost returns the system group's record of a vhost, and whether the vhost exists.
func (a *Accounts) Vhost(name string) (core.RegisteredVhost, bool) { return a.homes.of(name) }

// PredatesReportRules reports whether a version without feature.ProtectedReports has run the cluster.
func (a *Accounts) PredatesReportRules() bool { return a.predates.Load() }

// Task returns the task that keeps this node's copy of the users and vhosts up to date. changes
// reports new entries and snapshots.
func (a *Accounts) Task(changes *task.Changes) task.Task {
	t := task.Every("users and vhosts", accessInterval, func(context.Context) { a.Refresh() })
	t.On = changes
	t.Wake = a.wake
	return t
}

// Refresh copies the users, permissions, vhosts and login rules from the system group.
func (a *Accounts) Refresh() {
	a.refreshing.Lock()
	defer a.refreshing.Unlock()
	var version uint64
	var users []core.UserInfo
	var permissions []core.PermissionInfo
	var topics []core.TopicPermissionInfo
	known := a.registry.Version()
	moved := false
	var rules map[string]string
	a.o.View(func(m *core.Machine) {
		a.predates.Store(m.PredatesReportRules())
		moved, rules = a.homes.refresh(m), a.ruleValues(m)
		if version = m.AccessVersion(); version != known {
			users, permissions, topics = m.Users(), m.Permissions(), m.TopicPermissions()
		}
	})
	if version != known {
		a.registry.Update(version, users, permissions, topics)
	}
	if a.rules != nil && a.rules.Update(rules) || moved || version != known {
		a.changed()
	}
}

// Applied passes the results of applied commands to the changes that wait for them. It runs in the
// system group's apply goroutine.
func (a *Accounts) Applied(node uint64, fx *core.Effects) {
	for i := range fx.List {
		e := &fx.List[i]
		if e.Session != 0 || e.Command < entry.KindUserPut {
			continue
		}
		a.wake.Wake()
		if e.Node == node {
			a.answer(e)
		}
	}
}

func (a *Accounts) answer(e *core.Effect) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if to := a.waiting[e.Request]; to != nil {
		to <- *e // never blocks: the channel has room for its only result
		delete(a.waiting, e.Request)
	}
}

// expect returns a new request number, and the channel that will receive the request's result.
func (a *Accounts) expect() (uint64, chan core.Effect) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.request++
	to := make(chan core.Effect, 1)
	a.waiting[a.request] = to
	return a.request, to
}

func (a *Accounts) forget(request uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, request)
}

// change applies a command to the system group, and then audits it and publishes its event. It
// returns api.ErrNoUser if the command is refused, or an error of propose.
func (a *Accounts) change(ctx context.Context, what audit.Event, command func(request uint64) entry.Command) error {
	e, err := a.propose(ctx, command)
	switch {
	case err != nil:
		return err
	case e.Kind == core.EffectRefused:
		return api.ErrNoUser
	}
	a.record(ctx, what)
	a.o.Events.Changed(what.By, command(0))
	return nil
}

// propose submits a command to the system group, and returns the reply or refusal once this node's
// registry reflects it. command builds the command for a request number. After an api.Unavailable
// error the command may still be applied.
func (a *Accounts) propose(ctx context.Context, command func(request uint64) entry.Command) (core.Effect, error) {
	if err := a.o.ReadOnly(); err != nil {
		return core.Effect{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	request, answer := a.expect()
	defer a.forget(request)
	if err := a.o.Submit(entry.Append(nil, command(request)), 1); err != nil {
		return core.Effect{}, api.Unavailable{Err: fmt.Errorf("the system group cannot accept changes now: %w", err)}
	}
	select {
	case e := <-answer:
		a.Refresh()
		return e, nil
	case <-ctx.Done():
		return core.Effect{}, api.Unavailable{
			Err: errors.New("timeout in the system group: the change may still be applied, so check before retrying"),
		}
	}
}
