package identity

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
)

var long = flag.Bool("long", false, "refresh tokens for five minutes, and check the time bounds")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is for calls that only a mistake in the test can make fail.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func toJSON(v any) string { return string(must(json.Marshal(v))) }

// within checks a time bound. Only -long does, because make ci shares its host.
func within(t *testing.T, what string, took, bound time.Duration) {
	t.Helper()
	t.Logf("%s: %v", what, took.Round(time.Millisecond))
	if *long && took > bound {
		t.Errorf("%s took longer than %v", what, bound)
	}
}

// receive returns the next value of a channel.
func receive[T any](t *testing.T, what string, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(harness.Timeout):
		t.Fatalf("waiting for %s", what)
	}
	return value
}

const (
	everything = "rabbitmq.configure:*/* rabbitmq.write:*/*/* rabbitmq.read:*/*/*"
	ownIssuer  = "own"
)

// ownKey signs the tokens that the tests issue themselves, without a provider.
var ownKey = oidc.Key{ID: "own", Algorithm: jose.ES256, Private: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}

func ownRules() string {
	return toJSON(map[string]any{
		"resource_server_id": oidc.Audience,
		"issuer":             ownIssuer,
		"signing_keys":       map[string]any{ownKey.ID: ownKey.JWK()},
	})
}

// ownToken returns a token signed with the tests' own key. It is valid for an hour, unless it is
// given an expiry.
func ownToken(user, scope string, expiry ...time.Time) string {
	claims := oidc.Claims{"iss": ownIssuer, "sub": user, "scope": scope}
	for _, at := range expiry {
		claims["exp"] = at.Unix()
	}
	return ownKey.Sign(claims)
}

func setRules(t *testing.T, n *harness.Node, rules string) {
	t.Helper()
	out, err := understudy(t, n, rules, "auth", "set", "oauth2", "-")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// nodeWith starts a single node with the given OAuth 2 configuration.
func nodeWith(t *testing.T, rules string, args ...string) *harness.Node {
	t.Helper()
	n := harness.Start(t, harness.Options{Nodes: 1, Args: append([]string{"--groups", "1"}, args...)}).Node(1)
	setRules(t, n, rules)
	return n
}

// understudy runs a subcommand as guest, and returns its output.
func understudy(t *testing.T, n *harness.Node, input string, args ...string) (string, error) {
	cmd := exec.Command(harness.Binary(t), append(args, "--admin-url", "http://"+n.Admin)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// dialAs connects with AMQP 0-9-1.
func dialAs(address, vhost, user, password string, properties amqp.Table) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+address, amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}, Vhost: vhost, Properties: properties,
		Heartbeat: harness.Timeout, Dial: amqp.DefaultDial(harness.Timeout),
	})
}

// client is a connection with one channel.
type client struct {
	*amqp.Channel
	conn   *amqp.Connection
	closed chan *amqp.Error // receives the error that closes the connection
}

// connect logs in to vhost /. The user name may be "" for a token.
func connect(t *testing.T, n *harness.Node, user, password string, properties amqp.Table) client {
	t.Helper()
	conn, err := dialAs(n.AMQP, "/", user, password, properties)
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	c := client{conn: conn, closed: conn.NotifyClose(make(chan *amqp.Error, 1))}
	c.Channel, err = conn.Channel()
	check(t, err)
	return c
}

func (c client) closes(t *testing.T, code int, text string) {
	t.Helper()
	if e := receive(t, "the close", c.closed); e == nil || e.Code != code || !strings.Contains(e.Reason, text) {
		t.Fatalf("the connection is closed with %v, want %d %q", e, code, text)
	}
}

// fill declares a durable queue and publishes messages with the ids from to to-1, with confirms.
func (c client) fill(t *testing.T, queue string, from, to int) {
	t.Helper()
	_, err := c.QueueDeclare(queue, true, false, false, false, nil)
	check(t, errors.Join(err, c.Confirm(false)))
	var last *amqp.DeferredConfirmation
	for i := from; i < to; i++ {
		last, err = c.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{MessageId: fmt.Sprint(i)})
		check(t, err)
	}
	if last != nil && !last.Wait() {
		t.Fatal("a publish is not confirmed")
	}
}

func (c client) consume(t *testing.T, queue string) <-chan amqp.Delivery {
	t.Helper()
	deliveries, err := c.Consume(queue, queue, false, false, false, false, nil)
	check(t, err)
	return deliveries
}

// holds waits until a queue has the given number of ready and unacknowledged messages.
func holds(t *testing.T, n *harness.Node, queue string, ready, unacked int64) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		q, err := n.Queue(ctx, queue)
		if err == nil && (q.Ready != ready || q.Unacked != unacked) {
			err = fmt.Errorf("%+v, want %d ready and %d unacknowledged", q, ready, unacked)
		}
		return err
	})
}

// client10 is a connection of AMQP 1.0 with one session.
type client10 struct {
	*amqp10.Session
	conn *amqp10.Conn
}

func dial10(ctx context.Context, n *harness.Node, token string) (c client10, err error) {
	if c.conn, err = amqp10.Dial(ctx, "amqp://"+n.AMQP, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("", token)}); err == nil {
		context.AfterFunc(ctx, func() { _ = c.conn.Close() })
		c.Session, err = c.conn.NewSession(ctx, nil)
	}
	return c, err
}

// refresh sends PUT /auth/tokens, and returns the status.
func (c client10) refresh(ctx context.Context, token string) (string, error) {
	settled := amqp10.SenderSettleModeSettled
	name := rand.Text()
	requests, err := c.NewSender(ctx, "/management", &amqp10.SenderOptions{Name: name, SettlementMode: &settled})
	if err != nil {
		return "", err
	}
	responses, err := c.NewReceiver(ctx, "/management", &amqp10.ReceiverOptions{Name: name, RequestedSenderSettleMode: &settled})
	if err != nil {
		return "", err
	}
	properties := &amqp10.MessageProperties{MessageID: "id", To: new("/auth/tokens"), Subject: new("PUT")}
	if err := requests.Send(ctx, &amqp10.Message{Value: []byte(token), Properties: properties}, nil); err != nil {
		return "", err
	}
	response, err := responses.Receive(ctx, nil)
	if err != nil {
		return "", err
	}
	return *response.Properties.Subject, nil
}

// closes waits until the broker closes the connection with amqp:unauthorized-access.
func (c client10) closes(t *testing.T, text string) {
	t.Helper()
	receive(t, "the close", c.conn.Done())
	var e *amqp10.ConnError
	if !errors.As(c.conn.Err(), &e) || e.RemoteErr == nil || e.RemoteErr.Condition != amqp10.ErrCondUnauthorizedAccess ||
		!strings.Contains(e.RemoteErr.Description, text) {
		t.Fatalf("the connection ends with %v, want amqp:unauthorized-access and %q", c.conn.Err(), text)
	}
}

// bearer sends an HTTP request with a token. admin is a host and port.
func bearer(admin, token, method, path, body string) (status int, text string) {
	request := must(http.NewRequest(method, "http://"+admin+path, strings.NewReader(body)))
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	request.Close = true
	response, err := (&http.Client{Timeout: harness.Timeout}).Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	answer, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(answer)
}

func metric(t *testing.T, n *harness.Node, name string) int {
	t.Helper()
	samples, err := n.Metrics(t.Context())
	check(t, err)
	return int(samples[name])
}
