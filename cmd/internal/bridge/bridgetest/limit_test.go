package bridgetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// A node runs at most 1,000 bridges. These shovels first occupy all slots, and are then redefined
// so that they end.
func TestBridgesWaitWithAReasonUntilOthersHaveEnded(t *testing.T) {
	n := startNode(t)
	shows := func(path, text string, count int) {
		t.Helper()
		nodetest.Eventually(t, fmt.Sprintf("%s has %s %d times", path, text, count), func() bool {
			_, body := nodetest.Ask(t, n, path)
			return strings.Count(body, text) == count
		})
	}
	importFailing := func(delay int) {
		list := make([]string, 1000)
		for i := range list {
			list[i] = fmt.Sprintf(`{"component":"shovel","vhost":"/","name":"failing-%d","value":{"src-uri":"amqp://",`+
				`"src-queue":"missing","src-predeclared":true,"dest-uri":"amqp://","dest-queue":"out","reconnect-delay":%d}}`, i, delay)
		}
		nodetest.Call(t, n, "POST", "/api/definitions", `{"parameters":[`+strings.Join(list, ",")+`]}`, 204)
	}
	const correct = `{"value":{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out"}}`
	const reason = "a limit is reached: bridges that run on a node (1,000)"

	importFailing(3600)
	shows("/api/shovels", `"state":"retrying"`, 1000)
	nodetest.Talk(t, n, []nodetest.Exchange{
		{"PUT", "/api/parameters/shovel/%2F/correct", correct, 201, ""},
		{"PUT", "/api/queues/%2F/federated", `{"durable":true}`, 201, ""},
		{"PUT", "/api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp://","queue":"in"}}`, 201, ""},
		{"PUT", "/api/policies/%2F/p", `{"pattern":"^federated$","definition":{"federation-upstream":"up"}}`, 201, ""},
	})
	shows("/api/shovels", `"state":"waiting","reason":"`+reason, 1)
	shows("/api/federation-links", `"upstream":"up","uri":"","status":"waiting","error":"`+reason, 1)

	importFailing(0)
	shows("/api/shovels", `"state":"terminated"`, 1000)
	nodetest.Call(t, n, "PUT", "/api/parameters/shovel/%2F/later", correct, 201)
	shows("/api/shovels", `"state":"running"`, 2)
	shows("/api/federation-links", reason, 0)
}
