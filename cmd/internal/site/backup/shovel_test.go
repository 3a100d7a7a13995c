package backup

import (
	"fmt"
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
