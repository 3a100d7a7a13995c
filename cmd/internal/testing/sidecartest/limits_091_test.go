package sidecartest

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func padding(n int) string { return strings.Repeat("a", n) }

func largeFrames(c *config.Config) { c.FrameMax = 1 << 20 }

func (p probe) dial(properties amqp.Table) *application {
	return p.applicationAt("guest:guest@"+p.to, properties)
}

// logIn opens a connection with a channel.
func (p probe) logIn() error {
	dial := func(string, string) (net.Conn, error) { return p.connect(p.to), nil }
	conn, err := amqp.DialConfig("amqp://guest:guest@"+p.to, amqp.Config{Dial: dial})
	if err == nil {
		_, err = conn.Channel()
	}
	return err
}

// use gives act an application with the queue q. It returns the error that has closed the channel, or else a complaint
// unless q has that many messages. act can thus ignore its errors.
func (p probe) use(properties amqp.Table, messages int, act func(*application)) any {
	a := p.dial(properties).declare("q")
	closed := a.NotifyClose(make(chan *amqp.Error, 1))
	act(a)
	q, err := a.QueueDeclarePassive("q", true, false, false, false, nil)
	if err != nil {
		return <-closed
	}
	if q.Messages != messages {
		return fmt.Sprint(q.Messages, " messages")
	}
	return nil
}

func (a *application) post(key string, count int, m amqp.Publishing) {
	for range count {
		_ = a.Publish("", key, false, false, m)
	}
}

func publishing(message func(n int) amqp.Publishing) func(probe, int) any {
	return func(p probe, n int) any { return p.use(nil, 1, func(a *application) { a.post("q", 1, message(n)) }) }
}

func withHeader(name string, value func(n int) any) func(probe, int) any {
	return publishing(func(n int) amqp.Publishing { return amqp.Publishing{Headers: amqp.Table{name: value(n)}} })
}

func declaring(arguments func(n int) amqp.Table) func(probe, int) any {
	return func(p probe, n int) any {
		return p.use(nil, 0, func(a *application) { _, _ = a.QueueDeclare("x", true, false, false, false, arguments(n)) })
	}
}

// selecting binds q with a selector, and publishes a message that must match it.
func selecting(kind, argument string, selector func(n int) string) func(probe, int) any {
	return func(p probe, n int) any {
		return p.use(nil, 1, func(a *application) {
			_ = a.ExchangeDeclare("x", kind, true, false, false, false, nil)
			_ = a.QueueBind("q", "", "x", false, amqp.Table{argument: selector(n)})
			_ = a.Publish("x", "", false, false, amqp.Publishing{Headers: amqp.Table{"h": "a", "long": padding(n) + "b"}})
		})
	}
}

// repeating calls step n times.
func repeating(step func(a *application, i int)) func(probe, int) any {
	return func(p probe, n int) any {
		return p.use(nil, 0, func(a *application) {
			for i := range n {
				step(a, i)
			}
		})
	}
}

// write sends frames on a new connection, and returns the close that they cause, or else a complaint unless q has that many messages.
func (p probe) write(messages int, frames func(*client)) any {
	b := p.bystander().declare("q")
	c := p.newClient(p.to)
	// A library waits for its first channel, and the sidecar learns meanwhile that the node takes pieces.
	for _, step := range []func(*client){func(c *client) { c.open(1000) }, frames} {
		step(c)
		c.flush()
		time.Sleep(2 * time.Second)
	}
	text := c.take()
	if _, closing, closed := strings.Cut(text, ".close "); closed {
		reason, _, _ := strings.Cut(closing, "\n")
		return reason
	}
	if got := len(b.drain("q")); got != messages || strings.Contains(text, "lost") {
		return fmt.Sprint(got, " messages after\n", text)
	}
	return nil
}

// startPublish opens a channel, and sends the first bytes of a body.
func (c *client) startPublish(number uint16, size int, first []byte) {
	c.open(number)
	c.send(number, &wire.BasicPublish{RoutingKey: []byte("q")})
	c.out = wire.AppendBody(wire.AppendHeader(c.out, number, 60, uint64(size), []byte{0, 0}), number, first)
}

// interleaving sends all but the last byte of a message on each of n channels, and then the last bytes.
func interleaving(size int) func(probe, int) any {
	return func(p probe, n int) any {
		return p.write(n, func(c *client) {
			for i := range uint16(n) {
				c.startPublish(i+1, size, []byte("a"))
			}
			for _, part := range append(slices.Collect(slices.Chunk(make([]byte, size-2), 100_000)), []byte("z")) {
				for i := range uint16(n) {
					c.out = wire.AppendBody(c.out, i+1, part)
					c.flush()
				}
			}
		})
	}
}

