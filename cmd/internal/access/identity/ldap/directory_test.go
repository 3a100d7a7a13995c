package ldap

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

// simulated runs a test in simulated time.
func simulated(t *testing.T, rules string, test func(t *testing.T, w *world)) {
	replay.Test(t, func(t *testing.T) { test(t, newWorld(t, rules)) })
}

func TestASuccessIsCachedForAMinute(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		var logins sync.WaitGroup
		for range 100 {
			logins.Go(func() { w.expect("alice", "alice-secret", "alice [monitoring]") })
		}
		logins.Wait()
		if binds := w.taken("bind uid="); len(binds) != 1 {
			t.Errorf("100 logins at once caused %q", binds)
		}
		w.expect("alice", "guessed-secret", "refused", "refuses the password")
		w.with(func() { w.passwords[person("alice")] = "new-secret" })
		w.taken("")
		time.Sleep(59 * time.Second)
		w.expect("alice", "alice-secret", "alice [monitoring]")
		if requests := w.taken(""); len(requests) > 0 {
			t.Errorf("a cached login caused %q", requests)
		}
		time.Sleep(time.Second)
		w.expect("alice", "alice-secret", "refused")
		w.expect("alice", "new-secret", "alice [monitoring]")
	})
}

func TestOfflineSecondsExtendTheCacheOnlyWhileNoServerAnswers(t *testing.T) {
	simulated(t, standard+`,"offline_seconds":600`, func(t *testing.T, w *world) {
		w.expect("alice", "alice-secret", "alice")
		w.expect("bob", "bob-secret", "bob")
		time.Sleep(2 * time.Minute)
		w.with(func() { w.passwords[person("bob")] = "new-secret" })
		w.expect("bob", "bob-secret", "refused")
		w.script(unresponsive, "one", "two")
		w.expect("alice", "alice-secret", "alice [monitoring]")
		w.expect("alice", "guessed-secret", "unavailable")
		w.expect("bob", "bob-secret", "unavailable")
		time.Sleep(8 * time.Minute)
		w.expect("alice", "alice-secret", "unavailable", "ldap://one: no answer within 2s", "ldap://two")
	})
}

func TestConnectedUsersFollowTheDirectoryWithinFiveMinutes(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		alice, bob := w.attach("alice"), w.attach("bob")
		for i := range 20 { // try every offset within the refresh cycle
			group := []string{"cn=admins,dc=x", "cn=ops,dc=x"}[i%2]
			tag := []string{"administrator", "monitoring"}[i%2]
			before := 0
			w.with(func() { w.groups, before = map[string][]string{group: {person("alice")}}, w.changes })
			time.Sleep(5 * time.Minute)
			w.with(func() {
				if got := describe(alice.Current()); got != "alice ["+tag+"]" || w.changes == before {
					t.Fatalf("round %d: %s, and the sessions were notified %d times", i, got, w.changes-before)
				}
			})
			time.Sleep(time.Duration(i) * time.Second)
		}
		if binds := w.taken("bind uid="); len(binds) != 2 {
			t.Errorf("groups must be read by the bind account alone: %q", binds)
		}
		if now, _ := bob.Current(); now != bob {
			t.Error("an identity was replaced although nothing changed")
		}
		w.with(func() { delete(w.passwords, person("bob")) })
		time.Sleep(5 * time.Minute)
		if got := describe(bob.Current()); !strings.Contains(got, "no longer authorized") {
			t.Errorf("a deleted user: %s", got)
		}
	})
}

func TestConnectionsKeepTheirRightsDuringAnOutage(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		alice := w.attach("alice")
		w.script(unresponsive, "one", "two")
		w.with(func() { clear(w.groups) })
		time.Sleep(2 * time.Hour)
		if got := describe(alice.Current()); got != "alice [monitoring]" {
			t.Errorf("during the outage: %s", got)
		}
		if got := describe(w.Restore(alice.Origin.Record())); got != "alice [monitoring]" {
			t.Errorf("a browser login during the outage: %s", got)
		}
		w.expect("alice", "alice-secret", "unavailable")
		w.script(nil, "two")
		time.Sleep(time.Minute)
		if got := describe(alice.Current()); got != "alice []" {
			t.Errorf("after the outage: %s", got)
		}
	})
}

func TestNewRulesApplyToConnectedUsersAtOnce(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		alice := w.attach("alice")
		w.taken("")
		w.setRules(standard + `,"scopes":["tag:management"]`)
		synctest.Wait()
		if got, requests := describe(alice.Current()), w.taken(""); got != "alice [management monitoring]" || len(requests) > 0 {
			t.Errorf("%s after %q", got, requests)
		}
		w.setRules(strings.Replace(standard, "uid=", "uid=other-", 1))
		synctest.Wait()
		if _, err := alice.Current(); err == nil {
			t.Error("a user stays whom the new rules do not find")
		}
		w.expect("alice", "alice-secret", "refused")
		w.setRules(standard)
		alice = w.attach("alice")
		w.Configure(nil)
		if _, err := alice.Current(); err == nil || w.Enabled() {
			t.Error("a user stays without rules")
		}
	})
}

