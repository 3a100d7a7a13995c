package identity

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const tokenSeconds = 10

// refresher is a client that sends itself a message each second, and refreshes its token meanwhile.
type refresher struct {
	n        *harness.Node
	provider *oidc.Provider
	oidc.Client
	rounds int
}

// refreshers are the client libraries whose token refresh is tested.
var refreshers = map[string]func(*testing.T, refresher){
	"amqp091-go": refreshWith091, "amqp-1.0": refreshWith10,
	"pika": func(t *testing.T, r refresher) { r.run(t, programs.Pika(t)) },
	"java": func(t *testing.T, r refresher) { r.run(t, programs.Java(t)) },
}

func (r refresher) token(t *testing.T) string {
	token, err := r.provider.Token(t.Context(), r.Client)
	check(t, err)
	return token
}

// each calls round once a second, with a new token.
func (r refresher) each(t *testing.T, round func(token string)) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for range r.rounds {
		<-tick.C
		round(r.token(t))
	}
}

// run runs a client library's test program "refresh", which prints a line for each token refresh.
func (r refresher) run(t *testing.T, c programs.Client) {
	p := c.Start(t, nil, "refresh", r.n.AMQP, r.provider.Issuer+"/token", r.ID, r.Secret, r.Scope, fmt.Sprint(r.rounds))
	for i := range r.rounds {
		p.Says(fmt.Sprint("round ", i))
	}
	p.Ends()
}

func refreshWith091(t *testing.T, r refresher) {
	c := connect(t, r.n, "", r.token(t), nil)
	c.fill(t, r.ID, 0, 0)
	deliveries := c.consume(t, r.ID)
	r.each(t, func(token string) {
		check(t, errors.Join(c.conn.UpdateSecret(token, "refresh"), c.Publish("", r.ID, false, false, amqp.Publishing{})))
		check(t, receive(t, "the message", deliveries).Ack(false))
	})
}

func refreshWith10(t *testing.T, r refresher) {
	ctx := t.Context()
	conn, err := rabbitmqamqp.Dial(ctx, "amqp://"+r.n.AMQP, &rabbitmqamqp.AmqpConnOptions{
		OAuth2Options: &rabbitmqamqp.OAuth2Options{Token: r.token(t)}, RecoveryConfiguration: &rabbitmqamqp.RecoveryConfiguration{},
	})
	check(t, err)
	defer func() { _ = conn.Close(ctx) }()
	_, err = conn.Management().DeclareQueue(ctx, &rabbitmqamqp.ClassicQueueSpecification{Name: r.ID})
	check(t, err)
	publisher, err := conn.NewPublisher(ctx, &rabbitmqamqp.QueueAddress{Queue: r.ID}, nil)
	check(t, err)
	consumer, err := conn.NewConsumer(ctx, r.ID, nil)
	check(t, err)
	r.each(t, func(token string) {
		ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
		defer cancel()
		check(t, conn.RefreshToken(ctx, token))
		_, err := publisher.Publish(ctx, rabbitmqamqp.NewMessage(nil))
		check(t, err)
		delivery, err := consumer.Receive(ctx)
		check(t, err)
		check(t, delivery.Accept(ctx))
	})
}

func TestClientsRefreshShortTokensWithoutAReconnect(t *testing.T) {
	t.Parallel()
	rounds := tokenSeconds + 1
	if *long {
		rounds = 300
	}
	var clients []oidc.Client
	for name := range refreshers {
		if name != "java" || withJava {
			clients = append(clients, oidc.Client{ID: name, Secret: "secret", Scope: everything, Seconds: tokenSeconds})
		}
	}
	provider := oidc.Start(t, oidc.Options{Clients: clients})
	n := nodeWith(t, provider.Rules())
	awaitKeys(t, n)
	var all sync.WaitGroup
	for _, c := range clients {
		all.Go(func() { t.Run(c.ID, func(t *testing.T) { refreshers[c.ID](t, refresher{n, provider, c, rounds}) }) })
	}
	all.Wait()
	logins := metric(t, n, `understudy_logins_total{backend="oauth2",result="succeeded"}`)
	refreshes := metric(t, n, `understudy_login_refreshes_total{result="succeeded"}`)
	t.Logf("%d logins, %d refreshes", logins, refreshes)
	if logins != len(clients) || refreshes < len(clients)*(rounds/tokenSeconds) {
		t.Errorf("%d clients logged in %d times and refreshed %d times", len(clients), logins, refreshes)
	}
}

// soon returns an expiry that leaves a busy host the time for one request.
func soon() time.Time { return time.Now().Add(5 * time.Second).Truncate(time.Second) }

func closedAt(t *testing.T, expiry time.Time) {
	t.Helper()
	if late := time.Since(expiry); late < 0 {
		t.Errorf("the connection was closed %v before the expiry", -late)
	} else {
		within(t, "the close after the expiry", late, time.Second)
	}
}

