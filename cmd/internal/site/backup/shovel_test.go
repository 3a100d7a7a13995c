package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// Two clusters that are restored from one backup give the same sequence numbers to new messages
// with the same bodies. The shovels' destination must not drop them as duplicates.
func TestShovelsOfTwoRestoresOfOneBackupLoseNothing(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n, there := start(t, c), start(t, nodetest.Settings(t, 1))
		shovels := map[string]string{
			"classic": `"src-queue":"classic","dest-queue":"classic"`,
			"stream":  `"src-queue":"stream","src-consumer-args":{"x-stream-offset":"first"},"dest-queue":"stream"`,
			"quorum":  `"src-protocol":"amqp10","src-address":"/queues/quorum","dest-protocol":"amqp10","dest-address":"/queues/quorum"`,
		}
		for kind, ends := range shovels {
			nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+kind, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`, 201)
			nodetest.Call(t, there, "PUT", "/api/queues/%2F/"+kind, `{"durable":true}`, 201)
			nodetest.Call(t, n, "PUT", "/api/parameters/shovel/%2F/"+kind,
				fmt.Sprintf(`{"value":{"src-uri":"amqp://","dest-uri":"amqp://guest:guest@%s","reconnect-delay":1,%s}}`,
					nodetest.Address(there, "amqp"), ends), 201)
		}
		take(t, o)
		arrived, err := nodetest.Dial(t, there).Channel()
		if err != nil {
			t.Fatal(err)
		}
		for life := 1; life <= 2; life++ {
			nodetest.Stop(t, n)
			c, _ := restoreTo(t, o.To, time.Time{})
			n = start(t, c)
			nodetest.Call(t, n, "POST", "/api/go-live", "", 204)
			for _, kind := range []string{"classic", "stream", "quorum"} {
				nodetest.Call(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
					`{"routing_key":"`+kind+`","payload":"same","payload_encoding":"string","properties":{}}`, 200)
				nodetest.Eventually(t, fmt.Sprintf("the message of restore %d has come from %s", life, kind), func() bool {
					q, err := arrived.QueueDeclarePassive(kind, true, false, false, false, nil)
					return err == nil && q.Messages == life
				})
			}
		}
	})
}

func TestARestoredCopyHoldsItsBridgesToOtherBrokersUntilItGoesLive(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		original, partner := start(t, c), start(t, nodetest.Settings(t, 1))
		there := "amqp://guest:guest@" + nodetest.Address(partner, "amqp")
		for name, ends := range map[string][2]string{"in": {there, "amqp://"}, "out": {"amqp://", there}, "local": {"amqp://", "amqp://"}} {
			const shovel = `{"value":{"src-uri":%q,"src-queue":"%s-from","dest-uri":%q,"dest-queue":"%[2]s-to"}}`
			nodetest.Call(t, original, "PUT", "/api/parameters/shovel/%2F/"+name, fmt.Sprintf(shovel, ends[0], name, ends[1]), 201)
		}
		nodetest.Call(t, original, "PUT", "/api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"`+there+`"}}`, 201)
		nodetest.Call(t, original, "PUT", "/api/policies/%2F/up",
			`{"pattern":"^amq.fanout$","apply-to":"exchanges","definition":{"federation-upstream":"up"}}`, 201)
		take(t, o)
		nodetest.Stop(t, original)
		count := func(n *TestingNode, path, text string) int {
			_, body := nodetest.Ask(t, n, path)
			return strings.Count(body, text)
		}

		into, _ := restoreTo(t, o.To, time.Time{})
		copied := start(t, into)
		nodetest.Eventually(t, "three bridges are held", func() bool { return count(copied, "/api/problems", "' is held") == 3 })
		nodetest.Eventually(t, "the local shovel runs", func() bool { return count(copied, "/api/shovels", `"running"`) == 1 })
		if n := count(partner, "/api/connections", `"peer_port"`); n > 0 {
			t.Errorf("the partner has %d connections", n)
		}

		nodetest.Call(t, copied, "POST", "/api/go-live", "", 204)
		nodetest.Eventually(t, "all bridges run", func() bool {
			return count(copied, "/api/shovels", `"running"`) == 3 && count(copied, "/api/federation-links", `"status":"running"`) == 1
		})
	})
}
