package ldap

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/slapd"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// password is every user's. Each wrong password in the tests begins with it too.
const password = "correct horse"

var (
	person, group = slapd.PersonDN, slapd.GroupDN

	byPattern = `"user_dn_pattern":"` + person("${username}") + `"`
	bySearch  = `"dn_lookup_base":"` + slapd.Base + `","dn_lookup_attribute":"uid"`
	groups    = fmt.Sprintf(`"group_lookup_base":%q,"groups":{%q:["configure:%%2F/*","write:%%2F/*","tag:management"],%q:["read:%%2F/*"]}`,
		slapd.Groups, group("writers"), group("readers"))
)

// shop is the content of a test directory. The user alice is in the group writers, and in readers
// by way of two other groups.
var shop = slapd.Person("alice", password) + slapd.Person("bob", password) +
	slapd.Group("writers", person("alice")) + slapd.Group("team", person("alice")) +
	slapd.Group("department", group("team")) + slapd.Group("readers", group("department"))

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t testing.TB, condition func() error) {
	t.Helper()
	must(t, harness.Await(harness.Timeout, func(context.Context) error { return condition() }))
}

// start starts a node with the given LDAP rules.
func start(t *testing.T, args []string, rules ...string) *harness.Node {
	t.Helper()
	n := harness.Start(t, harness.Options{Args: append(args, "--log-level=debug", "--groups=1")}).Node(1)
	t.Cleanup(func() { noPasswordAt(t, n) })
	setRules(t, n, rules...)
	return n
}

func setRules(t *testing.T, n *harness.Node, rules ...string) {
	t.Helper()
	eventually(t, func() error { // a new cluster needs a moment to reach its feature level
		return n.Put(t.Context(), "/api/global-parameters/ldap", `{"value":{`+strings.Join(rules, ",")+`}}`)
	})
}

// noPasswordAt searches a node's log, and the start of each file of its data.
func noPasswordAt(t *testing.T, n *harness.Node) {
	check := func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // the node may be running
		}
		if f, err := os.Open(path); err == nil {
			defer f.Close()
			text := make([]byte, 4<<20)
			size, _ := f.Read(text)
			if bytes.Contains(text[:size], []byte(password)) || bytes.Contains(text[:size], []byte(slapd.BindPassword)) {
				t.Errorf("a password is in %s", path)
			}
		}
		return nil
	}
	must(t, errors.Join(filepath.WalkDir(n.Log, check), filepath.WalkDir(n.Data, check)))
}

func try(n *harness.Node, user, secret string) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+n.AMQP+"/", amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: secret}}, Dial: amqp.DefaultDial(harness.Timeout),
	})
}

// dial logs a user in. It tries again, because on a busy host the directory may miss the node's
// timeout of 2 seconds.
func dial(t *testing.T, n *harness.Node, user string) (c *amqp.Connection) {
	t.Helper()
	eventually(t, func() (err error) {
		c, err = try(n, user, password)
		return err
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func channel(t *testing.T, c *amqp.Connection) *amqp.Channel {
	t.Helper()
	ch, err := c.Channel()
	must(t, err)
	return ch
}

// explain returns the node's explanation of a login as JSON, once the directory has answered.
func explain(t *testing.T, n *harness.Node, user, secret string) (text string) {
	t.Helper()
	body, err := json.Marshal(map[string]string{"username": user, "password": secret})
	must(t, err)
	eventually(t, func() error {
		answer, err := n.Do(t.Context(), "POST", "/api/auth/explain", bytes.NewReader(body))
		if text = string(answer); strings.Contains(text, "no answer within") {
			return errors.New(text)
		}
		return err
	})
	if strings.Contains(text, password) {
		t.Errorf("the password is in %s", text)
	}
	return text
}

const accepted, refused = `"accepted":true`, `"accepted":false`

func expect(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %s in %.2000s", part, text)
		}
	}
}

// unresponsive returns the URL of a server that accepts connections, and never answers.
func unresponsive(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return "ldap://" + l.Addr().String()
}

// command runs the binary against a node, and returns all its output.
func command(t *testing.T, n *harness.Node, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Env = append(os.Environ(), "UNDERSTUDY_ADMIN_URL=http://"+n.Admin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// problems returns the node's problems as JSON.
func problems(t *testing.T, n *harness.Node) string {
	text, _ := n.Do(t.Context(), "GET", "/api/problems", nil)
	return string(text)
}
