package migrationtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func (b *broker) request(method, path, body string) ([]byte, error) {
	status, text := nodetest.Request(b.t, b, "guest:guest", method, path, body)
	if status/100 != 2 {
		return nil, errors.New(text)
	}
	return []byte(text), nil
}

func (b *broker) peer(vhost string) migrate.Peer {
	at, err := bridge.ParseBroker(b.uri()+"/"+vhost, nodetest.Host().Network)
	must(b.t, err)
	return migrate.Peer{Broker: at, Get: func(_ context.Context, path string) ([]byte, error) { return b.request("GET", path, "") }}
}

// finishMigration runs `migrate follow --finish`.
func finishMigration(t *testing.T, from, to *broker, fromVhost string) (moved int64, err error) {
	t.Helper()
	f := &migrate.Follow{
		Accept: ".*",
		From:   from.peer(fromVhost), To: to.peer(""),
		Finish: true, Poll: time.Second, Calm: 2 * time.Second, Note: func(string) {},
		Put: func(path string, body any) error {
			text, _ := json.Marshal(body)
			_, err := to.request("PUT", path, string(text))
			return err
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), nodetest.Timeout)
	defer cancel()
	err = f.Run(ctx)
	if err == nil && !strings.HasPrefix(f.Emptied(), "Understudy at ") {
		t.Errorf("the emptied broker is called %s", f.Emptied())
	}
	return f.Moved(), err
}

func TestAMigrationFinishesOnlyWhenEveryVhostIsEmpty(t *testing.T) { simulate(t, finishesEveryVhost) }

func finishesEveryVhost(t *testing.T, s *scene) {
	from, to := s.there, s.here
	fill := func(vhost, queue, arguments string) {
		nodetest.Request(t, from, "guest:guest", "PUT", "/api/vhosts/"+vhost, `{}`)
		nodetest.Call(t, from, "PUT", "/api/queues/"+vhost+"/"+queue, `{"durable":true,"arguments":`+arguments+`}`, 201)
		nodetest.Call(t, from, "POST", "/api/exchanges/"+vhost+"/amq.default/publish",
			fmt.Sprintf(`{"routing_key":%q,"payload":%[1]q,"payload_encoding":"string","properties":{}}`, queue), 200)
	}
	fill("billing", "invoices", `{}`)
	fill("billing", "refunds", `{"x-queue-type":"quorum"}`) // declared after the import
	fill("shop", "orders", `{}`)
	fill("shop", "events", `{"x-queue-type":"stream"}`)
	nodetest.Call(t, to, "PUT", "/api/vhosts/billing", `{}`, 201)
	nodetest.Call(t, to, "PUT", "/api/queues/billing/invoices", `{"durable":true}`, 201)

	var leftovers migrate.Leftovers
	moved, err := finishMigration(t, from, to, "billing")
	if moved != 2 || !errors.As(err, &leftovers) || len(leftovers.Stuck) != 2 ||
		!strings.Contains(err.Error(), "'orders' in vhost 'shop' has 1 message") {
		t.Fatalf("one vhost: %d moved, %v", moved, err)
	}
	moved, err = finishMigration(t, from, to, "")
	if moved != 1 || !errors.As(err, &leftovers) || len(leftovers.Stuck) != 1 ||
		!strings.Contains(leftovers.Stuck[0], "'events' in vhost 'shop'") {
		t.Fatalf("all vhosts: %d moved, %v", moved, err)
	}
	nodetest.Call(t, from, "DELETE", "/api/queues/shop/events", "", 204)
	if moved, err = finishMigration(t, from, to, ""); moved != 0 || err != nil {
		t.Fatalf("without the stream: %d moved, %v", moved, err)
	}
	for queue, vhost := range map[string]string{"invoices": "billing", "refunds": "billing", "orders": "shop"} {
		if body := nodetest.Take(t, nodetest.InVhost(t, to, vhost), queue); body != queue {
			t.Errorf("%s has %q", queue, body)
		}
	}
}

func TestTheReturnCheckDoesNotTakeBridgesForSidecars(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.here.client().durable("jobs", nil).consume("jobs", 0)
		s.move()
		nodetest.Call(t, s.here, "PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`, 201)
		s.here.await("/api/sessions", "migration-", true)
		s.here.await("/api/sessions", "bridge-", true)
		r, err := migrate.CheckReturn(s.here.get, s.here.get)
		must(t, err)
		if strings.Contains(fmt.Sprint(r.Differs), "sidecars") {
			t.Error(r.Differs)
		}
	})
}
