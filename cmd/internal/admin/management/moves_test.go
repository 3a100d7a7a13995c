package management_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestDeadLettersAreCountedAndSentBackWhereTheyDied(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const move, dlx = "/api/queues/%2F/dead/move", `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"}}`
	calls := []exchange{{"PUT", "/api/queues/%2F/dead", `{}`, 201, ""}, {"PUT", "/api/queues/%2F/other", `{}`, 201, ""}}
	for _, q := range []string{"a", "b", "gone"} {
		calls = append(calls, exchange{"PUT", "/api/queues/%2F/" + q, dlx, 201, ""})
		for i := range 3 {
			calls = append(calls,
				exchange{
					"POST", publishTo, fmt.Sprintf(`{"routing_key":"%s","payload":"%s%d","payload_encoding":"string","properties":{}}`,
						q, q, i), 200, `{"routed":true}`,
				})
		}
		calls = append(calls,
			exchange{
				"POST", "/api/queues/%2F/" + q + "/get", `{"count":3,"ackmode":"reject_requeue_false","encoding":"auto"}`,
				200, `"payload":"` + q + `2"`,
			})
	}
	talk(t, n, append(calls, []exchange{
		{"POST", publishTo, `{"routing_key":"dead","payload":"alive","payload_encoding":"string","properties":{}}`, 200, ""},
		{"DELETE", "/api/queues/%2F/gone", "", 204, ""},
		{"POST", move + "?dry-run=true", `{"back":true}`, 200,
			`{"messages":6,"queues":[{"name":"","reason":"","messages":0,"left":1,"why":"they are not dead letters"},` +
				`{"name":"a","reason":"rejected","messages":3,"left":0},{"name":"b","reason":"rejected","messages":3,"left":0},` +
				`{"name":"gone","reason":"rejected","messages":0,"left":3,"why":"the queue no longer exists"}],"more":false,"until":`},
		{"GET", "/api/queues/%2F/dead", "", 200, `"messages":10,"messages_ready":`},
		{"POST", move, `{"back":true,"from":"a","reason":"expired"}`, 200, `{"messages":0,"queues":[]`},
		{"POST", move, `{"back":true,"from":"a"}`, 200, `{"messages":3,`},
		{"POST", move, `{"back":true}`, 200, `{"messages":3,`},
		{"POST", move, `{"back":true}`, 200, `{"messages":0,`},
		{"GET", "/api/queues/%2F/a", "", 200, `"messages":3,"messages_ready":`},
		{"POST", "/api/queues/%2F/a/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, 200, `"payload":"a0"`},
		{"POST", move, `{"to":"other"}`, 200, `{"messages":4,`},
		{"GET", "/api/queues/%2F/dead", "", 200, `"messages":0,"messages_ready":`},
		// Invalid requests.
		{"POST", move, `{}`, 400, "give exactly one of back=true, to=QUEUE and purge=true"},
		{"POST", move, `{"to":"none"}`, 404, "no queue 'none'"},
		{"POST", move, `{"to":"dead"}`, 400, "they are already in that queue"},
		{"POST", move, `{"two":"dead"}`, 400, "two"},
		{"POST", "/api/queues/%2F/none/move", `{"back":true}`, 404, "no queue 'none'"},
	}...))
}

func TestMovingMessagesNeedsPermissionsForBothQueues(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	nodetest.NewUser(t, n, "reader", "^$", "^to$", "^from$")
	talk(t, n, []exchange{
		{"PUT", "/api/users/reader", `{"password":"secret","tags":"management"}`, 204, ""},
		{"PUT", "/api/queues/%2F/from", `{}`, 201, ""},
		{"PUT", "/api/queues/%2F/to", `{}`, 201, ""},
		{"PUT", "/api/queues/%2F/else", `{}`, 201, ""},
	})
	talkAs(t, n, "reader:secret", []exchange{
		{"POST", "/api/queues/%2F/from/move", `{"to":"to"}`, 200, ""},
		{"POST", "/api/queues/%2F/from/move", `{"to":"else"}`, 403, "write access to queue 'else'"},
		{"POST", "/api/queues/%2F/to/move?dry-run=true", `{"to":"from"}`, 403, "read access to queue 'to'"},
		{"PUT", "/api/queues/%2F/from/pause", "", 403, "configure access to queue 'from'"},
		{"PUT", "/api/queues/%2F/to/positions/p", `{"offset":0}`, 403, "read access to queue 'to'"},
		{"POST", "/api/queues/%2F/from/truncate", `{"before_offset":0}`, 403, "configure access to queue 'from'"},
	})
}

func TestAPausedQueueSaysSoAndHandsOutNothing(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	talk(t, n, []exchange{
		{"PUT", "/api/queues/%2F/q", `{}`, 201, ""},
		{"POST", "/api/queues/%2F/none/truncate", `{"before_offset":0}`, 404, "no queue 'none'"},
		{"PUT", "/api/queues/%2F/q/pause", "", 204, ""},
		{"POST", publishTo, `{"routing_key":"q","payload":"1","payload_encoding":"string","properties":{}}`, 200, ""},
		{"POST", getFrom, `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, 200, `[]`},
		{"GET", "/api/queues/%2F/q", "", 200, `"paused":true`},
		{"PUT", "/api/queues/%2F/q/resume", "", 204, ""},
		{"POST", getFrom, `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, 200, `"payload":"1"`},
		{"PUT", "/api/queues/%2F/none/pause", "", 404, "no queue 'none'"},
	})
}

func TestARouteIsExplainedAndNothingPublished(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const route, none = "/api/exchanges/%2F/in/route", `{"queues":[],"exchanges":["in"],"bindings":[],`
	talk(t, n, []exchange{
		{"PUT", "/api/queues/%2F/q", `{}`, 201, ""},
		{"PUT", "/api/exchanges/%2F/in", `{"type":"headers"}`, 201, ""},
		{"POST", "/api/bindings/%2F/e/in/q/q", `{"routing_key":"k","arguments":{"region":"eu"}}`, 201, ""},
		{"POST", route, `{"routing_key":"a","properties":{"headers":{"region":"eu"}}}`, 200,
			`{"queues":["q"],"exchanges":["in"],"bindings":[{"source":"in","vhost":"/","destination":"q","destination_type":"queue","routing_key":"k","arguments":{"region":"eu"}`},
		{"POST", route, `{"routing_key":"a"}`, 200, none},
		{"POST", "/api/exchanges/%2F/amq.default/route", `{"routing_key":"q"}`, 200,
			`{"queues":["q"],"exchanges":[],"bindings":[{"source":"",`},
		{"POST", "/api/exchanges/%2F/none/route", `{"routing_key":"q"}`, 404, "no exchange 'none'"},
		{"GET", "/api/queues/%2F/q", "", 200, `"messages":0,"messages_ready":`},
		{"GET", "/api/audit?changes=true", "", 200, `[`},
		{"POST", "/api/definitions?dry-run=true", `{"queues":[{"name":"q","vhost":"/","durable":true,"auto_delete":false,"arguments":{}},{"name":"new","vhost":"/","durable":true,"auto_delete":false,"arguments":{}}]}`, 200,
			`{"made":[{"kind":"queue","vhost":"/","name":"new"}],"changed":[],"left":1,"left_out":[]}`},
		{"GET", "/api/queues/%2F/new", "", 404, ""},
		{"GET", "/api/link/plan", "", 200, `"role":"primary","source":"","planned":false,"missing":["This cluster is not a standby."]`},
		{"POST", "/api/link/switchover?wait=false", "", 409, "not a standby"},
		{"DELETE", "/api/link/switchover", "", 409, "not a standby"},
	})
}