// fillStream declares the stream s.
func (a *application) fillStream(messages int) {
	_, err := a.QueueDeclare("s", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	a.s.must(err)
	a.post("s", messages, amqp.Publishing{})
}

func (a *application) subscribe(queue string, i int) {
	_, _ = a.Consume(queue, strconv.Itoa(i), false, false, false, true, nil)
}

var limits091 = []limitCase{
	{row: "size of a message body", at: 1 << 20, beyond: `\(406\).*1048576`,
		settings: func(c *config.Config) { c.MaxMessageBytes = 1 << 20 },
		try:      publishing(func(n int) amqp.Publishing { return amqp.Publishing{Body: make([]byte, n)} })},
	{row: "size of a message's properties and headers", at: 131_052, beyond: `\(406\).*131052`, settings: largeFrames,
		try: withHeader("h", func(n int) any { return padding(n - 13) })},
	{row: "nesting depth of a field table or an AMQP 1.0 value", at: 32, beyond: `\(502\).*too deep`,
		try: withHeader("h", func(n int) (value any) {
			for range n - 1 {
				value = amqp.Table{"h": value}
			}
			return value
		})},
	{row: "elements of a field table, such as a message's headers", at: 65_536, beyond: `\(502\).*elements`,
		try: withHeader("h", func(n int) any { return make([]any, n-1) })},
	{row: "routing keys in a message's `CC` and `BCC` headers", at: 1000, beyond: `\(406\).*limit of 1000`,
		try: withHeader("CC", func(n int) any { return slices.Repeat([]any{"q"}, n) })},
	{row: "expiration, TTL or timeout", at: 3650 * 86_400_000, beyond: `\(406\).*expiration`,
		try: publishing(func(n int) amqp.Publishing { return amqp.Publishing{Expiration: strconv.Itoa(n)} })},
	{row: "expiration, TTL or timeout", at: 3650 * 86_400_000, beyond: `\(406\).*x-message-ttl`,
		try: declaring(func(n int) amqp.Table { return amqp.Table{"x-message-ttl": int64(n)} })},
	{row: "`x-max-priority`", at: 255, beyond: `\(406\).*x-max-priority`,
		try: declaring(func(n int) amqp.Table { return amqp.Table{"x-max-priority": n} })},
	{row: "failed deliveries of one message in a quorum queue", at: 20, beyond: "^0 messages$", try: func(p probe, n int) any {
		return p.use(nil, 1, func(a *application) {
			a.publish("q", 0, 1)
			for range n {
				p.must(a.take("q").Reject(true))
			}
		})
	}},
	{row: "queues of a vhost; the same limit applies separately to exchanges and to bindings", at: 3, beyond: `\(406\).*queue limit`,
		try: func(p probe, n int) any {
			nodetest.Call(p.T, p.n, "PUT", "/api/vhost-limits/%2f/max-queues", `{"value":3}`, 204)
			return repeating(func(a *application, i int) { _ = a.lock(strconv.Itoa(i)) })(p, n-1)
		}},
	{row: "weight of a consistent-hash binding", at: 1000, beyond: `\(406\).*1 to 1000`, try: func(p probe, n int) any {
		return p.use(nil, 0, func(a *application) {
			p.must(a.ExchangeDeclare("x", "x-consistent-hash", true, false, false, false, nil))
			_ = a.QueueBind("q", strconv.Itoa(n), "x", false, nil)
		})
	}},
	{row: "size of a stream's segment file", at: 3_000_000_000, beyond: `\(406\).*segment-size`,
		try: declaring(func(n int) amqp.Table {
			return amqp.Table{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": int64(n)}
		})},
	{row: "backtracking of a pattern on one name, in instructions", at: 2, over: 200, beyond: `\(403\).*backtracking`,
		try: func(p probe, n int) any {
			nodetest.Permit(p.T, p.n, "guest", `^(?!b)(a*)*(a*)*\1\2c|a$`, "", "", 204)
			return p.dial(nil).lock(padding(n))
		}},
	{row: "length of a JMS selector", at: 4096, beyond: `\(406\).*limit is 4096`,
		try: selecting("direct", "x-selector", func(n int) string { return "h <> '" + padding(n-7) + "'" })},
	{row: "length of a compiled selector of RabbitMQ's JMS client", at: 16_384, beyond: `\(406\).*limit is 16384`,
		try: selecting("x-jms-topic", "rjms_erlang_selector", func(n int) string {
			return fmt.Sprintf("%*s", n, `{'=',{'ident',<<"h">>},<<"a">>}.`)
		})},
	{row: "nesting depth of a JMS selector", at: 100, beyond: `\(406\).*depth`,
		try: selecting("direct", "x-selector", func(n int) string {
			return strings.Repeat("(", n-1) + "h = 'a'" + strings.Repeat(")", n-1)
		})},
	{row: "comparisons of a selector's `LIKE`s on one message", at: 49_990, over: 50_001, beyond: "^0 messages" + reported,
		try: selecting("direct", "x-selector", func(int) string { return "long LIKE '%b'" })},
	{row: "work to route one message, to commit one transaction, or to match one name against all policies", at: 45, over: 55,
		beyond: `\(406\).*work limit`, try: routingBySelectors},
	{row: "different values of `x-message-group-key` in a vhost", at: 64, beyond: `\(406\).*64 different values`,
		try: repeating(func(a *application, i int) {
			_, _ = a.QueueDeclare(strconv.Itoa(i), true, false, false, false, amqp.Table{"x-message-group-key": fmt.Sprint("header:", i)})
		})},
	{row: "connections and channels of a user or vhost", at: 3, beyond: `\(530\).*limit`, try: func(p probe, n int) any {
		nodetest.Call(p.T, p.n, "PUT", "/api/user-limits/guest/max-connections", `{"value":3}`, 204)
		for range n - 1 {
			p.must(p.logIn())
		}
		return p.logIn()
	}},
	{row: "connections and channels of a user or vhost", at: 3, beyond: `\(530\).*channels`, try: func(p probe, n int) any {
		nodetest.Call(p.T, p.n, "PUT", "/api/user-limits/guest/max-channels", `{"value":3}`, 204)
		return repeating(func(a *application, _ int) { _, _ = a.conn.Channel() })(p, n-1)
	}},
	// As in RabbitMQ, a frame may exceed the limit by its own overhead.
	{row: "size of an AMQP frame", at: 128 << 10, over: 128<<10 + wire.FrameOverhead + 1, beyond: "ReplyCode:501",
		try: func(p probe, n int) any {
			return p.write(1, func(c *client) { c.startPublish(1, n-wire.FrameOverhead, make([]byte, n-wire.FrameOverhead)) })
		}},
	{row: "size of an AMQP method, content header or performative, even with a higher `frame-max`", at: 128 << 10, beyond: `\(501\)`,
		settings: largeFrames, try: declaring(func(n int) amqp.Table { return amqp.Table{"h": padding(n - 20)} })},
	{row: "channels of an AMQP 0-9-1 connection", at: 2047, beyond: "ReplyCode:504.*2047", try: func(p probe, n int) any {
		return p.write(1, func(c *client) { c.startPublish(uint16(n), 1, []byte("a")) })
	}},
	{row: "total size of the partly received messages of an AMQP 0-9-1 connection", at: 50, beyond: "ReplyCode:506.*incomplete",
		settings: func(c *config.Config) { c.MaxMessageBytes = 1000 }, try: interleaving(1000), lenient: true},
	// The sidecar passes these messages on in pieces, and the node counts only those.
	{row: "total size of the partly received messages of an AMQP 0-9-1 connection", at: 50, over: 64, beyond: "ReplyCode:506.*incomplete",
		settings: func(c *config.Config) { c.MaxMessageBytes = 600_000 }, try: interleaving(600_000)},
	{row: "consumers of a channel", at: 10_000, beyond: `\(530\).*10000`,
		try: repeating(func(a *application, i int) { a.subscribe("q", i) })},
	{row: "client properties shown in listings", at: 3800, over: 4097, within: "^listed: true$", beyond: "^listed: false" + reported,
		try: func(p probe, n int) any {
			p.dial(amqp.Table{"h": padding(n)})
			_, listing := nodetest.Ask(p.T, p.n, "/api/connections")
			return fmt.Sprint("listed: ", strings.Contains(listing, padding(n)))
		}},
	{row: "publishes or settlements in a transaction", at: 65_536, beyond: `\(406\).*65536`,
		try: func(p probe, n int) any { return transacting(p, n, nil) }},
	{row: "size of the routing data (destinations and routing keys) of a transaction's messages", at: 310, over: 330,
		beyond: `\(406\).*routes and keys`, try: func(p probe, n int) any {
			// Only a queue that dead-letters needs the routing keys.
			nodetest.Call(p.T, p.n, "PUT", "/api/policies/%2f/p", `{"pattern":"q","definition":{"dead-letter-exchange":"x"}}`, 201)
			return transacting(p, n, amqp.Table{"CC": slices.Repeat([]any{padding(255)}, 100)})
		}},
}

// routingBySelectors routes a message along n bindings, whose selectors take about 50,000 steps each.
func routingBySelectors(p probe, n int) any {
	return p.use(nil, 1, func(a *application) {
		for i := range n {
			p.must(a.QueueBind("q", "", "amq.fanout", true, amqp.Table{"x-selector": fmt.Sprintf("h LIKE '%%b' AND 0 <= %d", i)}))
		}
		_ = a.Publish("amq.fanout", "", false, false, amqp.Publishing{Headers: amqp.Table{"h": padding(49_000) + "b"}})
	})
}

// transacting commits n publishes.
func transacting(p probe, n int, headers amqp.Table) any {
	return p.use(nil, n, func(a *application) {
		p.must(a.Tx())
		a.post("q", n, amqp.Publishing{Headers: headers})
		_ = a.TxCommit()
	})
}
