package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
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
	batchMax       = 100              // the commands of an import in one entry
)

// Events publishes changes on the event exchange. *events.Hub is one.
type Events interface {
	Changed(by string, cmd entry.Command)
	UserPut(by string, x *entry.UserPut, created bool)
}

// Options configure New. A Service that changes nothing needs only View.
type Options struct {
	View     func(func(*core.View)) // reads the system group
	Submit   func(commands []byte, n int) error
	ReadOnly func() error // returns an error if the cluster accepts no changes
	Audit    func(audit.Event)
	Events   Events
	// OwnsBridges reports whether a user may be the owner of a bridge. May be nil.
	OwnsBridges func(ctx context.Context, user string) bool
	// Loopback are the users that log in from the node's own machine only.
	Loopback []string
	// Hashing is the algorithm for new passwords; "" is auth.AlgorithmSlow.
	Hashing string
}

// Service keeps this node's copy of the users, permissions and vhosts up to date with the system
// group, and proposes changes to that group.
type Service struct {
	o        Options
	registry *auth.Registry
	rules    LoginRules // may be nil
	changed  func()
	homes    homes
	formers  atomic.Pointer[map[string]formerPassword] // by user
	changing longlock.Mutex                            // held from the check of a user until its change is applied
	permits  atomic.Bool                               // false until the first Refresh, so that reports start closed

	refreshing sync.Mutex
	seen       *core.SystemChange // the last change that Refresh has copied
	wake       task.Signal        // signalled when a command may have changed the accounts

	mu      sync.Mutex
	request uint64
	waiting map[uint64]chan core.Effect // receives the result of each pending change, by request number
}

// New returns a Service that is empty until the first Refresh.
func New(o Options) *Service {
	s := &Service{
		o: o, registry: auth.NewRegistry(slices.Concat([]string{""}, o.Loopback)...), wake: task.NewSignal(),
		changed: func() {},
		request: rand.Uint64(), // random, because an earlier process's changes may still be applied
		waiting: map[uint64]chan core.Effect{},
	}
	s.formers.Store(new(map[string]formerPassword))
	return s
}

// Registry returns the users and their permissions.
func (s *Service) Registry() *auth.Registry { return s.registry }

// TagsReportReaders reports whether the cluster's readers of reports need a tag by default.
func (s *Service) TagsReportReaders() bool { return !s.permits.Load() }

// Task returns the task that keeps this node's copy of the users and vhosts up to date. changes
// reports new entries and snapshots.
func (s *Service) Task(changes *task.Changes) task.Task {
	t := task.Every("users and vhosts", accessInterval, func(context.Context) { s.Refresh() })
	t.On = changes
	t.Wake = s.wake
	return t
}

// Refresh copies the changes of users, permissions, vhosts and login rules from the system group.
func (s *Service) Refresh() {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	var update func() // compiles patterns, so it runs outside the view
	moved := false
	var rules map[string]string
	s.o.View(func(m *core.View) {
		changes, last, complete := m.ChangesAfter(s.seen)
		replaced := !complete && last != s.seen // the same version of another history may have other contents
		s.seen = last
		s.permits.Store(!m.TagsReportReaders())
		if moved = replaced || s.homes.isBehind(m); moved {
			s.homes.refresh(m, changes, complete)
		}
		rules = s.ruleValues(m)
		version := m.AccessVersion()
		if version == s.registry.Version() && !replaced {
			return
		}
		s.formers.Store(new(formerPasswords(m)))
		if complete {
			accounts := changedAccounts(m, changes)
			update = func() { s.registry.Amend(version, accounts) }
		} else {
			users, permissions, topics := m.Users(), m.Permissions(), m.TopicPermissions()
			update = func() { s.registry.Update(version, users, permissions, topics) }
		}
	})
	if update != nil {
		update()
	}
	if (s.rules != nil && s.rules.Update(rules)) || moved || update != nil {
		s.changed()
	}
}

// changedAccounts reads the users and permissions that changes name.
func changedAccounts(m *core.View, changes []core.SystemChange) map[string]*auth.Account {
	accounts, read := map[string]*auth.Account{}, map[[2]string]bool{}
	for _, c := range changes {
		if c.User == "" || read[[2]string{c.User, c.Vhost}] {
			continue
		}
		read[[2]string{c.User, c.Vhost}] = true
		if accounts[c.User] == nil {
			u, exists := m.User(c.User)
			accounts[c.User] = &auth.Account{UserInfo: u, Deleted: !exists}
		}
		if a := accounts[c.User]; c.Vhost != "" {
			a.Vhosts = append(a.Vhosts, c.Vhost)
			a.Permissions = append(a.Permissions, m.PermissionsOf(c.User, c.Vhost)...)
			a.Topics = append(a.Topics, m.TopicPermissionsOf(c.User, c.Vhost)...)
		}
	}
	return accounts
}

