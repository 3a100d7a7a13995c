package witness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
)

// holdOne attaches a named session with a token, and gets a message that it leaves unacknowledged.
func holdOne(n *harness.Node, token string, id int, expect string) (amqp.Delivery, error) {
	conn, err := amqp.DialConfig("amqp://"+n.AMQP, amqp.Config{
		SASL:       []amqp.Authentication{&amqp.PlainAuth{Password: token}},
		Properties: amqp.Table{"x-session-id": fmt.Sprint(id), "x-session-expiry": 600, "x-session-expect": expect},
	})
	if err != nil {
		return amqp.Delivery{}, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return amqp.Delivery{}, err
	}
	if expect == "new" {
		if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
			return amqp.Delivery{}, err
		}
		_ = ch.Publish("", "q", false, false, amqp.Publishing{MessageId: fmt.Sprint(id)}) // the get reports a failure
	}
	d, _, err := ch.Get("q", false)
	return d, err
}

func TestAnUnattendedFailoverWithTheProviderDownAndDifferentKeysResumesEverySession(t *testing.T) {
	if *long {
		return // the OpenID provider is on loopback, which sites in network namespaces cannot reach
	}
	t.Parallel()
	const sessions = 20
	app := oidc.Client{ID: "app", Secret: "secret", Scope: "rabbitmq.configure:*/* rabbitmq.write:*/* rabbitmq.read:*/*", Seconds: 3600}
	provider := oidc.Start(t, oidc.Options{Clients: []oidc.Client{app}})
	token, err := provider.Token(t.Context(), app)
	check(t, err)
	r := newRig(t, startEtcd, "", func(_ party, o *harness.Options) { o.Args = slices.Concat(o.Args, encrypted.NewKeys(t).Args()) })
	r.enable()
	if a, b := encrypted.StatusOf(t, r.node(first)).Key, encrypted.StatusOf(t, r.node(second)).Key; a == b || a == "" || b == "" {
		t.Fatalf("the sites have the encryption keys %q and %q", a, b)
	}
	check(t, r.node(first).Put(t.Context(), "/api/global-parameters/oauth2", `{"value":`+provider.Rules()+`}`))
	for _, p := range []party{first, second} {
		harness.Eventually(t, func(ctx context.Context) error {
			answer, err := r.node(p).Do(ctx, "POST", "/api/auth/explain", strings.NewReader(`{"password":"`+token+`"}`))
			if err == nil && !strings.Contains(string(answer), `"accepted":true`) {
				err = errors.New(string(answer))
			}
			return err
		})
	}
	provider.Set(oidc.Down)
	for id := range sessions {
		_, err := holdOne(r.node(first), token, id, "new")
		check(t, err)
	}
	r.awaitProtected()
	r.sites[first].KillAll()
	r.awaitActive(second)
	for id := range sessions {
		d, err := holdOne(r.node(second), token, id, "resume")
		check(t, err)
		if d.MessageId != fmt.Sprint(id) || !d.Redelivered {
			t.Errorf("session %d gets message %q", id, d.MessageId)
		}
	}
	r.awaitOutput(second, "(automatic)", "standby", "promote")
}
