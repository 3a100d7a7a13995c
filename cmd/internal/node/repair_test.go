package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// stockRepairs declares the queue q with delayed retries, the queue small with room for one message, and
// the delayed exchange later, which routes to q. Each id is published to q, and with the prefix "d" to
// later. A message's body is its id.
func stockRepairs(t *testing.T, h *amqp.Channel, ids ...string) *amqp.Channel {
	t.Helper()
	for name, arguments := range map[string]amqp.Table{
		"q":     {"x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000},
		"small": {"x-max-length": 1},
	} {
		_, err := h.QueueDeclare(name, true, false, false, false, arguments)
		succeed(t, err)
	}
	succeeds(t, h.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "topic"}),
		h.QueueBind("q", "#", "later", false, nil), h.Confirm(false))
	for _, id := range ids {
		for _, to := range [][3]string{{"", "q", id}, {"later", id, "d" + id}} {
			m := amqp.Publishing{MessageId: to[2], Body: []byte(to[2]), Headers: amqp.Table{"x-delay": 3_600_000, "kind": "test"}}
			confirm, err := h.PublishWithDeferredConfirm(to[0], to[1], false, false, m)
			succeed(t, err)
			confirm.Wait()
		}
	}
	return h
}

func repairChannel(t *testing.T, n *Node, vhost string) *amqp.Channel {
	t.Helper()
	h, err := inVhost(t, n, vhost).Channel()
	succeed(t, err)
	return h
}

// repairStep is a request for an action, such as "remove" or "cancel?dry-run=true", in the vhost "/".
func repairStep(action, body string, status int, says string) exchange {
	return repairStepIn("%2F", action, body, status, says)
}

func repairStepIn(vhost, action, body string, status int, says string) exchange {
	kind := "delayed"
	if strings.Contains(action, "move") {
		kind = "queued"
	}
	return exchange{Method: "POST", Path: "/api/" + kind + "-messages/" + vhost + "/" + action, Body: body, Status: status, Says: says}
}

// handlesAt returns the bodies of the ready messages of q and then of the delayed ones, and their handles.
func handlesAt(t *testing.T, n *Node, vhost string) (bodies string, handles map[string]string) {
	t.Helper()
	var ready api.Peeked
	_, text := ask(t, n, "/api/queues/"+vhost+"/q/messages?count=100")
	succeed(t, json.Unmarshal([]byte(text), &ready))
	handles = map[string]string{}
	for _, m := range ready.Messages {
		bodies += m.Payload + " "
		handles[m.Payload] = m.Handle
	}
	for page, more := (api.DelayedPage{}), true; more; more = page.Next != "" {
		status, text := ask(t, n, "/api/delayed-messages/"+vhost+"?count=2&after="+page.Next)
		page = api.DelayedPage{}
		if json.Unmarshal([]byte(text), &page) != nil || status != 200 || len(page.Messages) > 2 {
			t.Fatalf("the listing is %d %s", status, text)
		}
		for _, m := range page.Messages {
			bodies += m.Message.Payload + " "
			handles[m.Message.Payload] = m.Handle
		}
	}
	return strings.TrimSpace(bodies), handles
}

func wantHeld(t *testing.T, n *Node, vhost, want string) map[string]string {
	t.Helper()
	got, handles := handlesAt(t, n, vhost)
	if got != want {
		t.Fatalf("%s holds %q, want %q", n.Name(), got, want)
	}
	return handles
}

func byHandle(queue string, handles ...string) string {
	text, _ := json.Marshal(api.MessageSelection{Queue: queue, Handles: handles})
	return string(text)
}

