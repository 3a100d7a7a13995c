package management_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

func TestAUsersConnectionsAreCountedAndClosedAtOnce(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	newUser(t, n, "app", ".*", ".*", ".*")
	other := dial(t, n).NotifyClose(make(chan *amqp.Error, 1))
	for range 2 {
		channelAs(t, n, "app")
	}
	third, _ := channelAs(t, n, "app")
	closed := third.NotifyClose(make(chan *amqp.Error, 1))
	if users := n.Management().ConnectionsByUser(t.Context()); users["app"] != 3 || users["guest"] != 1 {
		t.Errorf("connections by user: %v", users)
	}
	adminCall(t, n, "DELETE", "/api/connections/username/app", "", 204)
	wantClosed(t, closed, "Closed via management plugin")
	eventually(t, "all of the user's are gone", func() bool { return n.Management().ConnectionsByUser(t.Context())["app"] == 0 })
	select {
	case err := <-other:
		t.Errorf("another user's was closed: %v", err)
	default:
	}
}

func TestADenialGivesItsReasonAndIsAudited(t *testing.T) {
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	newUser(t, n, "app", "^app", "^amq\\.default$", "^app")
	_, ch := channelAs(t, n, "app")
	_, err := ch.QueueDeclare("other", true, false, false, false, nil)
	wantReply(t, "declare", err, 403, "ACCESS_REFUSED - configure access to queue 'other' in vhost '/' refused for user 'app'")
	_, ch = channelAs(t, n, "app")
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	_ = ch.Publish("amq.fanout", "", false, false, amqp.Publishing{})
	wantReply(t, "publish", error(<-closed), 403,
		"ACCESS_REFUSED - write access to exchange 'amq.fanout' in vhost '/' refused for user 'app'")
	_, ch = channelAs(t, n, "app")
	if _, err := ch.QueueDeclare("app1", true, false, false, false, nil); err != nil {
		t.Error(err)
	}
	_, err = dialAs(n, "app", "wrong")
	wantReply(t, "login", err, 403, amqp.ErrCredentials.Reason)
	adminCall(t, n, "DELETE", "/api/permissions/%2F/app", "", 204)
	_, err = dialAs(n, "app", "secret")
	wantReply(t, "open", err, 530, "NOT_ALLOWED - access to vhost '/' refused for user 'app'")

	record, err := os.ReadFile(filepath.Join(c.Data, audit.Name))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"event":"login","user":"app"`, `"event":"login_refused","user":"app"`, `"event":"denied","user":"app"`,
		`"event":"user_put","user":"app","by":"guest"`, `"event":"permission_set","user":"app","by":"guest"`,
		`"event":"permission_cleared"`,
	} {
		if !strings.Contains(string(record), want) {
			t.Errorf("the record lacks %s", want)
		}
	}
	if strings.Contains(string(record), "secret") {
		t.Error("the record has a password")
	}
}

func TestRefusedRequestsOfTheAPIAreAudited(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	talk(t, n, []exchange{
		{"PUT", "/api/queues/%2F/q", `{}`, 201, ""},
		{"PUT", "/api/users/reader", `{"password":"secret","tags":"management"}`, 201, ""},
		{"PUT", "/api/permissions/%2F/reader", `{"configure":"","write":"","read":""}`, 201, ""},
	})
	for _, c := range []struct{ path, recorded string }{
		{"/api/queues/%2F/q/messages", "/api/queues///q/messages"},
		{"/api/retained-messages/%2F", "/api/retained-messages//"},
		{"/api/delayed-messages/%2F?queue=q", "/api/delayed-messages//"},
		{"/api/message-history/%2F?queue=q", "/api/message-history//"},
		{"/api/users", "/api/users"},
		{"/api/auth/hash_password/hidden", "/api/auth/hash_password/***"},
	} {
		talkAs(t, n, "reader:secret", []exchange{{"GET", c.path, "", 403, ""}})
		lines := n.Management().Audit(t.Context(), api.AuditAsk{Count: 1})
		if len(lines) != 1 || lines[0].Event != "denied" || lines[0].User != "reader" || lines[0].Text != "GET "+c.recorded {
			t.Errorf("after %s the audit log ends with %+v", c.path, lines)
		}
	}
}

func TestUsersOutliveARestart(t *testing.T) {
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	newUser(t, n, "app", ".*", ".*", ".*")
	adminCall(t, n, "PUT", "/api/users/guest", `{"password":"changed","tags":"administrator"}`, 204)
	stop(t, n)
	n = start(t, c)
	ready(t, n)
	channelAs(t, n, "app")
	if _, err := dialAs(n, "guest", "guest"); err == nil {
		t.Error("the first user was made anew")
	}
}

func TestAnImportedHashLogsInAndBadOnesAreRefused(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const vector = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR" // the hash of the password test12
	adminCall(t, n, "PUT", "/api/users/old", `{"password_hash":"`+vector+`","tags":"management"}`, 201)
	permit(t, n, "old", ".*", ".*", ".*", 201)
	if _, err := dialAs(n, "old", "test12"); err != nil {
		t.Error(err)
	}
	adminCall(t, n, "PUT", "/api/users/old", `{"tags":"monitoring"}`, 204) // keeps the password
	if _, err := dialAs(n, "old", "test12"); err != nil {
		t.Error(err)
	}
	const withoutPassword = `{"tags":"","hashing_algorithm":"rabbit_password_hashing_sha512"}`
	adminCall(t, n, "PUT", "/api/users/certified", withoutPassword, 201)
	adminCall(t, n, "PUT", "/api/users/old", withoutPassword, 204)
	if _, err := dialAs(n, "old", "test12"); err == nil {
		t.Error("a removed password still logs in")
	}
	for _, body := range []string{
		`{"password_hash":"abc"}`, `{"password_hash":"","hashing_algorithm":"rot13"}`, `{"password":""}`, `{"tags":"a"}`,
		`{"password":"a","password_hash":""}`, `{"password":"a","tags":["a,b"]}`,
	} {
		adminCall(t, n, "PUT", "/api/users/new", body, 400)
	}
	adminCall(t, n, "PUT", "/api/permissions/%2F/old", `{"configure":"(","write":"","read":""}`, 400)
	adminCall(t, n, "PUT", "/api/user-limits/old/max-nothing", `{"value":1}`, 400)
	adminCall(t, n, "DELETE", "/api/users/none", "", 404)
}

// revocations are the ways to revoke a consumer's access to its queue.
var revocations = map[string]func(*testing.T, *node.Node){
	"read":  func(t *testing.T, n *node.Node) { permit(t, n, "app", "", "", "^other$", 204) },
	"vhost": func(t *testing.T, n *node.Node) { adminCall(t, n, "DELETE", "/api/permissions/%2F/app", "", 204) },
	"user":  func(t *testing.T, n *node.Node) { adminCall(t, n, "DELETE", "/api/users/app", "", 204) },
}

// A consumer's permission is revoked while a publisher keeps its queue busy. Within 5 s of the
// API's response, deliveries must stop and the connection must close.
func TestARevokedConsumerGetsNoMoreDeliveries(t *testing.T) {
	for name, revoke := range revocations {
		t.Run(name, func(t *testing.T) {
			n := start(t, settings(t, 1))
			ready(t, n)
			newUser(t, n, "app", "", "", ".*")
			publisher, err := dial(t, n).Channel()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := publisher.QueueDeclare("q", true, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
			var over atomic.Bool
			done := make(chan struct{})
			go func() {
				defer close(done)
				for !over.Load() {
					_ = publisher.Publish("", "q", false, false, amqp.Publishing{Body: []byte("m")})
				}
			}()
			defer func() {
				over.Store(true)
				<-done
			}()
			c, ch := channelAs(t, n, "app")
			closed := c.NotifyClose(make(chan *amqp.Error, 1))
			deliveries, err := ch.Consume("q", "", true, false, false, false, nil)
			if err != nil {
				t.Fatal(err)
			}
			<-deliveries
			revoke(t, n)
			limit := time.After(timeout)
			for open := true; open; {
				select {
				case _, open = <-deliveries:
				case <-limit:
					t.Fatal("deliveries go on after the answer")
				}
			}
			if e := <-closed; e == nil || (e.Code != 403 && e.Code != 320) {
				t.Errorf("closed with %v", e)
			}
		})
	}
}

func TestAUsersLimitsAreKept(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	newUser(t, n, "app", ".*", ".*", ".*")
	adminCall(t, n, "PUT", "/api/user-limits/app/max-connections", `{"value":1}`, 204)
	adminCall(t, n, "PUT", "/api/user-limits/app/max-channels", `{"value":1}`, 204)
	c, _ := channelAs(t, n, "app")
	_, err := dialAs(n, "app", "secret")
	wantReply(t, "a second connection", err, 530, "NOT_ALLOWED - connection refused for user 'app': user connection limit (1) is reached")
	_, err = c.Channel()
	wantReply(t, "a second channel", err, 530,
		"NOT_ALLOWED - number of channels opened for user 'app' has reached the maximum allowed user limit of (1)")
}

func TestARevocationReachesTheOtherNodes(t *testing.T) {
	first := start(t, settings(t, 1))
	ready(t, first)
	c := settings(t, 2)
	c.Join = "http://" + address(first, "http")
	second := start(t, c)
	ready(t, second)
	newUser(t, second, "app", ".*", ".*", ".*") // through a node that is not the leader
	eventually(t, "the user is known to node 1", func() bool {
		status, _ := ask(t, first, "/api/permissions/%2F/app")
		return status == 200
	})
	conn, _ := channelAs(t, second, "app")
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	adminCall(t, first, "DELETE", "/api/users/app", "", 204)
	select {
	case e := <-closed:
		wantReply(t, "close", error(e), 320, "CONNECTION_FORCED - user 'app' was deleted")
	case <-time.After(timeout):
		t.Error("still connected after the answer")
	}
	stop(t, second)
}