func TestAnExpiredTokenClosesAndANewOneResumesTheSession(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules())
	session := amqp.Table{"x-session-id": "s", "x-session-dedup": "message-id"}
	c := connect(t, n, "", ownToken("app", everything), session)
	c.fill(t, "q", 0, 100)
	check(t, c.Qos(30, 0, false))
	deliveries, seen := c.consume(t, "q"), map[string]int{}
	settle := func(count int) {
		for range count {
			d := receive(t, "a delivery", deliveries)
			seen[d.MessageId]++
			check(t, d.Ack(false))
		}
	}
	settle(20)
	holds(t, n, "q", 50, 30)
	other, err := dial10(t.Context(), n, ownToken("app", everything))
	check(t, err)

	expiry := soon()
	expiring := ownToken("app", everything, expiry)
	check(t, c.conn.UpdateSecret(expiring, "a shorter life"))
	_, err = other.refresh(t.Context(), expiring)
	check(t, err)
	c.closes(t, amqp.ConnectionForced, "credential expired")
	other.closes(t, "credential expired")
	closedAt(t, expiry)

	session["x-session-expect"] = "resume"
	if _, err := dialAs(n.AMQP, "/", "", expiring, session); !errors.Is(err, amqp.ErrCredentials) {
		t.Fatalf("the expired token logs in: %v", err)
	}
	holds(t, n, "q", 50, 30)
	c = connect(t, n, "", ownToken("app", everything), session)
	c.fill(t, "q", 90, 120) // a publisher that missed the last confirms
	deliveries = c.consume(t, "q")
	settle(100)
	holds(t, n, "q", 0, 0)
	for i := range 120 {
		if times := seen[fmt.Sprint(i)]; times != 1 {
			t.Errorf("message %d was settled %d times", i, times)
		}
	}
}

func TestFewerScopesStopDeliveriesAndAnotherOwnerIsRefused(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules())
	admin := connect(t, n, "guest", "guest", nil)
	full := ownToken("app", everything)
	reduced := ownToken("app", "rabbitmq.read:*/kept")
	for _, queue := range []string{"kept", "lost"} {
		admin.fill(t, queue, 0, 3)
	}

	t.Run("fewer scopes", func(t *testing.T) {
		session := amqp.Table{"x-session-id": "s"}
		c := connect(t, n, "", full, session)
		receive(t, "a delivery", c.consume(t, "kept"))
		receive(t, "a delivery", c.consume(t, "lost"))
		began := time.Now()
		_ = c.conn.UpdateSecret(reduced, "") // the close may come first
		c.closes(t, amqp.AccessRefused, "read access to queue 'lost'")
		within(t, "the end of the deliveries", time.Since(began), time.Second)
		c = connect(t, n, "", reduced, session)
		if q := must(n.Queue(t.Context(), "lost")); q.Ready != 3 {
			t.Errorf("the resumed session keeps deliveries that it may not read: %+v", q)
		}
		holds(t, n, "kept", 0, 3)
	})
	t.Run("fewer scopes over AMQP 1.0", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
		defer cancel()
		c, err := dial10(ctx, n, full)
		check(t, err)
		admin.fill(t, "empty", 0, 0)
		receiver, err := must(c.conn.NewSession(ctx, nil)).NewReceiver(ctx, "/queues/empty", nil)
		check(t, err)
		_, _ = c.refresh(ctx, reduced)
		admin.fill(t, "empty", 0, 1)
		if _, err := receiver.Receive(ctx, nil); err == nil || !strings.Contains(err.Error(), string(amqp10.ErrCondUnauthorizedAccess)) {
			t.Errorf("the receiver gets %v", err)
		}
	})
	t.Run("more scopes, then fewer for a publisher", func(t *testing.T) {
		c := connect(t, n, "", reduced, nil)
		check(t, c.conn.UpdateSecret(full, ""))
		c.fill(t, "made", 0, 1)
		check(t, errors.Join(c.conn.UpdateSecret(reduced, ""), c.Publish("", "made", false, false, amqp.Publishing{})))
		if c.Qos(0, 0, false) == nil || c.conn.IsClosed() {
			t.Error("the publish must close its channel, and only that")
		}
	})
	t.Run("refused", func(t *testing.T) {
		setRules(t, n, `{"preferred_username_claims":["name"],`+ownRules()[1:])
		namesake := ownKey.Sign(oidc.Claims{"iss": ownIssuer, "sub": "mallory", "name": "app", "scope": everything})
		for _, secret := range []string{
			ownToken("other", everything), namesake, ownToken("app", everything, time.Unix(1, 0)), full[:len(full)-3], "guest", "",
		} {
			c := connect(t, n, "", full, nil)
			_ = c.conn.UpdateSecret(secret, "")
			c.closes(t, amqp.NotAllowed, "New secret was refused")
			other, err := dial10(t.Context(), n, full)
			check(t, err)
			_, _ = other.refresh(t.Context(), secret)
			other.closes(t, "New secret was refused")
		}
		check(t, admin.conn.UpdateSecret("a local user needs none", ""))
		_ = admin.conn.UpdateSecret(ownToken("guest", everything), "")
		admin.closes(t, amqp.NotAllowed, "New secret was refused")
	})
}
