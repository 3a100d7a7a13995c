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
	"github.com/understudy-mq/understudy/replication"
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
			nodetest.Call(t, n, "POST", historyPath+"/republish", body, status)
		}
		for _, name := range queues { // an ordinary queue takes over the name
			_, err := ch.QueueDelete(name, false, false, false)
			succeed(t, err)
			nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+name, "{}", 201)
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

func TestOnlyAnAdministratorReadsAMessageThatHasLeftItsQueue(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		a := newArchivist(t, replication.HistorySpareDisk, "consumed", "purged", "waits", "closed")
		send := func(exchange, key string) {
			m := amqp.Publishing{Headers: amqp.Table{"h": "of " + key}, Body: []byte("of " + key)}
			succeed(t, a.ch.Publish(exchange, key, false, false, m))
		}
		for _, queue := range []string{"consumed", "closed"} {
			succeed(t, a.ch.QueueBind(queue, "", "amq.fanout", false, nil))
		}
		send("amq.fanout", "consumed") // it still waits in a queue that the user may not read
		send("", "purged")
		send("", "waits")
		succeed(t, a.get("consumed").Ack(false))
		a.purge("purged")
		nodetest.Call(t, a.n, "PUT", "/api/users/newcomer", `{"password":"secret","tags":"monitoring,policymaker,impersonator"}`, 201)
		nodetest.Permit(t, a.n, "newcomer", "^[^c]|^consumed", "^[^c]|^consumed", "^[^c]|^consumed", 201)

		_, own := request(t, a.n, "newcomer:secret", "GET", historyPath+"?bodies=true", "")
		_, all := request(t, a.n, "guest:guest", "GET", historyPath+"?bodies=true", "")
		for key, readable := range map[string]bool{"consumed": false, "purged": false, "waits": true} {
			hasTimeline := strings.Contains(own, `"queue":"`+key)
			if !hasTimeline || strings.Contains(own, "of "+key) != readable || !strings.Contains(all, "of "+key) {
				t.Errorf("%s: the user finds %s, and the administrator %s", key, own, all)
			}
		}
		found, _ := a.find("queue=purged")
		nodetest.TalkAs(t, a.n, "newcomer:secret", []nodetest.Exchange{
			{Method: "POST", Path: historyPath + "/republish", Body: `{"refs":["` + found.Messages[0].Ref + `"]}`, Status: 403},
			{Method: "GET", Path: historyPath + "?header=h%3Dof+purged", Status: 403},
			{Method: "GET", Path: historyPath + "?destinations=true", Status: 403},
		})
	})
}

func TestASearchWithoutAResultNamesWhatItHasLookedFor(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		a := newArchivist(t, replication.HistorySpareDisk, "q")
		a.publish("q", "m", 1)
		if h, _ := a.find("id=m+&queue=q"); h.Conditions != `id "m ", queue "q"` || !strings.Contains(h.Hint, "white space") {
			t.Errorf("the result is %+v", h)
		}
	})
}

func TestATimelineNamesAClientThatHasGone(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		a := newArchivist(t, replication.HistorySpareDisk, "q")
		named := amqp.Config{Properties: amqp.Table{"connection_name": "billing-3"}}
		conn, err := nodetest.DialConfig("amqp://guest:guest@"+address(a.n, protocolAMQP), named)
		succeed(t, err)
		a.pass(3)
		since := time.Now().UTC().Format(time.RFC3339) // the search begins at a state that was saved after the client had connected
		nodetest.Send(t, conn, "q", "late")
		succeed(t, conn.Close())
		stop(t, a.n)
		a.start()
		if found, _ := a.find("queue=q&since=" + since); len(found.Messages) != 1 || found.Messages[0].Events[0].Client != "billing-3" {
			t.Errorf("the search finds %+v", found.Messages)
		}
	})
}
