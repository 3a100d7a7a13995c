package node

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/spans"
)

// ways has the clients that put a message with a traceparent into a queue, or take it out.
type ways struct {
	*traced
	sidecar *sidecar.Sidecar
}

func (w ways) socket(protocol string, protected bool) net.Conn {
	dial := net.Dial
	if protected {
		dial = w.sidecar.Dial
	}
	nc, err := dial("tcp", address(w.n, protocol))
	succeeds(w.T, err)
	w.Cleanup(func() { _ = nc.Close() })
	return nc
}

func (w ways) channel(protected bool) *amqp.Channel {
	c, err := amqp.DialConfig("amqp://guest:guest@broker", amqp.Config{
		Dial: func(_, _ string) (net.Conn, error) { return w.socket("amqp", protected), nil },
	})
	succeeds(w.T, err)
	ch, err := c.Channel()
	succeeds(w.T, err)
	return ch
}

func (w ways) session(protected bool) *amqp10.Session {
	c, err := amqp10.NewConn(w.Context(), w.socket("amqp", protected),
		&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	succeeds(w.T, err)
	s, err := c.NewSession(w.Context(), nil)
	succeeds(w.T, err)
	return s
}

func (w ways) write(protocol, text string) *bufio.Reader {
	nc := w.socket(protocol, false)
	succeeds(w.T, nc.SetDeadline(time.Now().Add(timeout)))
	_, err := io.WriteString(nc, text)
	succeeds(w.T, err)
	return bufio.NewReader(nc)
}

const stompLogin = "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00"

// into returns the ways into a queue that is bound to amq.topic and to the delayed exchange late with its name.
func (w ways) into() map[string]func(queue, parent string) {
	publish := func(exchange string, protected, transacted bool) func(queue, parent string) {
		return func(queue, parent string) {
			ch := w.channel(protected)
			if transacted {
				succeeds(w.T, ch.Tx())
			}
			p := amqp.Publishing{Headers: amqp.Table{"traceparent": parent, "x-delay": int32(1)}}
			succeeds(w.T, ch.Publish(exchange, queue, false, false, p))
			if transacted {
				succeeds(w.T, ch.TxCommit())
			}
		}
	}
	send := func(protected bool) func(queue, parent string) {
		return func(queue, parent string) {
			sender, err := w.session(protected).NewSender(w.Context(), "/queues/"+queue, nil)
			succeeds(w.T, err)
			succeeds(w.T, sender.Send(w.Context(),
				&amqp10.Message{Value: 1, ApplicationProperties: map[string]any{"traceparent": parent}}, nil))
		}
	}
	return map[string]func(queue, parent string){
		"publish": publish("", false, false), "transaction": publish("", false, true),
		"delay": publish("late", false, false), "delay in a transaction": publish("late", false, true),
		"sidecar": publish("", true, false), "transaction behind a sidecar": publish("", true, true),
		"AMQP 1.0": send(false), "AMQP 1.0 behind a sidecar": send(true),
		"STOMP transaction": func(queue, parent string) {
			w.write("stomp", stompLogin+"BEGIN\ntransaction:t\n\n\x00SEND\ntransaction:t\ndestination:/amq/queue/"+queue+
				"\ntraceparent:"+parent+"\n\n\x00COMMIT\ntransaction:t\n\n\x00")
		},
		"MQTT": func(queue, parent string) {
			property := "\x26" + mqttText("traceparent") + mqttText(parent)
			w.write("mqtt", mqttPacket(0x10, mqttText("MQTT")+"\x05\xc2\x00\x00\x00"+mqttText(queue)+mqttText("guest")+mqttText("guest"))+
				mqttPacket(0x32, mqttText(queue)+"\x00\x01"+string(rune(len(property)))+property))
		},
		"HTTP": func(queue, parent string) {
			const body = `{"routing_key":%q,"properties":{"headers":{"traceparent":%q}},"payload":"","payload_encoding":"string"}`
			adminCall(w.T, w.n, "POST", "/api/exchanges/%2F/amq.topic/publish", fmt.Sprintf(body, queue, parent), 200)
		},
	}
}

// outOf returns the ways that deliver a queue's next message.
func (w ways) outOf() map[string]func(queue string) {
	consume := func(protected bool) func(string) {
		return func(queue string) {
			ch := w.channel(protected)
			succeeds(w.T, ch.Qos(1, 0, false))
			_, err := ch.Consume(queue, "", false, false, false, false, nil)
			succeeds(w.T, err)
		}
	}
	receive := func(protected bool) func(string) {
		return func(queue string) {
			_, err := w.session(protected).NewReceiver(w.Context(), "/queues/"+queue, nil)
			succeeds(w.T, err)
		}
	}
	return map[string]func(string){
		"consume": consume(false), "sidecar": consume(true), "AMQP 1.0": receive(false), "AMQP 1.0 behind a sidecar": receive(true),
		"STOMP": func(queue string) {
			answers := w.write("stomp",
				stompLogin+"SUBSCRIBE\nid:1\nack:client\nprefetch-count:1\nreceipt:r\ndestination:/amq/queue/"+queue+"\n\n\x00")
			for range 2 {
				_, err := answers.ReadString(0)
				succeeds(w.T, err)
			}
		},
	}
}

func TestATraceDoesNotDependOnAMessagesWay(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.MQTT, c.STOMP = c.AMQP, c.AMQP })
	s, err := sidecar.New(sidecar.Options{URLs: []string{address(x.n, "amqp")}, Logger: nodetest.Logger(t, "sidecar")})
	succeeds(t, err)
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	w := ways{x, s}
	succeeds(t, x.ch.ExchangeDeclare("late", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	cases := map[string]string{} // by trace
	for _, kind := range []string{"quorum", "stream"} {
		for in, put := range w.into() {
			for out, take := range w.outOf() {
				if in != "publish" && out != "consume" {
					continue
				}
				id := fmt.Sprintf("%032x", len(cases)+1)
				cases[id] = fmt.Sprintf("%s, in by %s, out by %s", kind, in, out)
				x.queue(id, amqp.Table{"x-queue-type": kind})
				for _, exchange := range []string{"amq.topic", "late"} {
					succeeds(t, x.ch.QueueBind(id, id, exchange, false, nil))
				}
				take(id)
				put(id, "00-"+id+"-"+publishersSpan+"-01")
			}
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	all, _ := x.r.Await(ctx, func(all []spans.Span) bool { return len(all) >= 2*len(cases) })
	for id, name := range cases {
		own := slices.DeleteFunc(slices.Clone(all), func(s spans.Span) bool { return s.Trace != id })
		slices.SortFunc(own, func(a, b spans.Span) int { return strings.Compare(b.Name, a.Name) })
		if len(own) != 2 || !strings.HasPrefix(own[0].Name, "publish ") || own[0].Parent != publishersSpan || own[1].Name != "deliver "+id {
			t.Errorf("%s:\n%s", name, spans.Tree(own))
		} else if parent := map[bool]string{true: publishersSpan, false: own[0].ID}[strings.HasPrefix(name,
			"stream")]; own[1].Parent != parent {
			t.Errorf("%s: the delivery's parent is %s, want %s", name, own[1].Parent, parent)
		}
	}
}
