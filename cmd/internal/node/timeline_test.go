package node

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
)

const historyPath = "/api/message-history/%2F"

func TestASecondSearchIsRefusedUntilTheFirstIsCancelled(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		proceed := make(chan struct{})
		o := options(t, settings(t, 1))
		o.Replaying = func() { <-proceed }
		n := startWith(t, o)
		release := sync.OnceFunc(func() { close(proceed) })
		defer release()
		ready(t, n)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() {
			_, err := n.Management().FindMessages(ctx, "guest", "/", api.MessageSearch{}, nil)
			ended <- err
		}()
		time.Sleep(time.Second)
		nodetest.Talk(t, n, []nodetest.Exchange{{Method: "GET", Path: historyPath, Status: 503, Says: "another search"}})
		cancel()
		if err := <-ended; err == nil {
			t.Error("a cancelled search has a result")
		}
		release()
		nodetest.Talk(t, n, []nodetest.Exchange{{Method: "GET", Path: historyPath, Status: 200, Says: `"complete":true`}})
	})
}

func TestTheHistoryHidesReportsExclusiveQueuesAndFormerVhosts(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		nodetest.Call(t, n, "PUT", "/api/users/tenant", `{"password":"secret","tags":"management"}`, 201)
		nodetest.Permit(t, n, "tenant", ".*", ".*", ".*", 201)
		find := func(who, query string) []api.FoundMessage {
			var h api.MessageHistory
			_, body := request(t, n, who, "GET", historyPath+query, "")
			succeed(t, json.Unmarshal([]byte(body), &h))
			if !h.Complete {
				t.Fatal(body)
			}
			return h.Messages
		}
		ch := channelOf(t, dial(t, n))
		queues := []string{"events", "exclusive"}
		for _, name := range queues {
			_, err := ch.QueueDeclare(name, true, false, name == "exclusive", false, nil)
			succeed(t, err)
		}
		succeed(t, ch.QueueBind("events", "queue.created", core.ExchangeEvent, false, nil))
		succeed(t, ch.Publish("", "exclusive", false, false, amqp.Publishing{}))
		time.Sleep(2 * time.Second)
		nodetest.Send(t, dial(t, n), "open", "public")
		time.Sleep(2 * time.Second)
		republish := func(status int, refs ...string) {
			t.Helper()
			body := `{"to_queue":"open","refs":["` + strings.Join(refs, `","`) + `"]}`
			nodetest.TalkAs(t, n, "tenant:secret", []nodetest.Exchange{
				{Method: "POST", Path: historyPath + "/republish", Body: body, Status: status},
			})
		}
		for _, name := range queues { // an ordinary queue takes over the name
			_, err := ch.QueueDelete(name, false, false, false)
			succeed(t, err)
			nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+name, "{}", 201)
			republish(404, find("guest:guest", "?queue="+name)[0].Ref)
		}
		visible := append(find("tenant:secret", ""), find("tenant:secret", "?outcome=deleted")...)
		if len(visible) != 1 {
			t.Fatalf("the tenant finds %+v", visible)
		}
		republish(400, visible[0].Ref, visible[0].Ref)
		republish(200, visible[0].Ref)

		nodetest.Call(t, n, "DELETE", "/api/vhosts/%2F", "", 204)
		nodetest.Call(t, n, "PUT", "/api/vhosts/%2F", "", 201)
		nodetest.Permit(t, n, "tenant", ".*", ".*", ".*", 201)
		republish(404, visible[0].Ref)
		if former := find("tenant:secret", ""); len(former) > 0 {
			t.Errorf("a new vhost has the messages %+v", former)
		}
	})
}