func TestSingleMessagesAreRepairedAtANodeWithoutAReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := serving(t, settings(t, 1))
		h := stockRepairs(t, repairChannel(t, first, "/"), "held", "retry", "a", "b", "c", "e", "f")
		n := joinWithoutReplicas(t, first, 2)
		for _, id := range []string{"held", "retry"} {
			d, _, err := h.Get("q", false)
			succeed(t, err)
			if id == "retry" {
				succeed(t, d.Nack(false, true))
			}
		}
		time.Sleep(time.Second)
		handles := wantHeld(t, n, "%2F", "a b c e f dheld dretry da db dc de df retry")
		talk(t, n, []exchange{
			repairStep("remove?dry-run=true", `{"queue":"q","header":"kind=test"}`, 207, `"done":6`),
			repairStep("remove", `{"queue":"q","id":"held"}`, 207, "a consumer holds it"),
			repairStep("remove", `{"queue":"q","id":"b"}`, 200, `"complete":true,"dry_run":false,"done":1`),
			repairStep("remove", `{"queue":"q","id":"b"}`, 404, "no message matches"),
			repairStep("remove", byHandle("q", handles["b"], handles["da"]), 207, `"done":0`),
			repairStep("remove", byHandle("small", handles["a"]), 207, `"state":"missing"`),
			repairStep("remove", byHandle("q", "7"), 400, "is not the handle"),
			repairStep("remove", `{"queue":"none","id":"a"}`, 404, "no queue 'none'"),
			repairStep("move", `{"queue":"q","id":"retry","to":"small"}`, 207, "waits for a delayed retry"),
			repairStep("move", `{"queue":"q","id":"c","to":"small"}`, 200, `"done":1`),
			repairStep("move", `{"queue":"q","id":"e","to":"small"}`, 207, "queue is full"),
			repairStep("move", `{"queue":"q","id":"e","to":"q"}`, 400, "already in that queue"),
			repairStep("cancel", byHandle("", handles["db"]), 200, `"done":1`),
			repairStep("cancel", byHandle("", handles["a"]), 207, `"state":"missing"`),
			repairStep("cancel", `{"exchange":"none","all":true}`, 404, "no exchange 'none'"),
			repairStep("cancel?dry-run=true", `{"exchange":"later","all":true}`, 200, `"done":6`),
			repairStep("release", `{"routing_key":"c"}`, 200, `"id":"dc"`),
			repairStep("release", `{"queue":"q","all":true}`, 200, `"state":"retry"`),
			{Method: "GET", Path: "/api/queues/%2F/small/messages", Status: 200, Says: `"payload":"c"`},
			{Method: "GET", Path: "/api/audit", Status: 200, Says: handles["b"] + ` (id \"b\") of queue \"q\"`},
			{Method: "GET", Path: "/api/audit", Status: 200, Says: "messages_released"},
		})
		time.Sleep(time.Second)
		wantHeld(t, n, "%2F", "retry a e f dc dheld dretry da de df")
		for _, id := range []string{"a", "da"} {
			talk(t, n, []exchange{{Method: "GET", Path: "/api/message-history/%2F?id=" + id, Status: 200, Says: handles[id]}})
		}
		for id, event := range map[string]string{
			"b": "removed from its queue", "c": "moved to another queue", "dc": "released from its delay",
			"db": "cancelled while it was delayed at exchange 'later'",
		} {
			says := event + `","user":"guest"`
			talk(t, n, []exchange{{Method: "GET", Path: "/api/message-history/%2F?id=" + id, Status: 200, Says: says}})
		}
	})
}

func TestDelayedMessagesNeedThePermissionsOfTheirExchangeAndKey(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		stockRepairs(t, repairChannel(t, n, "/"), "a", "b")
		adminCall(t, n, "PUT", "/api/users/u", `{"password":"secret","tags":"management"}`, 201)
		try := func(configure, write, read string, status int, steps ...exchange) {
			t.Helper()
			permit(t, n, "u", configure, write, read, status)
			talkAs(t, n, "u:secret", steps)
		}
		try(".*", ".*", "^q$", 201,
			exchange{Method: "GET", Path: "/api/delayed-messages/%2F", Status: 200, Says: `{"messages":[]}`},
			repairStep("cancel", `{"id":"da"}`, 404, "no message matches"),
			repairStep("cancel", `{"exchange":"later","id":"da"}`, 403, "read access"))
		try("^$", "^$", ".*", 204,
			repairStep("cancel", `{"id":"da"}`, 403, "configure access"),
			repairStep("release?dry-run=true", `{"id":"da"}`, 403, "write access"),
			repairStep("move?dry-run=true", `{"queue":"q","id":"a","to":"small"}`, 403, "write access"))
		try("^$", "^later$", "^later$", 204, repairStep("release", `{"id":"da"}`, 200, `"done":1`))
		try("^later$", "^$", "^later$", 204, repairStep("cancel", `{"id":"db"}`, 200, `"done":1`))
	})
}

func TestRepairsAndHandlesLastThroughAFailover(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, standby := followed(t, 3600)
		stockRepairs(t, repairChannel(t, source, "/"), "a", "b", "c")
		handles := wantHeld(t, source, "%2F", "a b c da db dc")
		talk(t, source, []exchange{
			repairStep("remove", `{"queue":"q","id":"b"}`, 200, `"done":1`), repairStep("cancel", `{"id":"db"}`, 200, `"done":1`),
		})
		follows(t, source, standby)
		time.Sleep(time.Second) // for the standby's node to know the vhost and its users
		talk(t, standby, []exchange{
			repairStep("cancel?dry-run=true", `{"id":"da"}`, 200, `"done":1`), repairStep("cancel", `{"id":"da"}`, 503, "standby"),
		})
		stop(t, source)
		administer(t, standby, "POST", "/api/link/promote?force=true", "")
		time.Sleep(time.Second)
		stockRepairs(t, repairChannel(t, standby, "/"), "b")
		talk(t, standby, []exchange{
			repairStep("remove", byHandle("q", handles["a"], handles["b"]), 207, `"done":1`),
			repairStep("cancel", byHandle("", handles["da"], handles["db"]), 207, `"done":1`),
		})
		time.Sleep(time.Second)
		wantHeld(t, standby, "%2F", "c b dc db")
	})
}