func TestAnotherNodeRestoresAUserFromTheDirectory(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		alice, other := w.attach("alice"), newWorld(t, standard)
		who, err := other.Restore(alice.Origin.Record())
		if err != nil || who.Owner != alice.Owner || describe(who, err) != "alice [monitoring]" {
			t.Fatal(describe(who, err))
		}
		other.with(func() { clear(other.groups) })
		time.Sleep(5 * time.Minute)
		if got := describe(other.Restore(alice.Origin.Record())); got != "alice []" {
			t.Errorf("five minutes after the group was left: %s", got)
		}
		if _, err := other.Restore([]byte(`{"name":"alice","dn":"uid=alice,ou=former,dc=x"}`)); err == nil {
			t.Error("a login passed to another entry with the same name")
		}
	})
}

func TestUsersWithoutConnectionsAreForgotten(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		w.expect("alice", "alice-secret", "alice")
		w.attach("bob")
		time.Sleep(memory + time.Minute)
		w.Directory.mu.Lock()
		defer w.Directory.mu.Unlock()
		if len(w.logins) != 0 || len(w.members) != 1 || len(w.taken("alice")) != 2 {
			t.Errorf("%d logins and %d users remain", len(w.logins), len(w.members))
		}
	})
}

func TestGroupsNestToDepthEightAndMayFormCycles(t *testing.T) {
	var groups []string
	for depth := 1; depth <= depthMax+1; depth++ {
		groups = append(groups, fmt.Sprintf(`"CN=G%d, DC=X":["tag:%[1]d"]`, depth))
	}
	simulated(t, `"user_dn_pattern":"uid=${username},ou=people,dc=x","group_lookup_base":"dc=x","groups":{`+strings.Join(groups, ",")+"}",
		func(t *testing.T, w *world) {
			w.groups = map[string][]string{"cn=g1,dc=x": {person("alice"), "cn=g3,dc=x"}}
			for depth := 2; depth <= depthMax+1; depth++ {
				w.groups[fmt.Sprintf("cn=g%d,dc=x", depth)] = []string{fmt.Sprintf("cn=g%d,dc=x", depth-1)}
			}
			w.expect("alice", "alice-secret", "alice [1 2 3 4 5 6 7 8]")
			if searches := w.taken("member="); len(searches) != depthMax {
				t.Errorf("want one search for each depth: %q", searches)
			}
		})
}

func TestTheGroupsOfAUserAreBounded(t *testing.T) {
	simulated(t, standard+`,"cache_seconds":0`, func(t *testing.T, w *world) {
		for i := range groupsMax - 1 {
			w.groups[fmt.Sprintf("cn=g%d,dc=x", i)] = []string{person("alice")}
		}
		w.expect("alice", "alice-secret", "alice [monitoring]")
		w.with(func() { w.groups["cn=parent,dc=x"] = []string{"cn=ops,dc=x"} })
		w.expect("alice", "alice-secret", "refused", "narrow group_lookup_base")
	})
}

func TestLocalAuthorizationChecksOnlyThePasswordsOfLocalUsersWithoutOne(t *testing.T) {
	simulated(t, `"user_dn_pattern":"uid=${username},ou=people,dc=x","authorization":"local"`, func(t *testing.T, w *world) {
		w.local["alice"] = auth.User{Name: "alice", Tags: []string{"policymaker"}}
		if who, err := w.Login(t.Context(), "alice", "alice-secret", nil); describe(who, err) != "alice [policymaker]" ||
			who.Grants != nil || who.Owner != "" {
			t.Errorf("%+v, %v", who, err)
		}
		w.expect("bob", "bob-secret", "refused", "local user")
		w.expect("ALICE", "alice-secret", "refused", "local user")
		if requests := w.taken(""); len(requests) != 1 {
			t.Errorf("want one bind: %q", requests)
		}
		w.expect("alice", "guessed-secret", "refused")
		w.with(func() { delete(w.local, "alice") })
		w.expect("alice", "alice-secret", "refused")
	})
}

func TestAUserHasOneNameHoweverItIsTyped(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		w.expect("ALICE", "alice-secret", "alice [monitoring]")
		w.with(func() { w.local["bob"] = auth.User{Name: "bob", PasswordHash: "x"} })
		w.expect("Bob", "bob-secret", "refused", "belongs to a local user")
	})
}

