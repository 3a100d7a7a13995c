package identity

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

func manyScopes() (list []string) {
	for i := range 1000 {
		list = append(list, fmt.Sprintf("rabbitmq.read:%%2F/team%d.*", i))
	}
	return list
}

func TestEqualTokensShareTheirMemoryAndTheirChecks(t *testing.T) {
	key := newJWK("a")
	s := newSite(nil, key)
	token := sign(key, claims{"scope": manyScopes()})
	first, second := must(s.login(token)), must(s.login(token))
	if first != second || first.Grants.In("/") != second.Grants.In("/") {
		t.Error("two logins with one token have separate identities or rights")
	}
	if n := testing.AllocsPerRun(10, func() { must(s.login(token)) }); n > 5 {
		t.Errorf("a further login allocates %v times", n)
	}
	s.set(OAuthName, strings.Replace(testRules, "{", `{"also_issuers":[],`, 1))
	renewed := must(first.Current())
	if renewed == first || renewed.Grants != first.Grants {
		t.Error("new rules must give a new identity with the same parsed scopes")
	}
	if n := testing.AllocsPerRun(10, func() { must(second.Current()) }); n > 0 || must(second.Current()) != renewed {
		t.Errorf("the second connection applies the new rules again, with %v allocations", n)
	}
}

func TestScopesAreSharedExactlyIfTheyMeanTheSame(t *testing.T) {
	parse := func(regexp bool, variables map[string]string, list ...string) *Scopes {
		return ParseScopes(list, ScopeOptions{Regexp: regexp, Variables: variables})
	}
	alice := parse(false, map[string]string{"sub": "alice", "jti": "1"}, "read:a/{sub}", "tag:x")
	if alice != parse(false, map[string]string{"sub": "alice", "jti": "2"}, "tag:x", "read:a/{sub}", "tag:x") {
		t.Error("the order of the scopes, or a claim that they do not use, keeps them apart")
	}
	for name, other := range map[string]*Scopes{
		"another value":   parse(false, map[string]string{"sub": "bob"}, "read:a/{sub}", "tag:x"),
		"an empty value":  parse(false, map[string]string{"sub": ""}, "read:a/{sub}", "tag:x"),
		"no value":        parse(false, nil, "read:a/{sub}", "tag:x"),
		"another syntax":  parse(true, map[string]string{"sub": "alice"}, "read:a/{sub}", "tag:x"),
		"joined scopes":   parse(false, map[string]string{"sub": "alice"}, "read:a/{sub}tag:x"),
		"values as names": parse(false, nil, "read:a/{sub}", "tag:x", "sub", "alice"),
	} {
		if other == alice {
			t.Errorf("%s: the scopes are shared", name)
		}
	}
}

// A token that is in use is admitted by its digest alone. Anything that invalidates the token must
// also disable that shortcut.
func TestAKnownTokenIsRefusedOnceItHasEnded(t *testing.T) {
	for name, end := range map[string]func(*site){
		"expiry": func(*site) { time.Sleep(time.Hour) },
		"another issuer": func(s *site) {
			s.set(OAuthName, strings.Replace(testRules, `"issuer":"https://`, `"issuer":"https://new.`, 1))
		},
		"no rules": func(s *site) { s.set(OAuthName, "") },
		"a withdrawn key": func(s *site) {
			next := newJWK("b")
			s.publish(next)
			must(s.login(sign(next, nil)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				key := newJWK("a")
				s, token := newSite(nil, key), sign(key, nil)
				held := must(s.login(token))
				end(s)
				if _, err := s.login(token); !errors.As(err, new(*auth.Refusal)) {
					t.Errorf("the second login: %v", err)
				}
				runtime.KeepAlive(held)
			})
		})
	}
}

func TestASharedValueLeavesTheTableWithItsLastUser(t *testing.T) {
	var table shared[int, [64]byte]
	kept := table.add(0, new([64]byte))
	for key := 1; key < 100; key++ {
		table.add(key, new([64]byte))
	}
	size := func() int {
		table.mu.Lock()
		defer table.mu.Unlock()
		return len(table.values)
	}
	for end := time.Now().Add(time.Minute); size() > 1 && time.Now().Before(end); {
		runtime.GC()
	}
	if size() != 1 || table.find(0) != kept {
		t.Errorf("the table has %d values, want only the one in use", size())
	}
}

func TestLargeTokensWaitForTheirTurnAndDelayNoOrdinaryOne(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		key := newJWK("a")
		s, large := newSite(nil, key), sign(key, claims{"scope": manyScopes()})
		for range s.oauth.turns.large.Capacity() {
			_ = s.oauth.turns.of(large, fair.Source{}).take(t.Context())
		}
		must(s.login(sign(key, nil)))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.oauth.Login(ctx, "", large, nil); !errors.Is(err, ErrBusy) || !errors.As(err, new(Unavailable)) {
			t.Errorf("a large token while all turns are taken: %v", err)
		}
	})
}

func TestATokenThatWaitsForItsKeyHoldsNoTurn(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		known, unknown := newJWK("a"), newJWK("b")
		s := newSite(nil, known)
		must(s.login(sign(known, nil)))
		s.hold = make(chan struct{})
		go s.login(sign(unknown, nil)) //nolint:errcheck // it is refused
		synctest.Wait()
		var turns []*fair.Turn
		for range s.oauth.turns.ordinary.Capacity() {
			turns = append(turns, s.oauth.turns.ordinary.Ask(fair.Source{}))
		}
		for _, turn := range slices.Backward(turns) {
			if !turn.Granted() || s.fetches.Load() != 2 {
				t.Errorf("after %d fetches, a turn is free: %v", s.fetches.Load(), turn.Granted())
			}
			turn.Release()
		}
		close(s.hold)
	})
}
