package management_test

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// changingDirectory is a fake LDAP server that can simulate a password change and an outage.
type changingDirectory struct {
	url           string
	changed, down atomic.Bool
	connections   atomic.Int64
}

type changingConn struct {
	net.Conn
	d *changingDirectory
}

// Read makes the password wrong once it has changed.
func (c changingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.d.changed.Load() {
		copy(b, bytes.ReplaceAll(b[:n], []byte("ldap"), []byte("gone")))
	}
	return n, err
}

func newChangingDirectory(t *testing.T) *changingDirectory {
	l := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { _ = l.Close() })
	d := &changingDirectory{url: "ldap://" + l.Addr().String()}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			d.connections.Add(1)
			if d.down.Load() {
				_ = conn.Close()
			} else {
				go answerLDAP(changingConn{conn, d})
			}
		}
	}()
	return d
}

// loginAtDirectory logs in as an LDAP user, and tries again because a busy host may exceed the LDAP
// timeout of 2 seconds.
func loginAtDirectory(t *testing.T, n *node.Node, user string) *page {
	t.Helper()
	p := &page{}
	eventually(t, "the login of "+user, func() bool {
		status, _ := p.call(t, n, "POST", "/api/login", `{"username":"`+user+`","password":"ldap"}`)
		return status == 200
	})
	return p
}

func TestALoginLastsOnlyWhileTheDirectoryAcceptsItsPassword(t *testing.T) {
	d := newChangingDirectory(t)
	var nodes []*node.Node
	for _, c := range nodetest.Together(t, 2) {
		c.LDAPServers = d.url
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	adminCall(t, nodes[0], "PUT", "/api/users/alice", `{"password_hash":"","tags":"monitoring"}`, 201)
	for _, rules := range []string{`"authorization":"local"`, `"scopes":["tag:monitoring"]`} {
		eventually(t, "the rules", func() bool {
			status, _ := request(t, nodes[0], "guest:guest", "PUT", "/api/global-parameters/ldap",
				`{"value":{"user_dn_pattern":"uid=${username},dc=x","cache_seconds":0,`+rules+`}}`)
			return status < 300
		})
		p := loginAtDirectory(t, nodes[0], "alice")
		eventually(t, "the login at the other node", func() bool { return p.in(t, nodes[1]) })
		d.changed.Store(true)
		eventually(t, "the end of the login", func() bool { return !p.in(t, nodes[1]) })
		d.changed.Store(false)
		if p.in(t, nodes[0]) || p.in(t, nodes[1]) {
			t.Errorf("%s: the login has not ended on all nodes", rules)
		}
	}

	p := loginAtDirectory(t, nodes[0], "alice")
	d.down.Store(true)
	before := d.connections.Load()
	for range 50 {
		if !p.in(t, nodes[0]) {
			t.Fatal("an outage has ended a login")
		}
	}
	if tries := d.connections.Load() - before; tries > 25 {
		t.Errorf("50 requests have tried the failed directory %d times", tries)
	}
}

func TestLoginsOfUsersWithOneNameAreIndependent(t *testing.T) {
	n := start(t, withDirectory(t, settings(t, 1)))
	ready(t, n)
	directoryUsers(t, n)("ursula", []string{"tag:management"})
	external := loginAtDirectory(t, n, "ursula")
	adminCall(t, n, "PUT", "/api/users/ursula", `{"password":"secret","tags":"administrator"}`, 201)
	var local page
	local.login(t, n, "ursula", "secret")
	if status, _ := external.call(t, n, "GET", "/api/users", ""); status != 403 || !external.in(t, n) {
		t.Errorf("the directory's user gets status %d for an administrator's page", status)
	}
	adminCall(t, n, "PUT", "/api/users/ursula", `{"password_hash":"","tags":"administrator"}`, 204)
	if local.in(t, n) || !external.in(t, n) {
		t.Error("a change of the local user must end that user's login, and no other")
	}
}
