//go:build interop

package samba

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	accepted, refused = `"accepted":true`, `"accepted":false`

	byAccount   = `"dn_lookup_base":"` + base + `","dn_lookup_attribute":"sAMAccountName"`
	byPrincipal = `"dn_lookup_base":"` + base + `","dn_lookup_attribute":"userPrincipalName"`
	everybody   = `"scopes":["tag:management","configure:*/*","read:*/*"]`
	year2000    = "125911584000000000" // as a value of accountExpires
)

// The name is short, because the path of the test's directory must fit that of a Unix socket.
func TestDomain(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	d := startDomain(t)
	d.addUser(t, "Smith, Alice", "alice", "a.smith@mail.test")
	n := startNode(t, d.args("ldaps://127.0.0.1")...)
	for _, c := range []struct {
		name string
		test func(*testing.T, *domain, node)
	}{
		{"every spelling of an account is one user", testSpellings},
		{"groups nest, also through the primary group", testGroups},
		{"groups are read in pages", testPages},
		{"references to other partitions are ignored", testReferences},
		{"a disabled or expired account loses its connections", testEndedAccounts},
		{"a browser login ends with the password or the account", testBrowserLogins},
		{"other settings work or are explained", testSettings},
		{"configurations of RabbitMQ admit their users or name a blocker", testMigration},
		{"a refusal has the reason of the directory", testReasons}, // last, because it turns lockouts on
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, d, n) })
	}
}

func (d *domain) args(server string) []string {
	return append(d.accountArgs(), "--ldap-servers", server, "--ldap-tls-ca", d.ca)
}

func (d *domain) accountArgs() []string {
	return []string{"--ldap-bind-dn", bindName, "--ldap-bind-password-file", d.passwordFile}
}

func testSpellings(t *testing.T, _ *domain, n node) {
	const owner = `"owner":"ldap:cn=smith\\, alice,cn=users,dc=example,dc=test"`
	for rules, user := range map[string]string{byAccount: "alice", byPrincipal: "a.smith@mail.test"} {
		n.setRules(t, rules, everybody)
		for _, name := range []string{
			"ALICE", `CORP\alice`, `corp\Alice`, `example.test\alice`, "alice@example.test", "A.Smith@mail.test",
		} {
			n.expect(t, name, password, accepted, owner, `"user":"`+user+`"`)
			id := user + " as " + name
			session := amqp.Table{"x-session-id": id}
			ch, err := n.dial(t, user, session).Channel()
			must(t, err)
			_, err = ch.QueueDeclare(id, false, false, true, false, nil)
			must(t, err)
			ch, err = n.dial(t, name, session).Channel()
			must(t, err)
			_, err = ch.QueueDeclarePassive(id, false, false, true, false, nil) // the session's exclusive queue
			must(t, err)
		}
		for _, name := range []string{
			`OTHER\alice`, `EXAMPLE\alice`, "alice@other.test", "alice@mail.test", `\alice`, `CORP\al*`, "Smith, Alice",
		} {
			n.expect(t, name, password, refused)
		}
	}
}

func groupRules(names ...string) string {
	var groups []string
	for _, name := range names {
		groups = append(groups, fmt.Sprintf(`%q:["tag:%s"]`, dnOf(name), name))
	}
	return `"groups":{` + strings.Join(groups, ",") + "}"
}

func testGroups(t *testing.T, d *domain, n node) {
	d.addGroup(t, "team", "Smith, Alice")
	d.addGroup(t, "department", "team")
	d.addGroup(t, "division", "department")
	d.addGroup(t, "staff", "Domain Users")
	d.addGroup(t, "others", "Understudy")
	n.setRules(t, byAccount, groupRules("division", "staff", "others"))
	n.expect(t, "alice", password, accepted, `"tags":["division","staff"]`)
}

func testPages(t *testing.T, d *domain, n node) {
	d.addUser(t, "Busy", "busy", "busy@example.test")
	var names []string
	for i := range 260 { // a page of LDAP results has 250 entries
		names = append(names, fmt.Sprintf("g%03d", i))
		d.addGroup(t, names[i], "Busy")
	}
	n.setRules(t, byAccount, groupRules(names...))
	n.expect(t, "busy", password, accepted, `"tags":["`+strings.Join(names, `","`)+`"]`)
}

