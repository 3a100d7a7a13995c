package weblogin

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/limits"
)

func TestLoginsEndByAgeAndIdleness(t *testing.T) {
	var l table
	began := time.Now()
	l.exchange(began, []Login{{Hash: "a", User: "u"}, {Hash: "idle", User: "u"}})
	in := func(hash string, after time.Duration) bool {
		x, known := l.use(began.Add(after), hash)
		return known && !x.over(began.Add(after))
	}
	for after := time.Duration(0); after < 8*time.Hour; after += 50 * time.Minute {
		if !in("a", after) {
			t.Fatalf("a login in use is over after %v", after)
		}
	}
	if in("a", 8*time.Hour) || in("idle", time.Hour) {
		t.Error("a login lasts for longer than 8 hours, or an idle one than one")
	}
	if left := l.all(began.Add(8 * time.Hour)); left != nil {
		t.Errorf("kept for nothing: %+v", left)
	}
}

// The nodes' clocks are hours apart.
func TestNodesWithDifferentClocksShareTheUseAndTheEndOfLogins(t *testing.T) {
	var a, b table
	here, there := time.Now(), time.Now().Add(5*time.Hour)
	a.exchange(here, []Login{{Hash: "x", User: "u"}, {Hash: "y", User: "u"}})
	later := 50 * time.Minute
	a.use(here.Add(later), "x")
	b.exchange(there.Add(later), a.all(here.Add(later)))
	if x, known := b.use(there.Add(later+30*time.Minute), "x"); !known || x.over(there.Add(later+30*time.Minute)) {
		t.Error("a login that is used at one node is idle at another")
	}
	if x, _ := b.use(there.Add(later+30*time.Minute), "y"); !x.over(there.Add(later + 30*time.Minute)) {
		t.Error("an idle login begins anew at another node")
	}
	b.exchange(there, []Login{{Hash: "x", User: "u", Ended: true}})
	a.exchange(here, b.exchange(there, []Login{{Hash: "x"}, {Hash: "unknown"}}))
	b.exchange(there, []Login{{Hash: "x", User: "u"}})
	for i, l := range []*table{&a, &b} {
		if x, _ := l.use(here, "x"); !x.ended {
			t.Errorf("at node %d a login goes on that was ended elsewhere", i)
		}
	}
}

func TestLoginsAreBounded(t *testing.T) {
	var l table
	began := time.Now()
	for i := range loginsMax + 10 {
		l.exchange(began.Add(time.Duration(i)*time.Millisecond), []Login{{Hash: fmt.Sprint(i), User: "u"}})
	}
	if _, known := l.known["9"]; known || len(l.known) != loginsMax {
		t.Errorf("%d logins are kept, and not the last that were used", len(l.known))
	}
}

func TestACancelledRequestDoesNotWaitForTheLookupOfALogin(t *testing.T) {
	c := &Service{table: table{asking: make(chan struct{}, 1)}}
	c.table.asking <- struct{}{} // simulates another lookup that waits for an unresponsive node
	ctx, gone := context.WithCancel(t.Context())
	gone()
	if _, in := c.LoggedIn(ctx, "made up", nil); in {
		t.Error("a secret that nobody knows is taken")
	}
}

func TestAUserWhoLogsInVeryOftenDisplacesNobodyElse(t *testing.T) {
	users := []Login{
		{User: "alice", Proof: "of a local password"},
		{User: "alice", Proof: externalProof, External: &external{Owner: "ldap:uid=alice"}},
		{User: "alice", Proof: externalProof, External: &external{Owner: "oauth2:a#1"}},
		{User: "alice", Proof: externalProof, External: &external{Owner: "oauth2:a#2"}},
		{User: "alice", Proof: externalProof}, // a member at feature level 3 sends no owner
	}
	for busy, flood := range users {
		var here, there table
		now := time.Now()
		for i, x := range users {
			x.Hash = fmt.Sprint("first of ", i)
			here.exchange(now, []Login{x})
		}
		there.exchange(now, here.all(now))
		now = now.Add(time.Minute)
		for i := range loginsMax {
			flood.Hash = fmt.Sprint(i)
			here.exchange(now, []Login{flood})
		}
		there.exchange(now, here.all(now))
		for _, l := range []*table{&here, &there} {
			for i := range users {
				if _, known := l.known[fmt.Sprint("first of ", i)]; known == (i == busy) || len(l.known) != loginsMax {
					t.Errorf("user %d logs in often, and the first login of user %d is known: %v", busy, i, known)
				}
			}
		}
	}
}

func TestAnIdleLoginMakesWayFirst(t *testing.T) {
	var l table
	now := time.Now()
	l.exchange(now, []Login{{Hash: "idle", User: "v"}})
	for i := range loginsMax {
		l.exchange(now.Add(loginIdles), []Login{{Hash: fmt.Sprint(i), User: "u"}})
	}
	if _, known := l.known["idle"]; known {
		t.Error("a valid login has made way for an idle one")
	}
}

func TestALoginKeepsItsPasswordUntilItEnds(t *testing.T) {
	var l table
	now := time.Now()
	l.exchange(now, []Login{{Hash: "h", User: "u", Proof: externalProof, Owner: "ldap:uid=u", Password: []byte("sealed")}})
	if x := l.all(now)[0]; x.Owner != "ldap:uid=u" || string(x.Password) != "sealed" {
		t.Errorf("%+v", x)
	}
	l.exchange(now, []Login{{Hash: "h", User: "u", Proof: externalProof, Ended: true}})
	if x := l.all(now)[0]; x.Password != nil {
		t.Error("an ended login keeps its password")
	}
}

func TestOnlyTheEvictionOfAValidLoginIsReported(t *testing.T) {
	for idle, want := range map[time.Duration]uint64{time.Minute: 1, loginIdles: 0} {
		var tally limits.Tally
		l := table{log: tally.Recording(slog.New(slog.DiscardHandler))}
		now := time.Now()
		for i := range loginsMax + 1 {
			l.keep(now, fmt.Sprint(i), knownLogin{user: "u", begun: now.Add(-idle), used: now.Add(-idle)})
		}
		if got := tally.Reached()[limits.Logins].Count; got != want {
			t.Errorf("idle for %v: %d reports, want %d", idle, got, want)
		}
	}
}

func TestLogoutsDisplaceNoValidLoginAndAreRemembered(t *testing.T) {
	var tally limits.Tally
	l := table{log: tally.Recording(slog.New(slog.DiscardHandler))}
	now := time.Now()
	l.exchange(now, []Login{{Hash: "valid", User: "u"}})
	for i := range loginsMax + 1 {
		now = now.Add(time.Millisecond)
		l.exchange(now, []Login{{Hash: fmt.Sprint(i), User: "u"}, {Hash: fmt.Sprint(i), User: "u", Ended: true}})
	}
	if x, known := l.use(now, "valid"); !known || x.over(now) || len(tally.Reached()) > 0 {
		t.Errorf("the valid login is known: %v; reported: %v", known, tally.Reached())
	}
	l.exchange(now, []Login{{Hash: "1", User: "u"}}) // from a node that has missed the logout
	if !l.known["1"].ended || len(l.known) != loginsMax+1 {
		t.Errorf("%d logins are known; the oldest remembered logout is %+v", len(l.known), l.known["1"])
	}
}
