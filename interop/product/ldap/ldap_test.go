package ldap

import (
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/slapd"
)

var long = flag.Bool("long", false, "wait for the default refresh_seconds, and measure the times of case 9")

// aboutUsers matches the server's log of requests, except those of a node's probes.
var aboutUsers = regexp.MustCompile(`(?m)^.* (BIND dn="uid=|SRCH base="uid=|SRCH .* scope=2).*$`)

func TestNestedGroupsCostNoQueriesARemovedMemberLosesAccessAndADeadServerIsSkipped(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t, shop)
	n := start(t, d.Args(unresponsive(t), d.URL), bySearch, groups)
	began := time.Now()
	c := dial(t, n, "alice")
	if took := time.Since(began); *long && took > 3*time.Second {
		t.Errorf("with a dead first server the login took %v", took)
	}
	t.Logf("with a dead first server the login took %v", time.Since(began))
	expect(t, n.LogTail(1<<20), "an LDAP server has failed", "no answer within 2s")
	expect(t, d.Log(), "STARTTLS")

	before := len(aboutUsers.FindAllString(d.Log(), -1))
	ch := channel(t, c)
	_, err := ch.QueueDeclare("orders", true, false, false, false, amqp.Table{"x-max-length": 10})
	must(t, err)
	for range 100_000 {
		must(t, ch.Publish("", "orders", false, false, amqp.Publishing{}))
	}
	must(t, ch.Confirm(false))
	last, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{})
	must(t, err)
	if !last.Wait() {
		t.Fatal("the last publish was not confirmed")
	}
	deliveries, err := ch.Consume("orders", "", true, false, false, false, nil) // allowed by the nested group
	must(t, err)
	<-deliveries
	if queries := aboutUsers.FindAllString(d.Log(), -1); before == 0 || len(queries) > before {
		t.Errorf("%d queries for the login, and then %q", before, queries[before:])
	}

	if !*long {
		setRules(t, n, bySearch, groups, `"refresh_seconds":1`)
	}
	d.Modify("dn: " + group("department") + "\nchangetype: modify\ndelete: member\nmember: " + group("team") + "\n")
	began = time.Now()
	for open, limit := true, time.After(5*time.Minute); open; {
		select {
		case _, open = <-deliveries:
		case <-limit:
			t.Fatal("the consumer continues 5 minutes after its group was removed")
		}
	}
	t.Logf("the consumer ended after %v", time.Since(began))
	if _, _, err := channel(t, dial(t, n, "alice")).Get("orders", true); err == nil || !strings.Contains(err.Error(), "ACCESS_REFUSED") {
		t.Errorf("reading on a new connection: %v", err)
	}

	setRules(t, n, bySearch, groups, `"refresh_seconds":1`)
	closed := dial(t, n, "alice").NotifyClose(make(chan *amqp.Error, 1))
	d.Modify("dn: " + person("alice") + "\nchangetype: delete\n")
	select {
	case reason := <-closed:
		expect(t, fmt.Sprint(reason), "no longer authorized")
	case <-time.After(harness.Timeout):
		t.Error("a deleted user stays connected")
	}
}

// encoded returns the LDIF of a user whose name may have any character.
func encoded(name string) string {
	var rdn strings.Builder
	for _, b := range []byte(name) {
		fmt.Fprintf(&rdn, `\%02x`, b)
	}
	return fmt.Sprintf("dn: %s\nobjectClass: account\nobjectClass: simpleSecurityObject\nuid:: %s\nuserPassword: %s\n\n",
		person(rdn.String()), base64.StdEncoding.EncodeToString([]byte(name)), password) +
		slapd.Group(fmt.Sprintf("%x", name), person(rdn.String()))
}

