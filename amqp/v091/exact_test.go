package v091_test

import (
	"fmt"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/internal/brokertest"
	"github.com/understudy-mq/understudy/amqp/sidecar"
)

func TestAnExactSessionContinuesAfterAnyFrame(t *testing.T) {
	brokertest.Program091(7).Interrupt(t, 3*time.Millisecond)
	brokertest.Program091(1<<20).Interrupt(t, 17*time.Millisecond)
}

func TestAPromotedStandbyRepeatsTheLostInputOnceAndWithoutReplies(t *testing.T) {
	brokertest.Run(t, sidecar.Options{}, func(r *brokertest.Rig) {
		c := brokertest.Must(r.Connect(brokertest.Local, "secret"))
		ch := brokertest.Must(c.Channel())
		for _, body := range []string{"a", "b", "c"} {
			_ = ch.Publish("", "q", false, false, client.Publishing{Body: []byte(body)}) // the gets would fail
		}
		time.Sleep(2 * time.Second)
		r.Primary.Lag(true)
		time.Sleep(2 * time.Second)
		var got string
		take := func(ch *client.Channel) client.Delivery {
			d, _, err := ch.Get("q", false)
			if err != nil {
				r.Fatal(err)
			}
			got += fmt.Sprint(string(d.Body), d.DeliveryTag, " ")
			return d
		}
		_ = take(ch).Ack(false)
		other := brokertest.Must(c.Channel())
		held := take(other)
		time.Sleep(2 * time.Second)
		r.FailOver()
		_ = held.Ack(false)
		_ = take(other).Ack(false)
		_ = c.Close()
		take(r.Channel("two"))
		if got != "a1 b1 c2 0 " {
			r.Errorf("the bodies and tags are %s", got)
		}
	})
}