// Applied passes the results of applied commands to the changes that wait for them. It runs in the
// system group's apply goroutine.
func (s *Service) Applied(node uint64, fx *core.Effects) {
	for i := range fx.List {
		e := &fx.List[i]
		if e.Session != 0 || e.Command < entry.KindUserPut {
			continue
		}
		s.wake.Wake()
		if e.Node == node {
			s.answer(e)
		}
	}
}

func (s *Service) answer(e *core.Effect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if to := s.waiting[e.Request]; to != nil {
		to <- *e // never blocks: the channel has room for its only result
		delete(s.waiting, e.Request)
	}
}

// expect returns a new request number, and the channel that will receive the request's result.
func (s *Service) expect() (uint64, chan core.Effect) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.request++
	to := make(chan core.Effect, 1)
	s.waiting[s.request] = to
	return s.request, to
}

func (s *Service) forget(request uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, request)
}

// proposal is a command to the system group, with its line in the audit log.
type proposal struct {
	what    audit.Event
	command func(request uint64) entry.Command
}

// change is changeAll for one command.
func (s *Service) change(ctx context.Context, what audit.Event, command func(request uint64) entry.Command) error {
	return s.changeAll(ctx, []proposal{{what, command}})
}

// changeAll applies commands to the system group in batches, and then audits them and publishes their events. It
// returns api.ErrNoUser if a command is refused, or an error of Propose.
func (s *Service) changeAll(ctx context.Context, proposals []proposal) error {
	for batch := range slices.Chunk(proposals, batchMax) {
		results, err := s.proposeAll(ctx, batch)
		for i, e := range results {
			if e.Kind == core.EffectRefused {
				err = cmp.Or(err, api.ErrNoUser)
				continue
			}
			s.record(ctx, batch[i].what)
			s.o.Events.Changed(batch[i].what.By, batch[i].command(0))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Propose submits a command to the system group, and returns the reply or refusal once this node's
// registry reflects it. command builds the command for a request number. After an api.Unavailable
// error the command may still be applied.
func (s *Service) Propose(ctx context.Context, command func(request uint64) entry.Command) (core.Effect, error) {
	results, err := s.proposeAll(ctx, []proposal{{command: command}})
	if err != nil {
		return core.Effect{}, err
	}
	return results[0], nil
}

// proposeAll is Propose for several commands. With an error it returns the results of the first few.
func (s *Service) proposeAll(ctx context.Context, batch []proposal) (results []core.Effect, err error) {
	if err := s.o.ReadOnly(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	var commands []byte
	var answers []chan core.Effect
	for _, p := range batch {
		request, answer := s.expect()
		defer s.forget(request)
		commands, answers = entry.Append(commands, p.command(request)), append(answers, answer)
	}
	if err := s.o.Submit(commands, len(batch)); err != nil {
		return nil, api.Unavailable{Err: fmt.Errorf("the system group cannot accept changes now: %w", err)}
	}
	for _, answer := range answers {
		select {
		case e := <-answer:
			results = append(results, e)
		case <-ctx.Done():
			return results, api.Unavailable{
				Err: errors.New("timeout in the system group: the change may still be applied, so check before retrying"),
			}
		}
	}
	s.Refresh()
	return results, nil
}

// record writes the line of a change under the principal of its request.
func (s *Service) record(ctx context.Context, e audit.Event) {
	e = audit.CallerOf(ctx).Did(e)
	s.o.Audit(e)
}

// SetParameter sets or removes a parameter of the system group, and then audits the change and
// publishes its event.
func (s *Service) SetParameter(ctx context.Context, what audit.Event, cmd entry.Parameter) error {
	e, err := s.Propose(ctx, func(request uint64) entry.Command {
		cmd.Request = request
		return &cmd
	})
	if err == nil && e.Kind == core.EffectRefused {
		return api.NotFound{Err: errors.New(e.Text)}
	}
	if err == nil {
		s.record(ctx, what)
		shown := cmd
		shown.Value = string(identity.Masked(cmd.Name, json.RawMessage(cmd.Value)))
		s.o.Events.Changed(what.By, &shown)
	}
	return err
}