func TestAHandleFitsNoMessageOfAQueueOrVhostThatWasMadeAgain(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		adminCall(t, n, "PUT", "/api/vhosts/v", "", 201)
		stockRepairs(t, repairChannel(t, n, "v"), "a")
		handles := wantHeld(t, n, "v", "a da")
		adminCall(t, n, "DELETE", "/api/queues/v/q", "", 204)
		stockRepairs(t, repairChannel(t, n, "v"), "a")
		talk(t, n, []exchange{repairStepIn("v", "remove", byHandle("q", handles["a"]), 207, `"done":0`)})
		adminCall(t, n, "DELETE", "/api/vhosts/v", "", 204)
		adminCall(t, n, "PUT", "/api/vhosts/v", "", 201)
		stockRepairs(t, repairChannel(t, n, "v"), "a")
		talk(t, n, []exchange{
			repairStepIn("v", "remove", byHandle("q", handles["a"]), 207, `"done":0`),
			repairStepIn("v", "cancel", byHandle("", handles["da"]), 207, `"done":0`),
		})
		wantHeld(t, n, "v", "a da")
	})
}

// Each response during the move must be right, or ask for a retry.
func TestMessagesAreRepairedByOldHandlesWhileTheirVhostMoves(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		var ids []string
		for i := range 100 {
			ids = append(ids, fmt.Sprint(i))
		}
		stockRepairs(t, repairChannel(t, n, "/"), ids...)
		_, handles := handlesAt(t, n, "%2F")
		other := 3 - vhostOf(t, n, "/").Group
		adminCall(t, n, "POST", "/api/vhosts/%2F/move", fmt.Sprintf(`{"to_group":%d}`, other), 204)
		for after := 3; after > 0; ids = ids[1:] {
			for _, x := range []exchange{
				repairStep("remove", byHandle("q", handles[ids[0]]), 0, ""), repairStep("cancel", byHandle("", handles["d"+ids[0]]), 0, ""),
			} {
				status, body := request(t, n, "guest:guest", x.Method, x.Path, x.Body)
				for ; status == 503; status, body = request(t, n, "guest:guest", x.Method, x.Path, x.Body) {
					time.Sleep(20 * time.Millisecond)
				}
				if status != 200 {
					t.Fatalf("%s: %d %s", x.Body, status, body)
				}
			}
			if vhostOf(t, n, "/").Group == other {
				after--
			}
			time.Sleep(30 * time.Millisecond)
		}
		wantHeld(t, n, "%2F", strings.Join(ids, " ")+" d"+strings.Join(ids, " d"))
	})
}

func TestEqualMessagesOfTwoFragmentsHaveTheirOwnHandles(t *testing.T) {
	simulate(t, func(t *testing.T) {
		_, proxy, v := jobsAtAProxy(t)
		for fragment := range 2 {
			_, h := dialJobs(t, proxy, sessionIn(v, fragment, "s"))
			stockRepairs(t, h, "a", "b")
		}
		handles := wantHeld(t, proxy, "jobs", "a b a b da db da db")
		talk(t, proxy, []exchange{
			repairStepIn("jobs", "remove", byHandle("q", handles["a"]), 200, `"done":1`),
			repairStepIn("jobs", "cancel", byHandle("", handles["da"]), 200, `"done":1`),
		})
		wantHeld(t, proxy, "jobs", "a b b da db db")
		talk(t, proxy, []exchange{
			repairStepIn("jobs", "remove", `{"queue":"q","id":"b"}`, 200, `"done":2`),
			repairStepIn("jobs", "cancel", `{"id":"db"}`, 200, `"done":2`),
		})
		wantHeld(t, proxy, "jobs", "a da")
	})
}

func TestAnAlarmStopsOnlyTheMoveOfSingleMessages(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, write := reloading(t, settings(t, 1))
		ready(t, n)
		stockRepairs(t, repairChannel(t, n, "/"), "a")
		write("disk-free-min: 1000TB")
		nodetest.Call(t, n, "POST", reloadPath, "", 200)
		eventually(t, "the alarm is raised", func() bool { return n.alarms.Own() != 0 })
		time.Sleep(time.Second)
		talk(t, n, []exchange{
			repairStep("move", `{"queue":"q","id":"a","to":"small"}`, 503, "publishers are blocked"),
			repairStep("remove", `{"queue":"q","id":"a"}`, 200, `"done":1`), repairStep("cancel", `{"id":"da"}`, 200, `"done":1`),
		})
	})
}
