//go:build interop

package samba

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	passwordsOnly = "auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\n"
	ldapOnly      = "auth_backends.1 = ldap\n"
	lookupAccount = "auth_ldap.dn_lookup_bind.user_dn = " + bindName + "\nauth_ldap.dn_lookup_bind.password = " + password + "\n"
	queryAccount  = "auth_ldap.other_bind.user_dn = " + bindName + "\nauth_ldap.other_bind.password = " + password + "\n"
	byUPN         = "auth_ldap.dn_lookup_attribute = userPrincipalName\nauth_ldap.dn_lookup_base = " + base + "\n"
	bySAM         = "auth_ldap.dn_lookup_attribute = sAMAccountName\nauth_ldap.dn_lookup_base = " + base + "\n"
)

// configurations are the ways in which RabbitMQ's LDAP guide sets up Active Directory. Each has a
// user who must log in, or a problem that must be reported as blocking the migration.
var configurations = []struct{ name, conf, user, blocker string }{
	{name: "lookup after the bind", conf: passwordsOnly + byUPN, user: "carol@example.test"},
	{name: "lookup after the bind, down-level name", conf: passwordsOnly + bySAM, user: `CORP\carol`},
	{name: "lookup after the bind, account for queries", conf: passwordsOnly + byUPN + queryAccount, user: `CORP\carol`},
	{name: "lookup before the bind", conf: passwordsOnly + byUPN + lookupAccount, user: "carol@example.test"},
	{
		name: "pattern and lookup", user: "carol",
		conf: passwordsOnly + byUPN + lookupAccount + "auth_ldap.user_dn_pattern = ${username}@example.test\n",
	},
	{name: "no pattern", conf: passwordsOnly, user: dnOf("Carol")},
	{name: "DN pattern", conf: passwordsOnly + "auth_ldap.user_dn_pattern = cn=${username},CN=Users," + base + "\n", user: "carol"},
	{name: "bind pattern", conf: passwordsOnly + bySAM + "auth_ldap.user_bind_pattern = CORP\\${username}\n", user: "carol"},
	{
		name: "split name in the bind", user: `CORP\carol`,
		conf: passwordsOnly + bySAM + "auth_ldap.user_bind_pattern = ${ad_domain}\\${ad_user}\nauth_ldap.user_dn_pattern = ${ad_user}\n",
	},
	{
		name: "split name in the lookup", user: `CORP\carol`,
		conf: passwordsOnly + bySAM + lookupAccount + "auth_ldap.user_dn_pattern = ${ad_user}\n",
	},
	{name: "rewritten name", conf: passwordsOnly + "auth_ldap.user_bind_pattern = ${ad_user}@example.test\n", blocker: "cannot split"},
	{name: "default permissions", conf: ldapOnly + byUPN + lookupAccount, blocker: "set groups or scopes"},
	{name: "searches as the user", conf: ldapOnly + byUPN, blocker: "Active Directory refuses anonymous ones"},
}

var printedSetting = regexp.MustCompile(`(?m)^ *(ldap-[a-z-]+): '(.*)'$`)

// testMigration takes each configuration through migrate check, and starts a node with the result.
func testMigration(t *testing.T, d *domain, _ node) {
	d.addUser(t, "Carol", "carol", "carol@example.test")
	answers := map[string]string{
		"/api/overview":    "{}",
		"/api/definitions": `{"vhosts":[{"name":"/"}]}`,
		"/api/nodes":       `[{"enabled_plugins":["rabbitmq_auth_backend_ldap"]}]`,
	}
	rabbit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, cmp.Or(answers[r.URL.Path], "[]"))
	}))
	defer rabbit.Close()
	servers := "auth_ldap.servers.1 = 127.0.0.1\nauth_ldap.use_starttls = true\nauth_ldap.ssl_options.cacertfile = " + d.ca + "\n"
	for _, c := range configurations {
		t.Run(c.name, func(t *testing.T) {
			conf := filepath.Join(t.TempDir(), "rabbitmq.conf")
			logins := filepath.Join(t.TempDir(), "logins.json")
			must(t, os.WriteFile(conf, []byte(servers+c.conf), 0o600))
			check := exec.CommandContext(t.Context(), harness.Binary(t),
				"migrate", "check", rabbit.URL, "--rabbitmq-conf", conf, "--write-logins", logins)
			out, err := check.CombinedOutput()
			report := strings.Join(strings.Fields(string(out)), " ")
			if blocked := err != nil; blocked != (c.blocker != "") || !strings.Contains(report, c.blocker) {
				t.Fatalf("%v, want the blocker %q:\n%s", err, c.blocker, out)
			}
			if c.user != "" {
				admitAfterMigration(t, d, string(out), logins, c.user)
			}
		})
	}
}

func admitAfterMigration(t *testing.T, d *domain, report, logins, user string) {
	var args []string
	for _, m := range printedSetting.FindAllStringSubmatch(report, -1) {
		if m[1] == "auth-backends" { // the test administers the node as a local user
			continue
		}
		args = append(args, "--"+m[1], strings.Replace(m[2], "/etc/understudy/ldap-password", d.passwordFile, 1))
	}
	n := startNode(t, args...)
	definitions, err := os.ReadFile(logins)
	must(t, err)
	harness.Eventually(t, func(ctx context.Context) error {
		_, err := n.Do(ctx, "POST", "/api/definitions", bytes.NewReader(definitions))
		return err
	})
	must(t, n.Put(t.Context(), "/api/users/"+url.PathEscape(user), `{"password_hash":"","tags":""}`))
	must(t, n.Put(t.Context(), "/api/permissions/%2F/"+url.PathEscape(user), `{"configure":".*","write":"","read":""}`))
	n.expect(t, user, password, accepted)
	n.expect(t, user, "wrong", refused, "data 52e")
	n.dial(t, user, nil)
}
