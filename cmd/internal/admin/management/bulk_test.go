package management_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func publishSome(t *testing.T, n *node.Node, queue string, count int) {
	t.Helper()
	for range count {
		body := fmt.Sprintf(`{"routing_key":%q,"payload":"x","payload_encoding":"string","properties":{"message_id":"x"}}`, queue)
		adminCall(t, n, "POST", publishTo, body, 200)
	}
}

func wantMessages(t *testing.T, n *node.Node, queue string, want uint64) {
	t.Helper()
	if q := getAs[api.Queue](t, n, "guest:guest", "/api/queues/%2F/"+queue); q.Messages != want {
		t.Errorf("%s has %d messages, want %d", queue, q.Messages, want)
	}
}

func TestAnActionKeepsToItsPreviewAndRemembersItsTotalThroughARestart(t *testing.T) {
	for _, x := range []api.Move{{To: "other"}, {Purge: true}} {
		nodetest.Simulate(t, func(t *testing.T) {
			const path = "/api/queues/%2F/q/move"
			c := settings(t, 1)
			n := start(t, c)
			ready(t, n)
			talk(t, n, []exchange{{"PUT", "/api/queues/%2F/q", `{}`, 201, ""}, {"PUT", "/api/queues/%2F/other", `{}`, 201, ""}})
			publishSome(t, n, "q", 4)
			ch, _ := dial(t, n).Channel()
			if _, ok, err := ch.Get("q", false); !ok {
				t.Fatal(err)
			}
			x.Preview = moveAt(t, n, path+"?dry-run=true", x).Preview
			_ = ch.Close() // returns the message that the preview has not counted
			publishSome(t, n, "q", 2)
			if got := moveAt(t, n, path, x); got.Messages != 3 || got.Total != 3 {
				t.Errorf("the first request: %+v", got)
			}
			stop(t, n)
			n = start(t, c)
			ready(t, n)
			if got := moveAt(t, n, path, x); got.Messages != 0 || got.Total != 3 {
				t.Errorf("the repeated request: %+v", got)
			}
			wantMessages(t, n, "q", 3)
			if x.Purge {
				talk(t, n, []exchange{{"GET", "/api/message-history/%2F?outcome=purged&queue=q", "", 200, `"purged"`}})
			}
			stale := fmt.Sprintf(`{"purge":true,"preview":%q}`, x.Preview)
			talk(t, n, []exchange{
				{"POST", path, `{"purge":true,"preview":"nonsense"}`, 400, "preview must be"},
				{"POST", path + "?dry-run=1", `{"purge":true}`, 400, "dry-run must be true or false"},
				{"PUT", "/api/vhosts/v", "", 201, ""},
				{"PUT", "/api/queues/v/q", `{}`, 201, ""},
				{"POST", "/api/queues/v/q/move", stale, 409, "begin again"},
			})
		})
	}
}

func TestADeadLetterWithoutARouteIsMovedOrRemovedAndARepetitionSaysSo(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		talk(t, n, []exchange{{"PUT", "/api/queues/%2F/other", `{}`, 201, ""}, {"PUT", "/api/queues/%2F/q", `{"arguments":{
			"x-queue-type":"quorum","x-overflow":"reject-publish",
			"x-dead-letter-exchange":"none","x-dead-letter-strategy":"at-least-once"}}`, 201, ""}})
		for range 4 {
			const expiring = `{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{"expiration":"1"}}`
			adminCall(t, n, "POST", publishTo, expiring, 200)
		}
		time.Sleep(5 * time.Second)
		_, text := request(t, n, "guest:guest", "POST", "/api/queued-messages/%2F/remove?dry-run=true", `{"queue":"q","routing_key":"q"}`)
		var plan api.Repaired
		if err := json.Unmarshal([]byte(text), &plan); err != nil || plan.Done != 4 {
			t.Fatal(text)
		}
		remove := fmt.Sprintf(`{"queue":"q","handles":[%q]}`, plan.Messages[0].Handle)
		move := fmt.Sprintf(`{"queue":"q","to":"other","handles":[%q]}`, plan.Messages[1].Handle)
		removeMoved := fmt.Sprintf(`{"queue":"q","handles":[%q]}`, plan.Messages[1].Handle)
		for range 2 {
			talk(t, n, []exchange{
				{"POST", "/api/queued-messages/%2F/remove", remove, 200, `"done":1`},
				{"POST", "/api/queued-messages/%2F/move", move, 200, `"done":1`},
			})
		}
		talk(t, n, []exchange{
			{"POST", "/api/queued-messages/%2F/remove", removeMoved, 207, `"done":0`},
			{"POST", "/api/queues/%2F/q/move", `{"to":"other","numbers":[3]}`, 200, `{"messages":1,`},
			{"POST", "/api/queues/%2F/q/move", `{"purge":true}`, 200, `{"messages":1,`},
		})
		time.Sleep(5 * time.Second) // the moved messages must not expire again
		wantMessages(t, n, "q", 0)
		wantMessages(t, n, "other", 2)
	})
}
