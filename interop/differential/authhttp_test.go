package differential

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// authRecord has the requests that RabbitMQ 4.2.5 sends to an HTTP authentication service.
const authRecord = "testdata/auth-http.requests"

// repeatedLogin matches the second login with which RabbitMQ's HTTP API opens an internal
// connection.
var repeatedLogin = regexp.MustCompile(`username=web&(password=secret&vhost=|vhost=%2F&ip=unknown)`)

// passiveCheck matches the check of a passive declare, which attaching an AMQP 1.0 link includes.
// RabbitMQ checks passive declares only from 4.2.6 on.
var passiveCheck = regexp.MustCompile(`(name=amq\.match|username=new&.*)&permission=configure`)

var authPaths = []string{"user", "vhost", "resource", "topic"}

// authRecorder is an HTTP authentication service that allows everything, and records the requests.
type authRecorder struct {
	url  string
	mu   sync.Mutex
	seen []string
}

func startAuthRecorder(t *testing.T) *authRecorder {
	a := &authRecorder{}
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	a.url = server.URL
	return a
}

func (a *authRecorder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.seen = append(a.seen, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", r.Method, r.RequestURI, r.Header.Get("Content-Type"), body)))
	answer := "allow"
	if r.URL.Path == "/user" {
		answer = "Allow management Custom"
	}
	_, _ = io.WriteString(w, answer)
}

// requestsOf runs a client of each protocol, and returns the distinct requests that they cause.
func (a *authRecorder) requestsOf(t *testing.T, broker target) []string {
	succeed := func(results ...any) {
		t.Helper()
		if err, failed := results[len(results)-1].(error); failed {
			t.Fatal(err)
		}
	}
	useAMQP091(broker, succeed)
	useAMQP10(t, broker, succeed)
	useHTTPAPI(t, broker, succeed)
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(a.seen)))
}

func useAMQP091(broker target, succeed func(...any)) {
	login := &amqp.PlainAuth{Username: "old", Password: "a b&c=d+é~*/%._-"}
	conn, err := amqp.DialConfig("amqp://"+broker.address, amqp.Config{SASL: []amqp.Authentication{login}})
	succeed(err)
	defer conn.Close()
	ch, err := conn.Channel()
	succeed(err)
	succeed(ch.ExchangeDeclare("x", "topic", true, false, false, false, nil))
	succeed(ch.ExchangeDeclarePassive("amq.match", "headers", true, false, false, false, nil))
	succeed(ch.QueueDeclare("q", true, false, false, false, nil))
	succeed(ch.QueueDeclare("dying", true, false, false, false, amqp.Table{"x-dead-letter-exchange": "amq.fanout"}))
	succeed(ch.QueueBind("q", "a.#", "x", false, nil))
	succeed(ch.QueueBind("q", "k", "amq.direct", false, nil))
	succeed(ch.ExchangeBind("amq.headers", "b.*", "x", false, nil))
	for _, exchange := range []string{"", "x", "amq.direct"} {
		succeed(ch.Publish(exchange, "a.b", false, false, amqp.Publishing{}))
	}
	succeed(ch.Consume("q", "", true, false, false, false, nil))
	succeed(ch.QueueUnbind("q", "c", "x", nil))
}

func useAMQP10(t *testing.T, broker target, succeed func(...any)) {
	ctx := t.Context()
	conn, err := amqp10.Dial(ctx, "amqp://"+broker.address, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("new", "secret")})
	succeed(err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	succeed(err)
	for _, address := range []string{"/exchanges/x/a.c", "/queues/q"} {
		sender, err := session.NewSender(ctx, address, nil)
		succeed(err)
		succeed(sender.Send(ctx, amqp10.NewMessage([]byte("m")), nil))
	}
	succeed(session.NewReceiver(ctx, "/queues/q", nil))
}

func useHTTPAPI(t *testing.T, broker target, succeed func(...any)) {
	for _, call := range [][3]string{
		{"GET", "/api/queues", ""},
		{"PUT", "/api/queues/%2F/made", `{"durable":true}`},
		{"POST", "/api/exchanges/%2F/x/publish", `{"properties":{},"routing_key":"a.d","payload":"m","payload_encoding":"string"}`},
		{"POST", "/api/queues/%2F/q/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`},
	} {
		r, err := http.NewRequestWithContext(t.Context(), call[0], broker.admin+call[1], strings.NewReader(call[2]))
		succeed(err)
		r.SetBasicAuth("web", "secret")
		r.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(r)
		succeed(err)
		succeed(response.Body.Close())
		if response.StatusCode >= 300 {
			t.Errorf("%s: %s", call, response.Status)
		}
	}
}

func recordedAuthRequests(t *testing.T) []string {
	text, err := os.ReadFile(authRecord)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func TestAnAuthenticationServiceGetsRabbitMQsRequests(t *testing.T) {
	var ours []string
	for _, method := range []string{"get", "post"} {
		service := startAuthRecorder(t)
		args := []string{"--auth-http-method=" + method}
		for _, path := range authPaths {
			args = append(args, fmt.Sprintf("--auth-http-%s-path=%s/%[1]s", path, service.url))
		}
		n := harness.Start(t, harness.Options{Args: args}).Node(1)
		ours = append(ours, service.requestsOf(t, target{address: n.AMQP, admin: "http://" + n.Admin})...)
	}
	theirs := recordedAuthRequests(t)
	for _, request := range theirs {
		if !slices.Contains(ours, request) && !repeatedLogin.MatchString(request) {
			t.Errorf("only RabbitMQ sends %s", request)
		}
	}
	for _, request := range ours {
		if !slices.Contains(theirs, request) && !passiveCheck.MatchString(request) {
			t.Errorf("only Understudy sends %s", request)
		}
	}
}
