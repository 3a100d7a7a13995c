package accounts

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

var someNames = []string{"a", "b", "c"}

// randomChange returns a command of the system group. number is unique.
func randomChange(random *rand.Rand, m *core.View, number int) entry.Command {
	name := func() string { return someNames[random.IntN(len(someNames))] }
	v, _ := m.RegisteredVhost(name())
	other, _ := m.RegisteredVhost(name())
	put := entry.VhostPut{ID: fmt.Sprint("id", number), Name: name(), Groups: 2, Owner: name(), Description: name()}
	commands := []entry.Command{
		&entry.UserPut{Name: name(), Hash: name(), Tags: name()},
		&entry.UserPut{Name: name()},
		&entry.UserDelete{Name: name()},
		&entry.UserLimits{Name: name(), MaxChannels: uint32(number)},
		&entry.PermissionSet{User: name(), Vhost: name(), Write: ".*", Read: name()},
		&entry.PermissionSet{User: name(), Vhost: name(), Read: ".*"},
		&entry.PermissionClear{User: name(), Vhost: name()},
		&entry.TopicPermissionSet{User: name(), Vhost: name(), Exchange: name(), Write: name()},
		&entry.TopicPermissionClear{User: name(), Vhost: name()},
		&put,
		&entry.FragmentedPut{VhostPut: put, Fragments: entry.FragmentsIn(1, 2)},
		&entry.RestorePut{VhostPut: put},
		&entry.RestoreReplace{ID: v.ID, Replaced: other.ID},
		&entry.VhostBury{ID: v.ID},
		&entry.VhostPlace{ID: v.ID, Was: v.Relocation.Record, Group: 1, Relocation: entry.Relocation{Record: name()}},
		&entry.Parameter{Vhost: v.ID, Name: core.ParameterTracing, Value: name()},
	}
	return commands[random.IntN(len(commands))]
}

// describe returns all that a Service's copy says.
func describe(s *Service) string {
	var text strings.Builder
	fmt.Fprintln(&text, s.registry.Count(), slices.Sorted(slices.Values(s.VhostNames())), s.FragmentedVhosts(), s.RelocatedVhosts())
	for _, user := range someNames {
		u, _ := s.registry.User(user)
		v, _ := s.Vhost(user)
		fmt.Fprintln(&text, u, s.registry.UserID(user), s.registry.Limits(user), v)
		for _, vhost := range someNames {
			if a, enters := s.registry.Enter(user, vhost, nil); enters {
				for _, name := range someNames {
					fmt.Fprintln(&text, vhost, a.May(auth.Read, auth.Queue, name), a.MayTopic(auth.Write, name, "a"))
				}
			}
		}
	}
	return text.String()
}

func TestCopyingTheChangesGivesWhatCopyingEverythingGives(t *testing.T) {
	random, s := rand.New(rand.NewPCG(1, 2)), newSystem(t)
	for number := range 3000 {
		s.group.Control(randomChange(random, &s.group.Machine.View, number))
		if random.IntN(100) == 0 {
			s.group.Restart() // as after a snapshot
		}
		if random.IntN(4) > 0 {
			continue
		}
		fresh := New(s.o)
		fresh.Refresh()
		s.Refresh()
		if got, want := describe(s.Service), describe(fresh); got != want {
			t.Fatalf("after %d commands the copy has\n%s\nwant\n%s", number+1, got, want)
		}
	}
}

func TestAChangeLeavesTheDecisionsOfOtherUsersValid(t *testing.T) {
	s := newSystem(t)
	s.addAdministrator(t, "first")
	a, _ := s.registry.Enter("first", "v", nil)
	before := a.Revision()
	s.addAdministrator(t, "second")
	if a.Revision() != before {
		t.Error("the first user's sessions must be authorized again")
	}
	if err := s.ClearPermission(t.Context(), "boss", "first", "v"); err != nil || a.Revision() == before {
		t.Errorf("the first user's own change leaves its decisions valid: %v", err)
	}
}

func TestManyUsersGoInFewEntriesAndAreEachAudited(t *testing.T) {
	s := newSystem(t)
	var users []api.NewUser
	for i := range 2*batchMax + 1 {
		users = append(users, api.NewUser{Name: fmt.Sprint(i), PasswordHash: new("")})
	}
	err := s.PutUsers(t.Context(), "boss", users)
	if err != nil || s.entries != 3 || len(s.audited) != len(users) || s.registry.Count() != len(users) {
		t.Errorf("%d users in %d entries, %d audited: %v", s.registry.Count(), s.entries, len(s.audited), err)
	}
}
