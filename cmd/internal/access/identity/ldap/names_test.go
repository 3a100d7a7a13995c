package ldap

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/session/auth"
)

// Named sessions are stored under the principals that this test expects, so they must never change.
func TestOwnersKeepTheirReleasedForm(t *testing.T) {
	r, err := ParseRules([]byte("{" + standard + "}"))
	if err != nil {
		t.Fatal(err)
	}
	for dn, want := range map[string]string{
		"uid=alice,ou=people,dc=x":           "ldap:uid=alice,ou=people,dc=x",
		`CN=Smith\, Alice, OU=Staff,DC=Corp`: `ldap:cn=smith\, alice,ou=staff,dc=corp`,
		"UID=b+CN=A,dc=x":                    "ldap:cn=a+uid=b,dc=x",
		"CN=ZOË 100%,DC=x":                   `ldap:cn=zo\c3\ab 100%25,dc=x`,
		"CN=İpek,DC=x":                       "ldap:cn=ipek,dc=x",
		`cn=\23one,dc=x`:                     `ldap:cn=\%23one,dc=x`,
	} {
		if who, _ := newMember(r, entry{name: "n", dn: dn}).Current(nil); who.Owner != want || who.Principal() != want {
			t.Errorf("%s: %s, want %s", dn, who.Owner, want)
		}
	}
}

func TestNoUserHasAnEmptyOwnerOrThatOfAnother(t *testing.T) {
	simulated(t, inDomain+`"dn_lookup_attribute":"mail"`, func(t *testing.T, w *world) {
		add := func(dn, name string) {
			w.with(func() { w.passwords[dn], w.entries[dn] = name+"-secret", fields{"mail": name} })
		}
		add("cn=İpek,dc=x", "dotted")
		w.expect("dotted", "dotted-secret", "dotted []")
		add("cn=ipek,dc=x", "plain")
		w.expect("plain", "plain-secret", "plain []")
		time.Sleep(time.Minute)
		w.expect("dotted", "dotted-secret", "refused", "rename one of them")
	})
	for _, dn := range []string{"", "no DN", "user_id=a,dc=x"} {
		if err := checkOwner(nil, dn); !isRefusal(err) {
			t.Errorf("%q: %v", dn, err)
		}
	}
}

func TestAGroupThatOnlyLooksAlikeGivesNoScopes(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		w.groups["cn=admİns,dc=x"] = []string{person("bob")}
		w.expect("bob", "bob-secret", "bob []")
	})
}

func TestAnAccountCannotChooseAmongLocalUsers(t *testing.T) {
	for _, lookup := range []string{
		`"user_dn_pattern":"uid=${username},ou=people,dc=x"`,
		`"user_dn_pattern":"uid=${username},ou=people,dc=x","user_filter":"(uid=*)"`,
		`"dn_lookup_base":"dc=x","dn_lookup_attribute":"sAMAccountName"`,
	} {
		inForest(t, lookup+`,"authorization":"local"`, func(t *testing.T, w *world) {
			for _, name := range []string{"Alice", "ALICE", `CORP\alice`, "a.smith@mail.test", "alice@x"} {
				w.with(func() { w.local[name] = auth.User{Name: name, Tags: []string{"administrator"}} })
			}
			w.expect("a.smith@mail.test", "alice-secret", "refused")
			w.expect("Alice", "alice-secret", "Alice [administrator]") // the account has no local user of its own spelling
			w.with(func() { w.local["alice"] = auth.User{Name: "alice"} })
			for name := range w.local {
				if name != "alice" {
					w.expect(name, "alice-secret", "refused")
				}
			}
			w.expect("alice", "alice-secret", "alice []")
		})
	}
}

func TestAPatternOfOnlyTheNameBindsWithAnyName(t *testing.T) {
	simulated(t, `"user_dn_pattern":"${username}","authorization":"local"`, func(t *testing.T, w *world) {
		for _, name := range []string{"alice@example.org", `example\alice`, person("alice")} {
			w.with(func() { w.passwords[name], w.local[name] = "alice-secret", auth.User{Name: name} })
			w.expect(name, "alice-secret", name+" []")
			w.expect(name, "guessed-secret", "refused")
		}
	})
}

func TestTheRememberedSpellingsAreBounded(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		w.expect("nobody", "guessed-secret", "refused")
		if len(w.accounts) > 0 {
			t.Errorf("a name without an entry is remembered: %v", w.accounts)
		}
		for i := range accountsMax + 1 {
			w.noteAccount(fmt.Sprint(i), "dc=x")
		}
		if len(w.accounts) > accountsMax {
			t.Errorf("%d names are remembered", len(w.accounts))
		}
	})
}
