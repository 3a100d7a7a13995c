package management

import (
	"context"
	"fmt"
	"testing"
	"time"
)

func TestLoginsEndByAgeAndIdleness(t *testing.T) {
	var l logins
	began := time.Now()
	l.exchange(began, []login{{Hash: "a", User: "u"}, {Hash: "idle", User: "u"}})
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
func TestNodesTellEachOtherWhatTheyKnowOfLogins(t *testing.T) {
	var a, b logins
	here, there := time.Now(), time.Now().Add(5*time.Hour)
	a.exchange(here, []login{{Hash: "x", User: "u"}, {Hash: "y", User: "u"}})
	later := 50 * time.Minute
	a.use(here.Add(later), "x")
	b.exchange(there.Add(later), a.all(here.Add(later)))
	if x, known := b.use(there.Add(later+30*time.Minute), "x"); !known || x.over(there.Add(later+30*time.Minute)) {
		t.Error("a login that is used at one node is idle at another")
	}
	if x, _ := b.use(there.Add(later+30*time.Minute), "y"); !x.over(there.Add(later + 30*time.Minute)) {
		t.Error("an idle login begins anew at another node")
	}
	b.exchange(there, []login{{Hash: "x", User: "u", Ended: true}})
	a.exchange(here, b.exchange(there, []login{{Hash: "x"}, {Hash: "unknown"}}))
	b.exchange(there, []login{{Hash: "x", User: "u"}})
	for i, l := range []*logins{&a, &b} {
		if x, _ := l.use(here, "x"); !x.ended {
			t.Errorf("at node %d a login goes on that was ended elsewhere", i)
		}
	}
}

func TestLoginsAreBounded(t *testing.T) {
	var l logins
	began := time.Now()
	for i := range loginsMax + 10 {
		l.exchange(began.Add(time.Duration(i)*time.Millisecond), []login{{Hash: fmt.Sprint(i), User: "u"}})
	}
	if _, known := l.known["9"]; known || len(l.known) != loginsMax {
		t.Errorf("%d logins are kept, and not the last that were used", len(l.known))
	}
}

func TestWhoHasGoneWaitsForNoAnswerAboutALogin(t *testing.T) {
	c := &Logins{table: logins{asking: make(chan struct{}, 1)}}
	c.table.asking <- struct{}{} // simulates another lookup that waits for an unresponsive node
	ctx, gone := context.WithCancel(t.Context())
	gone()
	if _, in := c.LoggedIn(ctx, "made up", nil); in {
		t.Error("a secret that nobody knows is taken")
	}
}

func TestAUserWhoLogsInVeryOftenDisplacesNobodyElse(t *testing.T) {
	users := []login{
		{User: "alice", Proof: "of a local password"},
		{User: "alice", Proof: externalProof, External: &external{Owner: "ldap:uid=alice"}},
		{User: "alice", Proof: externalProof, External: &external{Owner: "oauth2:a#1"}},
		{User: "alice", Proof: externalProof, External: &external{Owner: "oauth2:a#2"}},
		{User: "alice", Proof: externalProof}, // a member at feature level 3 sends no owner
	}
	for busy, flood := range users {
		var here, there logins
		now := time.Now()
		for i, x := range users {
			x.Hash = fmt.Sprint("first of ", i)
			here.exchange(now, []login{x})
		}
		there.exchange(now, here.all(now))
		now = now.Add(time.Minute)
		for i := range loginsMax {
			flood.Hash = fmt.Sprint(i)
			here.exchange(now, []login{flood})
		}
		there.exchange(now, here.all(now))
		for _, l := range []*logins{&here, &there} {
			for i := range users {
				if _, known := l.known[fmt.Sprint("first of ", i)]; known == (i == busy) || len(l.known) != loginsMax {
					t.Errorf("user %d logs in often, and the first login of user %d is known: %v", busy, i, known)
				}
			}
		}
	}
}

func TestAnIdleLoginMakesWayFirst(t *testing.T) {
	var l logins
	now := time.Now()
	l.exchange(now, []login{{Hash: "idle", User: "v"}})
	for i := range loginsMax {
		l.exchange(now.Add(loginIdles), []login{{Hash: fmt.Sprint(i), User: "u"}})
	}
	if _, known := l.known["idle"]; known {
		t.Error("a valid login has made way for an idle one")
	}
}

func TestAnOlderMembersReportKeepsThePasswordAndTheOwner(t *testing.T) {
	var l logins
	now := time.Now()
	l.exchange(now, []login{{Hash: "h", User: "u", Proof: externalProof, Owner: "ldap:uid=u", Password: []byte("sealed")}})
	l.exchange(now, []login{{Hash: "h", User: "u", Proof: externalProof}})
	if x := l.all(now)[0]; x.Owner != "ldap:uid=u" || string(x.Password) != "sealed" {
		t.Errorf("%+v", x)
	}
	l.exchange(now, []login{{Hash: "h", User: "u", Proof: externalProof, Ended: true}})
	if x := l.all(now)[0]; x.Password != nil {
		t.Error("an ended login keeps its password")
	}
}
