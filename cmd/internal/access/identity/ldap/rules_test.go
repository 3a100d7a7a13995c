package ldap

import (
	"strings"
	"testing"

	goldap "github.com/go-ldap/ldap/v3"
)

func TestWrongRulesAreRefusedWithTheKey(t *testing.T) {
	const users = `"user_dn_pattern":"uid=${username},dc=x"`
	for rules, want := range map[string]string{
		``:                                                                     "set user_dn_pattern, or dn_lookup_base",
		users:                                                                  "no user would have any permission",
		standard + `,"servers":["a"]`:                                          `unknown key "servers"`,
		standard + `,"cache_seconds":"long"`:                                   "cache_seconds must be",
		standard + `,"refresh_seconds":0`:                                      "refresh_seconds: 0 is out of range",
		standard + `,"offline_seconds":-1`:                                     "offline_seconds: -1 is out of range",
		standard + `,"authorization":"ldap"`:                                   "authorization: expected",
		standard + `,"authorization":"local"`:                                  "remove groups",
		standard + `,"user_filter":"a=b"`:                                      "user_filter",
		standard + `,"user_filter":"(a=b))(c=d"`:                               "user_filter",
		standard + `,"group_member_attribute":"a)(b"`:                          "group_member_attribute",
		standard + `,"dn_lookup_attribute":"uid"`:                              "dn_lookup_base",
		standard + `,"scopes":["wirte:*/*"]`:                                   `scope "wirte:*/*"`,
		standard + `,"scopes":["read:*/{sub}"]`:                                "the only variables",
		`"user_dn_pattern":"uid=x,dc=x","scopes":["tag:x"]`:                    "must contain ${username} once",
		`"user_dn_pattern":"${ad_user}=${username}","scopes":["tag:x"]`:        "no other variable",
		`"user_dn_pattern":"${username}@x","scopes":["tag:x"]`:                 "is not a DN",
		users + `,"groups":{"cn=a,dc=x":["tag:x"]}`:                            "group_lookup_base",
		users + `,"group_lookup_base":"dc=x","groups":{"admins":["tag:x"]}`:    `"admins" is not a DN`,
		users + `,"group_lookup_base":"dc=x","groups":{"cn=a,dc=y":["tag:x"]}`: "is not below group_lookup_base",
	} {
		if _, err := ParseRules([]byte("{" + rules + "}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", rules, err, want)
		}
	}
}

// Escaping must keep any login name a single value in a DN and in a search filter. The name must
// also be recoverable from the DN that the directory returns.
func FuzzAUserNameIsAlwaysEscaped(f *testing.F) {
	for _, name := range []string{"alice", "*", "a)(uid=*", `a,ou=admins`, `a+cn=b`, " a ", "#00", `a\`, `\2a`, "${username}", "ü=;<>\""} {
		f.Add(name)
	}
	l := Lookup{UserDNPattern: "uid=app-${username},dc=x"}
	f.Fuzz(func(t *testing.T, name string) {
		if checkCredentials(name, "password") != nil {
			return
		}
		dn := l.fill(goldap.EscapeDN(name))
		values := valuesOf(dn)
		if e, err := spelled(dn, name, "app-${username}", values); len(values) != 2 || err != nil || e.name != name {
			t.Errorf("%q has the values %q: %+v, %v", dn, values, e, err)
		}
		filter, err := goldap.CompileFilter("(uid=" + goldap.EscapeFilter(name) + ")")
		if err != nil || filter.Tag != goldap.FilterEqualityMatch || text(filter.Children[1]) != name {
			t.Errorf("the filter for %q: %v", name, err)
		}
	})
}