func TestUnusableCredentialsReachNoServer(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		for _, c := range [][2]string{
			{"alice", ""},
			{"", "x"},
			{"alice\x00", "x"},
			{"alice\n", "x"},
			{"\xff", "x"},
			{"alice", strings.Repeat("x", passwordBytesMax+1)},
		} {
			w.expect(c[0], c[1], "refused")
		}
		w.setRules(`"user_dn_pattern":"${username}@x","authorization":"local"`)
		for _, name := range []string{person("alice"), "alice@y", `y\alice`} {
			w.with(func() { w.local[name] = auth.User{Name: name} })
			w.expect(name, "alice-secret", "refused", "cannot escape")
		}
		if requests := w.taken(""); len(requests) > 0 {
			t.Errorf("%q", requests)
		}
	})
}

func TestExplainingALoginBypassesTheCache(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		w.expect("alice", "alice-secret", "alice [monitoring]")
		w.with(func() { clear(w.groups) })
		if got := describe(w.Login(t.Context(), "alice", "alice-secret", &identity.Trace{})); got != "alice []" {
			t.Error(got)
		}
	})
}

func TestTheBindPasswordIsReloadedAndProbed(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		if err := w.Probe(t.Context()); err != nil {
			t.Error(err)
		}
		w.with(func() { w.passwords[account] = "rotated-secret" })
		if err := w.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "refuses the bind account") {
			t.Errorf("with an outdated password: %v", err)
		}
		w.expect("alice", "alice-secret", "unavailable", "--ldap-bind-password-file")
		w.with(func() { w.passwordFile = "rotated-secret" })
		w.expect("alice", "alice-secret", "alice [monitoring]")
		for key, rules := range map[string]string{
			"user_dn_pattern":   strings.Replace(standard, "ou=people", "ou=others", 1),
			"dn_lookup_base":    `"dn_lookup_base":"dc=y","dn_lookup_attribute":"uid","scopes":["tag:x"]`,
			"group_lookup_base": `"user_dn_pattern":"uid=${username},dc=x","group_lookup_base":"dc=y","groups":{"cn=a,dc=y":["tag:x"]}`,
		} {
			w.setRules(rules)
			if err := w.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "check "+key) {
				t.Errorf("with a wrong %s: %v", key, err)
			}
		}
		bare := newWorld(t, standard, func(s *Settings) { *s = Settings{} })
		if err := bare.Probe(t.Context()); !bare.Enabled() || err == nil || !strings.Contains(err.Error(), "set --ldap-servers") {
			t.Errorf("without servers: %v", err)
		}
	})
}

func TestTheConnectionsOfAUserShareTheirScopesAndOneReading(t *testing.T) {
	simulated(t, standard+`,"cache_seconds":0,"scopes":["read:*/{username}.*"]`, func(t *testing.T, w *world) {
		first := w.attach("alice")
		if second := w.attach("alice"); second != first {
			t.Error("a second login has its own identity")
		}
		synctest.Wait() // for the notifications of the set-up
		w.with(func() {
			w.connected, w.changes = slices.Repeat(w.connected[:1], 5000), 0
			w.groups = map[string][]string{}
		})
		w.taken("")
		time.Sleep(5 * time.Minute)
		if requests := w.taken(""); len(requests) != 3 || describe(first.Current()) != "alice []" {
			t.Errorf("want one bind, one entry and one search for groups: %q", requests)
		}
		w.with(func() {
			if w.changes != 1 {
				t.Errorf("the sessions were notified %d times", w.changes)
			}
		})
		w.Directory.mu.Lock() // Current runs under a group's lock, and must wait for nothing
		defer w.Directory.mu.Unlock()
		if allocations := testing.AllocsPerRun(100, func() { _, _ = first.Current() }); allocations > 0 {
			t.Errorf("Current makes %v allocations", allocations)
		}
	})
}

func TestAPasswordRecordHoldsOnlyWhileTheDirectoryAcceptsThePassword(t *testing.T) {
	for _, rules := range []string{standard, `"user_dn_pattern":"uid=${username},ou=people,dc=x","authorization":"local"`} {
		simulated(t, rules, func(t *testing.T, w *world) {
			w.local["alice"] = auth.User{Name: "alice", Tags: []string{"monitoring"}}
			w.attach("alice")
			expect := func(want string) {
				t.Helper()
				if got := describe(w.Restore(PasswordRecord("alice", "alice-secret"))); !strings.HasPrefix(got, want) {
					t.Errorf("%s, want %s", got, want)
				}
			}
			w.with(func() { w.passwords[person("alice")] = "new-secret" })
			expect("alice [monitoring]")
			time.Sleep(time.Minute)
			expect("refused")
			w.script(unresponsive, "one", "two")
			expect("unavailable")
		})
	}
}