func TestNamesAndDirectoriesOfEveryKind(t *testing.T) {
	t.Parallel()
	odd := []string{"a*", "(b)", `c\d`, "e,ou=f", "g+h=i", "#j", "k;l", "Zoë"}
	entries := []string{shop, slapd.Person("busy", password), slapd.Person("twin", password), slapd.Person("guest", password),
		"dn: cn=twin," + slapd.Base + "\nobjectClass: inetOrgPerson\ncn: twin\nsn: twin\nuid: twin\nuserPassword: " + password + "\n\n",
		"dn: cn=unix," + slapd.Groups + "\nobjectClass: posixGroup\ncn: unix\ngidNumber: 1\nmemberUid: alice\n\n",
	}
	var crowd []string
	for i := range 10_000 {
		crowd = append(crowd, person(fmt.Sprint(i)))
	}
	entries = append(entries, slapd.Group("crowd", append(crowd, person("bob"))...))
	for i := range 1001 {
		entries = append(entries, slapd.Group(fmt.Sprint("many", i), person("busy")))
	}
	for _, name := range odd {
		entries = append(entries, encoded(name))
	}
	elsewhere := slapd.Start(t, slapd.Person("away", password))
	entries = append(entries,
		"dn: "+person("away")+"\nobjectClass: referral\nobjectClass: extensibleObject\nuid: away\nref: "+
			elsewhere.URL+"/"+person("away")+"\n\n")
	d := slapd.Start(t, entries...)
	n := start(t, d.Args(d.LDAPS), bySearch, groups)
	ch := channel(t, dial(t, n, "alice"))

	for _, lookup := range []string{bySearch, byPattern} {
		setRules(t, n, lookup, groups)
		expect(t, explain(t, n, "ALICE", password), accepted, `"user":"alice"`, `"backend":"ldap"`, "depth 3", `"read:%2F/*"`)
		expect(t, explain(t, n, "bob", password), accepted, "cn=crowd")
		for _, name := range odd {
			expect(t, explain(t, n, name, password), accepted, fmt.Sprintf(`"user":%q`, name), fmt.Sprintf("cn=%x", name))
		}
		for _, name := range []string{"*", "al*", "alice)(uid=*", "*)(|(uid=*",
			`alice\`, `\61lice`, "alice," + slapd.People, "alice+cn=alice",
			" alice", "alice ", "ａlice", "alice\x00", "nobody", "away", "Guest", strings.Repeat("a", 255)} {
			expect(t, explain(t, n, name, password), refused)
			if _, err := try(n, name, password); err == nil {
				t.Errorf("%q has logged in", name)
			}
		}
		expect(t, explain(t, n, "alice", password+"!"), refused, "refuses the password")
		expect(t, explain(t, n, "busy", password), refused, "narrow group_lookup_base")
		if _, err := try(n, "alice", ""); err == nil {
			t.Error("an empty password has logged in")
		}
	}
	expect(t, explain(t, n, "away", password), "referrals are not followed")
	if text := elsewhere.Log(); strings.Contains(text, "BIND") || strings.Contains(text, "SRCH") || strings.Contains(text, "STARTTLS") {
		t.Errorf("a referral was followed:\n%s", text)
	}

	for _, c := range []struct{ rules, user, want string }{
		{bySearch + "," + groups, "twin", "several entries"},
		{bySearch + `,"user_filter":"(!(sn=bob))",` + groups, "bob", "finds no entry"},
		{byPattern + `,"user_filter":"(!(sn=bob))",` + groups, "bob", "finds no entry"},
		{byPattern + `,"user_filter":"(!(sn=bob))",` + groups, "alice", accepted},
		{`"dn_lookup_base":"` + slapd.People + `","dn_lookup_attribute":"mail","user_dn_pattern":"${username}@example.org",` + groups,
			"Alice", `"user":"alice"`},
		{bySearch + `,"group_member_attribute":"memberUid","groups":{"` + group("unix") + `":["tag:unix"]}`, "alice", `"tags":["unix"]`},
		{bySearch + "," + groups + `,"scopes":["read:*/{username}.*"]`, "alice", `"scope":"read:*/{username}.*"`},
	} {
		setRules(t, n, c.rules)
		expect(t, explain(t, n, c.user, password), c.want)
		if c.want == accepted { // alice has kept her rights so far
			_, err := ch.QueueDeclare("undisturbed", true, false, false, false, nil)
			must(t, err)
		}
	}
}

// browser calls a node's API as the web UI does.
type browser struct{ cookie string }

func (b *browser) call(t *testing.T, n *harness.Node, method, path, body string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.Admin+path, strings.NewReader(body))
	must(t, err)
	r.Header = http.Header{"Understudy-Page": {"1"}, "Content-Type": {"application/json"}, "Cookie": {b.cookie}}
	answer, err := http.DefaultClient.Do(r)
	must(t, err)
	defer answer.Body.Close()
	for _, c := range answer.Cookies() {
		b.cookie = c.Name + "=" + c.Value
	}
	text, err := io.ReadAll(answer.Body)
	must(t, err)
	return answer.StatusCode, string(text)
}

// await repeats a call until it has the status, and returns the body.
func (b *browser) await(t *testing.T, n *harness.Node, status int, method, path, body string) (text string) {
	t.Helper()
	eventually(t, func() error {
		got := 0
		if got, text = b.call(t, n, method, path, body); got != status {
			return fmt.Errorf("%s %s: %d %s, want %d", method, path, got, text, status)
		}
		return nil
	})
	return text
}

func TestABrowserLoginWorksOnEveryNodeAndFollowsTheGroups(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t, shop)
	c := harness.Start(t, harness.Options{Nodes: 2, Args: append(d.Args(d.URL), "--groups=1")})
	one, two := c.Node(1), c.Node(2)
	must(t, one.Put(t.Context(), "/api/users/alice", `{"password_hash":"","tags":"administrator"}`))
	setRules(t, one, bySearch, groups, `"refresh_seconds":1`)
	var b browser
	b.await(t, one, 200, "POST", "/api/login", `{"username":"alice","password":"`+password+`"}`)
	expect(t, b.await(t, two, 200, "GET", "/api/whoami", ""), `"name":"alice","tags":["management"]`)
	b.await(t, two, 403, "GET", "/api/users", "") // the LDAP user does not get the tags of the local user alice
	b.await(t, two, 201, "PUT", "/api/queues/%2F/orders", `{"durable":true}`)
	d.Modify("dn: " + group("writers") + "\nchangetype: delete\n")
	for _, n := range c.Members() {
		b.await(t, n, 401, "GET", "/api/whoami", "")
		noPasswordAt(t, n)
	}
}

func TestAnOutageKeepsConnectionsAndLocalUsersAndIsAProblem(t *testing.T) {
	t.Parallel()
	d := slapd.Start(t, shop)
	n := start(t, d.Args(d.URL, unresponsive(t)), bySearch, groups, `"refresh_seconds":1`)
	ch := channel(t, dial(t, n, "alice"))
	d.Stop()
	setRules(t, n, bySearch, groups, `"refresh_seconds":1,"cache_seconds":0`) // new rules start a probe of the directory
	var flood sync.WaitGroup
	for i := range 150 { // exceeds the limit on failed logins from one address
		flood.Go(func() {
			if _, err := try(n, fmt.Sprint("user", i), password); err == nil {
				t.Error("a login has succeeded without the directory")
			}
		})
	}
	local, err := try(n, "guest", "guest")
	must(t, err)
	must(t, local.Close())
	flood.Wait()
	status, text := new(browser).call(t, n, "POST", "/api/login", `{"username":"alice","password":"`+password+`"}`)
	if status != http.StatusServiceUnavailable {
		t.Errorf("a login to the web UI: %d %s", status, text)
	}
	eventually(t, func() error { return contains(problems(t, n), "login-backend-silent") })
	_, err = ch.QueueDeclare("orders", true, false, false, false, nil)
	must(t, err)

	setRules(t, n, bySearch, groups, `"refresh_seconds":1,"cache_seconds":0,"offline_seconds":3600`)
	d.Start()
	dial(t, n, "alice")
	d.Stop()
	dial(t, n, "alice")
	if _, err := try(n, "alice", password+"!"); err == nil {
		t.Error("the cache accepts a wrong password")
	}
}

func TestAnEmptyReplicaIsSkippedAndDisconnectsNobody(t *testing.T) {
	t.Parallel()
	empty, full := slapd.Start(t), slapd.Start(t, shop)
	// Without a CA no TLS is used on loopback. The two servers have different certificates.
	account := []string{"--ldap-bind-dn", slapd.BindDN, "--ldap-bind-password-file", full.PasswordFile}
	n := start(t, append(account, "--ldap-servers", empty.URL+","+full.URL), byPattern, groups)
	ch := channel(t, dial(t, n, "alice"))
	for _, lookup := range []string{bySearch, byPattern} {
		before := len(aboutUsers.FindAllString(full.Log(), -1))
		setRules(t, n, lookup, groups, `"refresh_seconds":1`)
		eventually(t, func() error {
			if queries := len(aboutUsers.FindAllString(full.Log(), -1)) - before; queries < 10 {
				return fmt.Errorf("%d queries are not yet two readings of the groups", queries)
			}
			return nil
		})
		expect(t, explain(t, n, "alice", password), accepted, full.URL)
		expect(t, explain(t, n, "nobody", password), refused, `"name":"directory"`)
		_, err := ch.QueueDeclare("orders", true, false, false, false, nil)
		must(t, err)
	}
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("no %s in %s", part, text)
	}
	return nil
}

func TestAStandbyProbesItsOwnDirectoryAndUsesItAfterAFailover(t *testing.T) {
	t.Parallel()
	east, west := slapd.Start(t, shop), slapd.Start(t, shop)
	west.Stop()
	p := harness.StartPair(t, harness.PairOptions{
		Args: []string{"--groups=1"}, SourceArgs: east.Args(east.LDAPS), StandbyArgs: append(west.Args(west.LDAPS), "--standby"),
	})
	primary, standby := p.Source.Node(1), p.Standby.Node(1)
	setRules(t, primary, byPattern, groups)
	eventually(t, func() error {
		return errors.Join(contains(problems(t, standby), "login-backend-silent"), contains(problems(t, standby), west.LDAPS))
	})
	west.Start()

	session := func(n *harness.Node) (c *amqp.Connection) {
		eventually(t, func() (err error) {
			c, err = amqp.DialConfig("amqp://"+n.AMQP+"/", amqp.Config{
				SASL:       []amqp.Authentication{&amqp.PlainAuth{Username: "alice", Password: password}},
				Properties: amqp.Table{"x-session-id": "till"},
			})
			return err
		})
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	ch := channel(t, session(primary))
	_, err := ch.QueueDeclare("own", false, false, true, false, nil)
	must(t, err)
	must(t, p.WaitCaughtUp(harness.Timeout))
	p.Source.KillAll()
	east.Stop()
	_, err = standby.Promote(t.Context(), "promote")
	must(t, err)
	_, err = channel(t, session(standby)).QueueDeclarePassive("own", false, false, true, false, nil) // the session's exclusive queue
	must(t, err)
	noPasswordAt(t, standby)
}

// The translated settings and rules of a RabbitMQ, in which LDAP only checks passwords, work as
// they are.
func TestARabbitMQConfIsCarriedOverWithLocalAuthorization(t *testing.T) {
	t.Parallel()
	d, dir := slapd.Start(t, shop), t.TempDir()
	rabbit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, known := map[string]string{
			"/api/definitions": `{"vhosts":[{"name":"/"}]}`,
			"/api/overview":    "{}",
			"/api/nodes":       `[{"enabled_plugins":["rabbitmq_auth_backend_ldap"]}]`,
		}[r.URL.Path]
		if !known {
			text = "[]"
		}
		_, _ = io.WriteString(w, text)
	}))
	defer rabbit.Close()
	conf := filepath.Join(dir, "rabbitmq.conf")
	logins := filepath.Join(dir, "logins.json")
	must(t, os.WriteFile(conf, []byte("auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\nauth_ldap.servers.1 = 127.0.0.1\n"+
		"auth_ldap.port = "+strings.TrimPrefix(d.URL, "ldap://127.0.0.1:")+
		"\nauth_ldap.user_dn_pattern = "+person("${username}")+"\n"), 0o600))
	n := harness.Start(t, harness.Options{Args: []string{"--ldap-servers", d.URL, "--groups=1"}}).Node(1)
	out, err := command(t, n, "migrate", "check", rabbit.URL)
	expect(t, out, "--rabbitmq-conf")
	if err == nil {
		t.Error("the plugin is no blocker without its settings")
	}
	out, err = command(t, n, "migrate", "check", rabbit.URL, "--rabbitmq-conf", conf, "--write-logins", logins)
	expect(t, out, "ldap-servers: '"+d.URL+"'", `"authorization": "local"`)
	must(t, err)
	eventually(t, func() error {
		out, err := command(t, n, "definitions", "import", logins)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	must(t, n.Put(t.Context(), "/api/users/alice", `{"password_hash":"","tags":"monitoring"}`))
	must(t, n.Put(t.Context(), "/api/permissions/%2F/alice", `{"configure":"^mine$","write":"","read":""}`))
	c := dial(t, n, "alice")
	_, err = channel(t, c).QueueDeclare("mine", true, false, false, false, nil)
	must(t, err)
	if _, err = channel(t, c).QueueDeclare("theirs", true, false, false, false, nil); err == nil {
		t.Error("the local permissions do not apply")
	}
	var b browser
	b.await(t, n, 200, "POST", "/api/login", `{"username":"alice","password":"`+password+`"}`)
	expect(t, b.await(t, n, 200, "GET", "/api/whoami", ""), `"tags":["monitoring"]`)
	expect(t, explain(t, n, "bob", password), refused, "local user")
	expect(t, explain(t, n, "alice", password+"!"), refused)
	noPasswordAt(t, n)
}

func TestAMissingFileStopsTheStartAndWrongRulesAreRefused(t *testing.T) {
	t.Parallel()
	n := start(t, nil, bySearch, groups)
	for flag, more := range map[string][]string{"--ldap-tls-ca": nil, "--ldap-bind-password-file": {"--ldap-bind-dn=cn=a"}} {
		out, err := command(t, n,
			append(more, "serve", "--data", t.TempDir(), "--amqp=127.0.0.1:0", "--admin=127.0.0.1:0", "--peer=127.0.0.1:0",
				"--ldap-servers", unresponsive(t), flag, filepath.Join(t.TempDir(), "missing"))...)
		expect(t, out, flag, "missing")
		if err == nil {
			t.Errorf("%s: the node has started", flag)
		}
	}
	expect(t, fmt.Sprint(n.Put(t.Context(), "/api/global-parameters/ldap", `{"value":{`+bySearch+`,"scopes":["raed:*/*"]}}`)),
		"400", "raed")
	expect(t, explain(t, n, "alice", password), refused, "set --ldap-servers")
}
