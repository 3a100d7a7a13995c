package accounts

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/events"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// system is a system group that applies each command at once, with a Service and its audit log.
type system struct {
	*Service
	group    *coretest.Driver
	entries  int // that the Service has submitted
	audited  []audit.Event
	readOnly error
}

// newSystem returns a system with one vhost, "v".
func newSystem(t *testing.T) *system {
	const node = 1
	group := coretest.New(t)
	group.Control(&entry.NodeUp{Node: node, Nonce: 1}, &entry.VhostPut{ID: "id", Name: "v", Groups: 1})
	s := &system{group: group}
	s.Service = New(Options{
		View: func(read func(*core.View)) { read(&group.Machine.View) },
		Submit: func(commands []byte, n int) (err error) {
			batch := make([]entry.Command, n)
			for i := range batch {
				if batch[i], commands, err = entry.Next(commands); err != nil {
					return err
				}
			}
			s.entries++
			s.Applied(node, &core.Effects{List: group.Batch(node, batch...)})
			return nil
		},
		ReadOnly: func() error { return s.readOnly },
		Audit:    func(e audit.Event) { s.audited = append(s.audited, e) },
		Events:   (*events.Hub)(nil),
	})
	s.Refresh()
	return s
}

func (s *system) addAdministrator(t *testing.T, name string) {
	t.Helper()
	user := api.NewUser{PasswordHash: new(""), Tags: &api.Tags{api.TagAdministrator}}
	err := errors.Join(
		s.PutUser(t.Context(), "boss", name, user),
		s.SetPermission(t.Context(), "boss", api.Permission{User: name, Vhost: "v", Read: ".*"}),
	)
	if err != nil {
		t.Fatal(err)
	}
}

func TestAChangeIsInTheRegistryAndAuditedWhenItReturns(t *testing.T) {
	s := newSystem(t)
	s.addAdministrator(t, "app")
	if may := s.MayUse(t.Context(), "app", "v", "q"); !slices.Equal(may, []string{"read"}) {
		t.Errorf("the user may %v", may)
	}
	if err := s.DeleteUser(t.Context(), "boss", "app"); err != nil || s.MayEnter("app", "v") {
		t.Errorf("the user may enter after the deletion, which returned %v", err)
	}
	if len(s.audited) != 3 || s.audited[2].Event != "user_deleted" || s.audited[2].By != "boss" {
		t.Errorf("the audit log has %+v", s.audited)
	}
}

func TestARefusedChangeIsNotAudited(t *testing.T) {
	s := newSystem(t)
	if err := s.DeleteUser(t.Context(), "boss", "missing"); !errors.Is(err, api.ErrNoUser) {
		t.Errorf("deleting an unknown user: %v", err)
	}
	user := api.NewUser{PasswordHash: new("")}
	if s.PutUser(t.Context(), "boss", "a\nb", user) == nil {
		t.Error("a name with a control character is accepted")
	}
	s.readOnly = errors.New("a standby")
	if err := s.PutUser(t.Context(), "boss", "app", user); !errors.Is(err, s.readOnly) {
		t.Errorf("a change of a read-only cluster: %v", err)
	}
	if len(s.audited) > 0 || len(s.Users()) > 0 {
		t.Errorf("the audit log has %+v, and the users are %+v", s.audited, s.Users())
	}
}

func TestAnExternalUserHasNoRightsOfALocalUserOfTheSameName(t *testing.T) {
	s := newSystem(t)
	s.addAdministrator(t, "app")
	grants := identity.ParseScopes(nil, identity.ScopeOptions{})
	external := auth.NewContext(t.Context(), &auth.Identity{User: "app", Owner: "ldap:uid=app", Grants: grants})
	for ctx, want := range map[context.Context]bool{t.Context(): true, external: false} {
		tagged := s.Tagged(ctx, "app", api.TagAdministrator)
		administers := s.OwnerAdministers(ActingUser(ctx, "app"))
		if tagged != want || administers != want {
			t.Errorf("the caller is an administrator: %v, and its bridges are: %v; want %v", tagged, administers, want)
		}
	}
}

func TestADeletedVhostLeavesTheCopy(t *testing.T) {
	s := newSystem(t)
	if _, ok := s.Vhost("v"); !ok {
		t.Fatal("the vhost is unknown")
	}
	_, err := s.Propose(t.Context(), func(request uint64) entry.Command { return &entry.VhostBury{Request: request, ID: "id"} })
	if _, ok := s.Vhost("v"); ok || err != nil {
		t.Errorf("the vhost is known after its deletion: %v, %v", ok, err)
	}
}
