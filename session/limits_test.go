package session

import (
	"sync"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// limit sets user u's limits.
func limit(b *Broker, version uint64, connections, channels int) {
	b.o.Access.Update(version, []core.UserInfo{{Name: "u", MaxConnections: connections, MaxChannels: channels}},
		[]core.PermissionInfo{{User: "u", Vhost: "/", Read: ".*"}}, nil)
}

func TestAUsersConnectionsAreLimited(t *testing.T) {
	s, f, b, _ := guarded(t, core.PermissionInfo{})
	limit(b, 2, 1, -1)
	_, err := b.Attach(t.Context(), Attach{Vhost: "/", User: "u"}, &fakeEndpoint{})
	e, ok := err.(*Error)
	if !ok || e.Code != core.CodeNotAllowed || e.Text != "connection refused for user 'u': user connection limit (1) is reached" {
		t.Fatalf("%v", err)
	}
	s.Detach()
	attach(t, b, f, &fakeEndpoint{}, 12).End()
	attach(t, b, f, &fakeEndpoint{}, 13)
	b.Unregistered(1, "no leader")
	b.Registered(1, 2)
	attach(t, b, f, &fakeEndpoint{}, 14)
	b.Dispatch(1, &core.Effects{List: []Event{{Kind: core.EffectDetached, Session: 14}}})
	attach(t, b, f, &fakeEndpoint{}, 15)
}

func TestConnectionsOfOtherNodesCount(t *testing.T) {
	_, _, b, _ := guarded(t, core.PermissionInfo{})
	limit(b, 2, 3, -1)
	b.usage.elsewhere = func(_, _ string) (int, int) { return 2, 0 }
	if _, err := b.Attach(t.Context(), Attach{Vhost: "/", User: "u"}, &fakeEndpoint{}); err == nil {
		t.Error("a fourth connection is let in")
	}
}

func TestAUsersChannelsAreLimited(t *testing.T) {
	s, f, b, _ := guarded(t, core.PermissionInfo{})
	limit(b, 2, -1, 2)
	open := func(channel uint16) (refusal string) {
		s.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: channel}})
		_ = s.Flush()
		if x, ok := f.last().(*entry.Refuse); ok && x.Code == uint8(core.CodeNotAllowed) {
			return x.Text
		}
		return ""
	}
	if open(1) != "" || open(2) != "" || open(2) != "" { // refusing a duplicate open is left to the state machine
		t.Fatal("refused below the limit")
	}
	if got := open(3); got != "number of channels opened for user 'u' has reached the maximum allowed user limit of (2)" {
		t.Errorf("%q", got)
	}
	s.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: 1}})
	if got := open(3); got != "" {
		t.Errorf("with one closed: %q", got)
	}
	s.Detach()
	if len(b.usage.byPrincipal) != 0 {
		t.Errorf("still counted: %+v", b.usage.byPrincipal["local:u"])
	}
}

func TestOtherNodesAreQueriedWithoutALockThatTheApplyGoroutineTakes(t *testing.T) {
	s, _, b, _ := guarded(t, core.PermissionInfo{})
	limit(b, 2, -1, 2)
	queries := 0
	b.usage.elsewhere = func(string, string) (connections, channels int) {
		queries++
		for name, mu := range map[string]*sync.Mutex{"group": &s.group.mu, "share": &s.share.mu, "usage": &b.usage.mu} {
			if mu.TryLock() {
				mu.Unlock()
			} else {
				t.Errorf("%s.mu is held during the query", name)
			}
		}
		return 0, 0
	}
	s.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: 1}})
	if queries != 1 {
		t.Errorf("other nodes were queried %d times, want once", queries)
	}
}

func TestAPanicWhileAttachingCountsNoConnection(t *testing.T) {
	s, _, b, _ := guarded(t, core.PermissionInfo{})
	s.Detach()
	g := b.group(1)
	g.submitter = nil
	defer func() {
		if recover() == nil || len(b.usage.byPrincipal) != 0 || len(g.attaching) != 0 {
			t.Errorf("want a panic that leaves nothing, got the usage %+v and %d attempts",
				b.usage.byPrincipal["local:u"], len(g.attaching))
		}
	}()
	_, _ = b.Attach(t.Context(), Attach{Vhost: "/", User: "u"}, &fakeEndpoint{})
}

func TestUsersOfOneNameAreCountedApart(t *testing.T) {
	elsewhere := func(_, owner string) (int, int) { return map[string]int{"ldap:far": 1}[owner], 0 }
	u := New(Options{OwnedElsewhere: elsewhere}).usage
	type grants struct{ auth.Grants }
	admits := func(user, owner string) bool {
		s := &Session{user: user}
		if owner != "" {
			s.external = &external{lease: auth.NewLease(&auth.Identity{User: user, Owner: owner, Grants: grants{}})}
		}
		limits := used{1, -1}
		return u.add(s, limits, u.others(s, limits), used{connections: 1})
	}
	for _, x := range []struct {
		user, owner string
		want        bool
	}{
		{"u", "ldap:a", true}, {"u", "", true}, {"u", "ldap:b", true}, {"v", "", true},
		{"u", "", false}, {"u", "ldap:a", false}, {"alias", "ldap:a", false}, {"u", "ldap:far", false},
	} {
		if got := admits(x.user, x.owner); got != x.want {
			t.Errorf("%+v: admitted: %v", x, got)
		}
	}
}
