package ldap

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	inDomain    = `"dn_lookup_base":"dc=x","groups":{"cn=ops,dc=x":["tag:monitoring"]},`
	byAccount   = inDomain + `"dn_lookup_attribute":"sAMAccountName"`
	byPrincipal = inDomain + `"dn_lookup_attribute":"userPrincipalName"`
	domainSID   = "\x01\x03\x00\x00\x00\x00\x00\x05\x15\x00\x00\x00\xff\x2a\x28\x00"
)

// inForest runs a test with the domain x, whose NetBIOS name is CORP, and its child y.x, or LAB.
func inForest(t *testing.T, rules string, test func(t *testing.T, w *world)) {
	simulated(t, rules, func(t *testing.T, w *world) {
		w.entries[""] = fields{"configurationNamingContext": "cn=configuration,dc=x"}
		w.entries["cn=partitions,cn=configuration,dc=x"] = fields{}
		w.entries["cn=corp,cn=partitions,cn=configuration,dc=x"] = fields{"nETBIOSName": "CORP", "nCName": "DC=x"}
		w.entries["cn=lab,cn=partitions,cn=configuration,dc=x"] = fields{"nETBIOSName": "LAB", "nCName": "DC=y,DC=x"}
		w.entries[person("alice")] = fields{AccountName: "alice", PrincipalName: "a.smith@mail.test", "userAccountControl": "512"}
		w.entries[person("bob")] = fields{AccountName: "bob", "accountExpires": "9223372036854775807"}
		test(t, w)
	})
}

