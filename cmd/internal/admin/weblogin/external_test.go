package weblogin

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/session/auth"
)

func externalLogin(version int) []Login {
	return []Login{{Hash: "h", User: "alice", Proof: externalProof, External: &external{Version: version}}}
}

func TestOneRequestAtATimeMayRenewAVersionOfALogin(t *testing.T) {
	var l table
	now := time.Now()
	if !l.lease(now, externalLogin(0)).Granted || l.lease(now, externalLogin(0)).Granted {
		t.Error("of two requests, exactly the first must be granted")
	}
	l.exchange(now, l.all(now))
	if l.lease(now, externalLogin(0)).Granted {
		t.Error("a periodic report has ended the lease")
	}
	if now = now.Add(renewalLease); !l.lease(now, externalLogin(0)).Granted {
		t.Error("the lease of a node that has failed does not end")
	}
	l.exchange(now, externalLogin(1))
	if a := l.lease(now, externalLogin(0)); a.Granted || a.Login.External.Version != 1 {
		t.Errorf("a node with a spent refresh token gets %+v", a)
	}
	if !l.lease(now, externalLogin(1)).Granted {
		t.Error("the next version waits for the last one's lease")
	}
	l.exchange(now, []Login{{Hash: "h", User: "alice", Proof: externalProof, Ended: true}})
	if a := l.lease(now, externalLogin(2)); a.Granted || !a.Login.Ended || l.known["h"].external != nil {
		t.Errorf("after a logout: %+v", a)
	}
}

func TestANodeThatKnowsOnlyTheReportOfALoginRequestsTheRest(t *testing.T) {
	var first, second table
	now := time.Now()
	first.exchange(now, externalLogin(0))
	second.exchange(now, first.all(now))
	if _, known := second.use(now, "h"); known {
		t.Fatal("it would be taken for the login of a local user")
	}
	second.exchange(now, first.exchange(now, []Login{{Hash: "h"}}))
	if x, known := second.use(now, "h"); !known || x.external == nil {
		t.Errorf("%+v", x)
	}
}

type renewable struct{ auth.Origin }

func (renewable) Backend() string       { return "oauth2" }
func (renewable) Record() []byte        { return nil }
func (renewable) Renewable([]byte) bool { return true }
func (renewable) Renew(context.Context, []byte) (*auth.Identity, []byte, error) {
	return nil, nil, nil
}

func TestOnlyTheCookieOpensARefreshToken(t *testing.T) {
	c := &Service{renewer: renewable{}}
	grant := []byte("a refresh token")
	e := c.externalOf(&auth.Identity{Origin: renewable{}, Expires: time.Now().Add(time.Hour)}, "cookie", grant, 0)
	var sent external
	text, err := json.Marshal(e)
	if err != nil || json.Unmarshal(text, &sent) != nil || bytes.Contains(sent.Grant, grant) {
		t.Fatalf("%s, %v", text, err)
	}
	if !bytes.Equal(sent.grant("cookie"), grant) || sent.grant("other") != nil || sent.grant(hashOf("cookie")) != nil {
		t.Error("the grant must open with the cookie's secret alone")
	}
	if left := time.Until(time.UnixMilli(sent.RenewAt)); left < 30*time.Minute || left > 46*time.Minute {
		t.Errorf("a token of an hour is renewed in %v", left)
	}
}
