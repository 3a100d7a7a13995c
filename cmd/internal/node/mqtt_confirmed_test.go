package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestOnlyThePeriodicSyncFollowsQoS0InTheConfirmedClass(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		nodetest.Call(t, n, "PUT", "/api/global-parameters/placement", `{"value":{"default":{"sync":"confirmed"}}}`, 201)
		var subscribers []*mqtttest.Client
		for qos := range byte(3) {
			c := openMQTT(t, n, mqtttest.Options{ID: fmt.Sprint("at ", qos), Persistent: true})
			subscribers = append(subscribers, c.Subscribe("t/#", qos).Want(fmt.Sprintf("SUBACK %02d", qos)))
		}
		publisher := openMQTT(t, n, mqtttest.Options{ID: "publisher", Persistent: true})
		time.Sleep(3 * time.Second)
		syncs := func() float64 { return metricSum(t, "/metrics", "understudy_log_syncs_total", n) }
		before, began := syncs(), time.Now()
		for i := range 300 {
			m := mqtttest.Message{Topic: []string{"t/a", "t/1.0"}[i%2], Retain: i%3 == 0}
			publisher.Publish(m)
			for _, c := range subscribers {
				c.Want(m.Topic + " q0")
			}
			time.Sleep(10 * time.Millisecond)
		}
		if rate := (syncs() - before) / time.Since(began).Seconds(); rate > 11 {
			t.Errorf("100 messages a second cause %.0f syncs a second", rate)
		}
		before = syncs()
		for i := 1; i <= 10; i++ {
			publisher.Publish(mqtttest.Message{Topic: "other", QoS: 1, ID: i}).Want(fmt.Sprint("PUBACK #", i))
		}
		if got := syncs() - before; got < 10 {
			t.Errorf("10 publishes at QoS 1 cause only %.0f syncs", got)
		}
	})
}