func TestEverySpellingOfAnAccountIsOneUser(t *testing.T) {
	for rules, user := range map[string]string{
		byAccount: "alice", byPrincipal: "a.smith@mail.test", byPrincipal + `,"user_dn_pattern":"${username}@mail.test"`: "a.smith",
	} {
		inForest(t, rules, func(t *testing.T, w *world) {
			first, err := w.Login(t.Context(), user, "alice-secret", nil)
			if err != nil || first.User != user || first.Owner != "ldap:uid=alice,ou=people,dc=x" {
				t.Fatalf("%s: %+v, %v", rules, first, err)
			}
			for _, name := range []string{
				"alice", "ALICE", `CORP\alice`, `corp\Alice`, `x\alice`, "alice@x", "alice@CORP", "A.Smith@mail.test",
			} {
				w.expect(name, "guessed-secret", "refused", "refuses the password")
				if w.Account(name) != w.Account(user) {
					t.Errorf("%s: the failures of %q count for %q", rules, name, w.Account(name))
				}
				if who, err := w.Login(t.Context(), name, "alice-secret", nil); who != first {
					t.Errorf("%s: %q is %s", rules, name, describe(who, err))
				}
			}
			w.taken("")
			for _, name := range []string{
				`LAB\alice`, `OTHER\alice`, "alice@other", `\alice`, `CORP\`, "@x", "alice@", `CORP\a*`, `CORP\alice@x`,
			} {
				w.expect(name, "alice-secret", "refused")
				if w.Account(name) == w.Account(user) {
					t.Errorf("%s: %q shares the account's failures", rules, name)
				}
			}
			if binds := w.taken("bind uid="); len(binds) > 0 {
				t.Errorf("%s: a password was tried for another domain's name: %q", rules, binds)
			}
		})
	}
}

func TestTheSpellingsOfAnAccountShareTheLimitOfFailedLogins(t *testing.T) {
	inForest(t, byAccount, func(t *testing.T, w *world) {
		s := identity.New(identity.Options{Host: w.host, Directory: w.Directory})
		logins := 0
		login := func(name, password string) string {
			logins++ // each from another address, so that only the account's limit counts
			peer := &net.TCPAddr{IP: net.IPv4(192, 0, 2, byte(logins))}
			return describe(s.Login(t.Context(), identity.Secret{User: name, Password: password, Peer: peer}, nil))
		}
		names := []string{"Alice", `CORP\alice`, "alice@x", "a.smith@mail.test"}
		for _, name := range slices.Repeat(names, 25) {
			login(name, "guessed-secret")
		}
		for _, name := range names {
			if got := login(name, "alice-secret"); !strings.Contains(got, "too many failed attempts") {
				t.Errorf("%s after 100 failures: %s", name, got)
			}
		}
		if got := login(`CORP\bob`, "bob-secret"); got != "bob []" {
			t.Errorf("another account: %s", got)
		}
	})
}

func TestAnotherSpellingAdmitsNobodyWhomTheRulesExclude(t *testing.T) {
	inForest(t, byPrincipal, func(t *testing.T, w *world) {
		w.expect(`CORP\bob`, "bob-secret", "refused", "has no userPrincipalName")
		w.setRules(byPrincipal + `,"user_dn_pattern":"${username}@staff.test"`)
		w.expect(`CORP\alice`, "alice-secret", "refused", "of the form ${username}@staff.test")
		w.setRules(byAccount + `,"user_filter":"(!(uid=alice))"`)
		w.expect(`CORP\alice`, "alice-secret", "refused", "does not match")
		w.setRules(inDomain + `"dn_lookup_attribute":"uid"`)
		w.expect(`CORP\alice`, "alice-secret", "refused", "finds no entry")
		w.setRules(byAccount)
		w.with(func() { w.local["alice"] = auth.User{Name: "alice", PasswordHash: "x"} })
		w.expect(`CORP\alice`, "alice-secret", "refused", "belongs to a local user")
	})
}

func TestTwoAccountsNeverShareAName(t *testing.T) {
	inForest(t, byAccount, func(t *testing.T, w *world) {
		w.entries[person("bob")][PrincipalName] = "alice@x" // which is also alice's implicit principal name
		w.expect("alice@x", "alice-secret", "refused")
		w.expect("alice@x", "bob-secret", "bob []")
		w.with(func() {
			w.passwords["cn=alice,dc=y,dc=x"] = "lab-secret"
			w.entries["cn=alice,dc=y,dc=x"] = fields{AccountName: "alice", PrincipalName: "alice@y.x"}
		})
		w.expect(`LAB\alice`, "lab-secret", "refused", "several entries")
		w.setRules(byPrincipal)
		w.expect(`LAB\alice`, "lab-secret", "alice@y.x []")
		w.expect(`CORP\alice`, "alice-secret", "a.smith@mail.test [monitoring]")
		if w.Account(`LAB\alice`) == w.Account(`CORP\alice`) {
			t.Error("the accounts of two domains share their failures")
		}
	})
}

func TestADisabledOrExpiredAccountLosesItsConnections(t *testing.T) {
	const year2000 = "125911584000000000"
	for _, rules := range []string{byAccount, standard} {
		for attribute, value := range map[string]string{"userAccountControl": "514", "accountExpires": year2000} {
			inForest(t, rules, func(t *testing.T, w *world) {
				alice, bob := w.attach("alice"), w.attach("bob")
				w.with(func() { w.entries[person("alice")][attribute] = value })
				time.Sleep(5 * time.Minute)
				if got := describe(alice.Current()); !strings.Contains(got, "no longer authorized") {
					t.Errorf("%s %s: %s", attribute, value, got)
				}
				if _, err := w.Restore(alice.Origin.Record()); err == nil {
					t.Errorf("%s %s: a browser login goes on", attribute, value)
				}
				if _, err := bob.Current(); err != nil {
					t.Errorf("an account that never expires: %v", err)
				}
			})
		}
	}
}

func TestThePrimaryGroupCountsAndNests(t *testing.T) {
	inForest(t, byAccount, func(t *testing.T, w *world) {
		w.entries[person("bob")] = fields{AccountName: "bob", "objectSid": domainSID + "\x51\x04\x00\x00", "primaryGroupID": "513"}
		w.entries["cn=domain users,dc=x"] = fields{"objectSid": domainSID + "\x01\x02\x00\x00"}
		w.groups["cn=ops,dc=x"] = []string{"cn=domain users,dc=x"}
		w.expect("bob", "bob-secret", "bob [monitoring]")
		w.expect("alice", "alice-secret", "alice []")
	})
}

func TestGroupsAreReadInPages(t *testing.T) {
	simulated(t, uncached, func(t *testing.T, w *world) {
		w.pageSize = 7
		for i := range 20 { // they come before cn=ops
			w.groups[fmt.Sprintf("cn=g%d,dc=x", i)] = []string{person("alice")}
		}
		w.expect("alice", "alice-secret", "alice [monitoring]")
		w.with(func() {
			w.pageSize = 1
			for i := range pagesMax {
				w.groups[fmt.Sprintf("cn=h%d,dc=x", i)] = []string{person("alice")}
			}
		})
		w.expect("alice", "alice-secret", "unavailable", "more than 100 pages")
	})
}

func TestASearchIsRepeatedWithoutPagesIfTheServerForbidsThem(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		searches := 0
		w.script(onSearch(func(c net.Conn, id int64, request *ber.Packet) bool {
			searches++
			return searches%2 == 1 && reply(c, id, request, goldap.LDAPResultAdminLimitExceeded, "")
		}), "one")
		w.expect("alice", "alice-secret", "alice [monitoring]")
	})
}

func TestARefusalNamesItsRemedy(t *testing.T) {
	inForest(t, byAccount, func(t *testing.T, w *world) {
		w.expect("alice", "guessed-secret", "refused", "data 52e: the name or the password is wrong")
		w.with(func() { w.entries[person("alice")]["userAccountControl"] = "514" })
		got := describe(w.Login(t.Context(), "alice", "alice-secret", &identity.Trace{}))
		if !strings.Contains(got, "data 533: the account is disabled") {
			t.Error(got)
		}
		w.with(func() { w.entries[account] = fields{"userAccountControl": "514"} })
		w.expect("bob", "bob-secret", "unavailable", "refuses the bind account", "data 533")
		w.script(withCode(goldap.LDAPResultStrongAuthRequired), "one", "two")
		w.expect("bob", "bob-secret", "unavailable", "use ldaps://")
		anonymous := newWorld(t, byAccount, func(s *Settings) { s.BindDN = "" })
		anonymous.expect("bob", "bob-secret", "unavailable", "no anonymous search, so set --ldap-bind-dn")
	})
}