func testReferences(t *testing.T, d *domain, n node) {
	result, err := d.admin.Search(&goldap.SearchRequest{BaseDN: base, Scope: goldap.ScopeWholeSubtree, Filter: "(sAMAccountName=alice)"})
	must(t, err)
	if len(result.Referrals) == 0 {
		t.Fatal("the server has sent no reference, so there is nothing to ignore")
	}
	n.setRules(t, byAccount, everybody)
	n.expect(t, "alice", password, accepted)
	n.expect(t, "nobody", password, refused, `"name":"directory"`, "finds no entry below")
	n.setRules(t, strings.Replace(byAccount, "DC=example", "DC=elsewhere", 1), everybody)
	n.expect(t, "alice", password, refused, "unavailable", "check dn_lookup_base")
}

func testEndedAccounts(t *testing.T, d *domain, n node) {
	n.setRules(t, byAccount, everybody, `"refresh_seconds":1`)
	bystander := n.dial(t, "alice", nil)
	for user, change := range map[string][3]string{
		"disabled": {"userAccountControl", "514", "data 533"},
		"expired":  {"accountExpires", year2000, "data 701"},
	} {
		d.addUser(t, user, user, user+"@example.test")
		closed := n.dial(t, `CORP\`+user, nil).NotifyClose(make(chan *amqp.Error, 1))
		d.set(t, dnOf(user), change[0], change[1])
		select {
		case reason := <-closed:
			if !strings.Contains(fmt.Sprint(reason), "no longer authorized") {
				t.Errorf("the %s account was closed with %v", user, reason)
			}
		case <-time.After(harness.Timeout):
			t.Errorf("the %s account stays connected", user)
		}
		n.expect(t, user, password, refused, change[2])
	}
	if bystander.IsClosed() {
		t.Error("another user was disconnected")
	}
}

func testBrowserLogins(t *testing.T, d *domain, n node) {
	for kind, rules := range map[string]string{
		"local":  `"authorization":"local","user_dn_pattern":"${username}@example.test"`,
		"groups": byAccount + "," + everybody,
	} {
		n.setRules(t, rules, `"cache_seconds":0`)
		for event, happen := range map[string]func(dn string){
			"changed":  func(dn string) { d.set(t, dn, "unicodePwd", unicodePwd("Another-horse-2")) },
			"disabled": func(dn string) { d.set(t, dn, "userAccountControl", "514") },
			"deleted":  func(dn string) { must(t, d.admin.Del(goldap.NewDelRequest(dn, nil))) },
		} {
			user := kind + "-" + event
			d.addUser(t, user, user, user+"@example.test")
			must(t, n.Put(t.Context(), "/api/users/"+user, `{"password_hash":"","tags":"management"}`))
			awaitStatus := n.browse(t, user)
			awaitStatus(http.StatusOK)
			happen(dnOf(user))
			awaitStatus(http.StatusUnauthorized)
		}
	}
}

func testSettings(t *testing.T, d *domain, _ node) {
	for _, c := range []struct {
		name string
		args []string
		want string
	}{
		{"StartTLS", d.args("ldap://127.0.0.1"), accepted},
		{"global catalog", d.args("ldaps://127.0.0.1:3269"), accepted},
		{"no bind account", []string{"--ldap-servers=ldaps://127.0.0.1", "--ldap-tls-ca", d.ca}, "no anonymous search"},
		{"no TLS", append(d.accountArgs(), "--ldap-servers=ldap://127.0.0.1"), "requires TLS"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := startNode(t, c.args...)
			n.setRules(t, byAccount, everybody)
			n.expect(t, `CORP\alice`, password, c.want)
		})
	}
}

func testReasons(t *testing.T, d *domain, n node) {
	n.setRules(t, byAccount, everybody, `"refresh_seconds":1`)
	d.addUser(t, "New", "new", "new@example.test")
	d.set(t, dnOf("New"), "pwdLastSet", "0")
	n.expect(t, "new", password, refused, "data 773: the password must be changed")

	d.addUser(t, "Guessed", "guessed", "guessed@example.test")
	d.set(t, base, "lockoutThreshold", "3")
	n.expect(t, "guessed", "wrong", refused, "data 52e: the name or the password is wrong")
	n.expect(t, `CORP\guessed`, "wrong", refused)
	n.expect(t, "guessed@example.test", "wrong", refused)
	n.expect(t, "guessed", password, refused, "data 775: the account is locked out")
}
