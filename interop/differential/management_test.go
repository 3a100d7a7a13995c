package differential

import (
	"fmt"
	"net/url"
	"time"

	amqp10 "github.com/Azure/go-amqp"
)

// manager is a link pair to /management.
type manager struct {
	d        *dialogue
	user     string
	requests *amqp10.Sender
	replies  *amqp10.Receiver
}

func (m *manager) attach() {
	d, paired := m.d, map[string]any{"paired": true}
	s, settled := d.session(m.user), amqp10.SenderSettleModeSettled.Ptr()
	var err error
	m.replies, err = s.NewReceiver(d.ctx, "/management", &amqp10.ReceiverOptions{
		Name:                      "pair",
		Properties:                paired,
		RequestedSenderSettleMode: settled,
		SettlementMode:            amqp10.ReceiverSettleModeFirst.Ptr(),
		Credit:                    100,
		TargetAddress:             "/management",
	})
	d.must(err)
	time.Sleep(20 * time.Millisecond) // go-amqp grants credit in the background, and RabbitMQ needs it before a request
	m.requests, err = s.NewSender(d.ctx, "/management", &amqp10.SenderOptions{
		Name:                        "pair",
		Properties:                  paired,
		SettlementMode:              settled,
		RequestedReceiverSettleMode: amqp10.ReceiverSettleModeFirst.Ptr(),
		SourceAddress:               "/management",
	})
	d.must(err)
}

// ask notes the status of a request, and the body of a successful reply.
func (m *manager) ask(method, route, path string, body any) {
	d, me := m.d, "$me"
	request := &amqp10.Message{
		Properties: &amqp10.MessageProperties{MessageID: "id", To: &path, Subject: &method, ReplyTo: &me},
		Value:      body,
	}
	if body == nil {
		request.Value = amqp10.Null{}
	}
	topic, detail := method+" "+route, fmt.Sprint(m.user, " ", path, " ", body)
	var reply *amqp10.Message
	err := m.requests.Send(d.ctx, request, nil) // returns the refusal if that arrives first
	if err == nil {
		reply, err = m.replies.Receive(d.ctx, nil)
	}
	if err != nil {
		d.note(topic, detail, verdict(err))
		m.attach()
		return
	}
	status := *reply.Properties.Subject
	d.note(topic, detail, status)
	if status[0] != '2' {
		return
	}
	if fields, ok := reply.Value.(map[string]any); ok {
		for _, key := range []string{
			"name", "vhost", "durable", "auto_delete", "exclusive", "type", "arguments", "message_count", "consumer_count",
		} {
			d.note("reply field "+key, topic, typed(fields[key]))
		}
		return
	}
	d.note("reply", topic, reply.Value)
}

// playManagement declares, lists and deletes a queue, an exchange and their binding.
func playManagement(d *dialogue) {
	m := &manager{d: d, user: oneOf(d, "guest", "guest", "guest", limited)}
	m.attach()
	q := d.later("queues", d.permitted("q")+d.mark)
	x := d.later("exchanges", d.permitted("x")+d.mark)
	queue, exchange := url.QueryEscape(q), url.QueryEscape(x)
	type object = map[string]any
	requests := []func(){
		func() {
			arguments := d.some(1, []option{
				{"x-max-length", list{int64(5), "5"}},
				{"x-max-age", list{"1h"}},
				{"x-message-ttl", list{int64(60000)}},
			})
			arguments["x-queue-type"] = oneOf(d, "classic", "classic", "classic", "quorum")
			m.ask("PUT", "/queues/Q", "/queues/"+queue, object{
				"durable":     true,
				"exclusive":   false,
				"auto_delete": false,
				"arguments":   arguments,
			})
		},
		func() {
			m.ask("PUT", "/exchanges/X", "/exchanges/"+exchange, object{
				"type":     oneOf(d, "direct", "direct", "topic", "nope"),
				"durable":  true,
				"internal": d.chance(10),
			})
		},
		func() {
			m.ask("POST", "/bindings", "/bindings", object{"source": x, "destination_queue": q, "binding_key": "k", "arguments": object{}})
		},
		func() { m.ask("GET", "/bindings", "/bindings?src="+exchange+"&dstq="+queue+"&key=k", nil) },
		func() { m.ask("GET", "/queues/Q", "/queues/"+queue, nil) },
		func() { m.ask("DELETE", "/queues/Q/messages", "/queues/"+queue+"/messages", nil) },
		func() { m.ask("DELETE", "/bindings/B", "/bindings/src="+exchange+";dstq="+queue+";key=k;args=", nil) },
		func() { m.ask("DELETE", "/queues/Q", "/queues/"+queue, nil) },
		func() { m.ask("DELETE", "/exchanges/X", "/exchanges/"+exchange, nil) },
		func() { m.ask("PUT", "/exchanges/amq.*", "/exchanges/amq.new%2Bc", object{"type": "direct"}) },
	}
	for i := range 9 {
		if i >= 3 || d.chance(15) {
			i = d.IntN(len(requests))
		}
		requests[i]()
	}
	m.ask("PUT", "/auth/tokens", "/auth/tokens", []byte(m.user))
}
