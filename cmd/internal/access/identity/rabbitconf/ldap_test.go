package rabbitconf

import (
	"strings"
	"testing"
)

// The tests in interop/product/samba use the LDAP rules that are expected here against a real
// server.
func TestActiveDirectorySetupsGiveWorkingRulesOrABlocker(t *testing.T) {
	const (
		local     = "auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\n"
		groups    = "auth_backends.1 = ldap\n"
		byUPN     = "auth_ldap.dn_lookup_attribute = userPrincipalName\nauth_ldap.dn_lookup_base = dc=x\n"
		bySAM     = "auth_ldap.dn_lookup_attribute = sAMAccountName\nauth_ldap.dn_lookup_base = dc=x\n"
		finder    = "auth_ldap.dn_lookup_bind.user_dn = cn=finder,dc=x\n"
		reader    = "auth_ldap.other_bind.user_dn = cn=reader,dc=x\n"
		userPart  = "auth_ldap.user_dn_pattern = ${ad_user}\n"
		searching = `{"authorization":"local","dn_lookup_attribute":`
		bindOnly  = `{"authorization":"local","user_dn_pattern":"${username}"}`
	)
	for _, c := range []struct{ conf, rules, blocker string }{
		{conf: local + byUPN, rules: bindOnly},
		{conf: local + byUPN + reader, rules: bindOnly},
		{conf: local + byUPN + finder, rules: searching + `"userPrincipalName","dn_lookup_base":"dc=x"}`},
		{conf: local + bySAM + userPart + "auth_ldap.user_bind_pattern = ${ad_domain}\\${ad_user}\n", rules: bindOnly},
		{
			conf:  local + bySAM + userPart + finder,
			rules: searching + `"sAMAccountName","dn_lookup_base":"dc=x","user_dn_pattern":"${username}"}`,
		},
		{conf: local + byUPN + userPart + finder, blocker: "a pattern cannot split"},
		{conf: local + "auth_ldap.user_bind_pattern = ${ad_user}@x\n", blocker: "a pattern cannot split"},
		{conf: groups + byUPN, blocker: "Active Directory refuses anonymous ones"},
		{conf: groups + reader + "auth_ldap.user_dn_pattern = ${username}@x\n", blocker: "set dn_lookup_base and dn_lookup_attribute"},
	} {
		x := translateText("auth_ldap.servers.1 = a\n" + c.conf)
		wrongRules := c.rules != "" && (strings.TrimSpace(string(x.Parameters["ldap"])) != c.rules || len(x.Blockers) > 0)
		if wrongRules || !strings.Contains(shown(x), c.blocker) {
			t.Errorf("%s gives:\n%s", c.conf, shown(x))
		}
	}
}
