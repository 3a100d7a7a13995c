package amqp_test

import (
	"net"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

const releaseAction = "x-consumer-timeout-action:release"

// withTimeouts runs a test with a timeout of five seconds, and the quorum queue q with the messages a and b.
func withTimeouts(t *testing.T, rules entry.QuorumRules, test func(*stompRig)) {
	withSTOMP(t, func(r *stompRig) {
		r.control(r, &entry.ConsumerTimeout{Millis: 5000})
		r.control(r, &rules)
		r.opts.Look = r.look()
		r.connect().do(stompSend("q", "a", "x-queue-type:quorum"), stompSend("q", "b", "x-queue-type:quorum"))
		test(r)
	})
}

func (r *stompRig) passTimeout() {
	time.Sleep(6 * time.Second)
	r.tick()
}

// speak connects a client of another protocol, and takes its protocol header.
func (r *stompRig) speak(protocol func(*endpoint.Conn, *endpoint.Options) endpoint.Protocol) net.Conn {
	near, far := net.Pipe()
	go func() {
		_, _ = far.Read(make([]byte, len(v091.Header)))
		endpoint.NewConn(far, time.Now(), &r.opts, protocol).Serve(func() {})
	}()
	return near
}

func TestATimeoutCancelsAConsumerOfAMQP091AndKeepsItsChannel(t *testing.T) {
	withTimeouts(t, entry.QuorumRules{TimeoutReleases: true}, func(r *stompRig) {
		c, err := amqp091.Open(r.speak(v091.New), amqp091.Config{
			SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: "guest", Password: "guest"}}, Vhost: "/",
		})
		if err != nil {
			r.Fatal(err)
		}
		defer c.Close()
		ch := channel(r, c)
		cancels := ch.NotifyCancel(make(chan string, 1))
		consume := func() amqp091.Delivery {
			deliveries, err := ch.Consume("q", "c", false, false, false, false, nil)
			if err != nil {
				r.Fatal(err)
			}
			<-deliveries
			return <-deliveries
		}
		late := consume()
		r.passTimeout()
		if tag := <-cancels; tag != "c" {
			r.Errorf("the cancelled consumer is %q", tag)
		}
		r.holds("q 2 0")
		again := consume()
		if err := late.Ack(true); err != nil || !again.Redelivered {
			r.Errorf("the late acknowledgement fails with %v, and the redelivery is %+v", err, again)
		}
		r.holds("q 0 2")
		_ = again.Ack(true)
		r.holds("q 0 0")
	})
}

func TestATimeoutReleasesTheDeliveriesOfALinkAfterTheirTransfers(t *testing.T) {
	withTimeouts(t, entry.QuorumRules{}, func(r *stompRig) {
		nc := r.speak(v10.New)
		defer nc.Close()
		c := speakRaw10(r.T, nc, opened()).begin()
		_ = nc.SetDeadline(time.Time{})
		c.send(0, &wire.Attach{
			Name: "l", Receiver: true, Source: terminus(&wire.Source{Address: address10("q")}), Target: terminus(&wire.Target{}),
			Properties: amqp10.Map{{Key: amqp10.Symbol("x-consumer-timeout-action"), Value: "release"}},
		})
		expect[wire.Attach](c)
		c.credit(0, 0, 10, func(f *wire.Flow) { f.NextIncomingID, f.IncomingWindow = wire.Some(0), 1 })
		c.delivery()
		r.passTimeout()
		r.holds("q 2 0")
		c.send(0, &wire.Flow{NextIncomingID: wire.Some(1), IncomingWindow: 100})
		c.delivery()
		d := expect[wire.Disposition](c)
		if d.Receiver || d.Settled || d.First != 0 || d.Last != wire.Some(1) || !wire.Is(d.State, wire.CodeReleased) {
			r.Errorf("the disposition is %+v", d)
		}
		accept := func(id uint32) {
			c.send(0, &wire.Disposition{Receiver: true, First: id, Settled: true, State: terminus(&wire.Accepted{})})
		}
		accept(0)
		r.holds("q 2 0")
		accept(1)
		for _, want := range []string{"a", "b"} {
			if _, body := c.delivery(); body != want {
				r.Errorf("%q came, want %q", body, want)
			}
		}
		r.holds("q 0 2")
	})
}

func TestATimeoutSuspendsASubscriptionOfSTOMP(t *testing.T) {
	withTimeouts(t, entry.QuorumRules{}, func(r *stompRig) {
		c := r.connect()
		c.do(stompSubscribe("1", "/amq/queue/q", "ack:client", releaseAction))
		c.gets("a")
		late := c.gets("b")["ack"]
		r.passTimeout()
		r.holds("q 2 0")
		c.do(stompFrame("ACK", "id:"+late))
		c.gets("a")
		late = c.gets("b")["ack"]
		r.holds("q 0 2")

		// A commit must not publish without its acknowledgement.
		c.do(stompFrame("BEGIN", "transaction:t"), stompFrame("ACK", "id:"+late, "transaction:t"))
		r.passTimeout()
		c.post(stompSend("/amq/queue/q", "c", "transaction:t"), stompFrame("COMMIT", "transaction:t"))
		c.replies("was already settled or requeued")
		r.holds("q 2 0")
	})
}
