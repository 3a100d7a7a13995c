package weblogin

import (
	"net"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// start returns the Service of each node of a cluster that has the users.
func start(c *groupstest.Cluster, users ...*entry.UserPut) (all []*Service) {
	for _, n := range c.Nodes {
		all = append(all, New(Options{
			Groups:     n.Set,
			Accounts:   accounts.New(accounts.Options{View: n.System().State.View, Loopback: []string{"guest"}}),
			Identities: identity.New(identity.Options{}),
			Logger:     n.Log,
		}))
	}
	c.Start()
	for _, u := range users {
		c.Apply(groups.System, u)
	}
	all[0].accounts.Refresh()
	return all
}

func withPassword(name string) *entry.UserPut {
	return &entry.UserPut{Name: name, Hash: auth.HashPassword("secret"), Algorithm: auth.AlgorithmSHA256}
}

func TestEveryNodeAcceptsALoginUntilItEndsAtAny(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		all := start(c, withPassword("app"))
		secret := all[0].BeginLogin(t.Context(), api.Whoami{Name: "app"}, nil)
		if caller, in := all[1].LoggedIn(t.Context(), secret, nil); !in || caller.Name != "app" {
			t.Errorf("the other node finds %+v, %v", caller, in)
		}
		all[1].EndLogin(t.Context(), secret)
		if _, in := all[0].LoggedIn(t.Context(), secret, nil); in {
			t.Error("the login is valid after a logout at the other node")
		}
	})
}

func TestALoopbackUsersLoginIsValidOnlyFromTheNodesHost(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		s := start(c, withPassword("guest"))[0]
		secret := s.BeginLogin(t.Context(), api.Whoami{Name: "guest"}, nil)
		for ip, want := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} {
			if _, in := s.LoggedIn(t.Context(), secret, &net.TCPAddr{IP: net.ParseIP(ip)}); in != want {
				t.Errorf("the login is valid from %s: %v", ip, in)
			}
		}
	})
}

func TestADirectoryUsersLoginIsInvalidWithoutAPasswordToCheck(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		s := start(c, &entry.UserPut{Name: "ursula"})[0]
		secret := s.BeginLogin(t.Context(), api.Whoami{Name: "ursula"}, nil)
		if _, in := s.LoggedIn(t.Context(), secret, nil); in || secret == "" {
			t.Errorf("the login %q is valid: %v", secret, in)
		}
	})
}
