package sidecartest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// failure matches an error in a transcript, or the properties of a response with the status 429.
var failure = regexp.MustCompile(`\{29 \[(amqp:[^\]\n]*)|\{115 \[[^\]]* (429)`)

// talk gives act a session with a sender to q. It returns the first error that the client hears, or else a complaint unless q
// has that many messages.
func (p probe) talk(messages int, act func(c *peer10, q *link10)) any {
	b := p.bystander().declare("q")
	b.fillStream(0)
	c := p.dial10(p.to, &wire.Open{ContainerID: "c", MaxFrameSize: 1 << 20, ChannelMax: 2000})
	var q *link10
	c.act(func() { q = c.attachSender(c.begin(0, 1000), 0, "/queues/q") })
	text := c.act(func() { act(c, q) })
	if found := failure.FindStringSubmatch(text); found != nil {
		return found[1] + found[2]
	}
	open := strings.Contains(c.act(func() { c.begin(9, 1) }), "begin")
	if got, err := b.QueueDeclarePassive("q", true, false, false, false, nil); err != nil || got.Messages != messages || !open {
		return fmt.Sprint(got.Messages, " messages after\n", text)
	}
	return nil
}

func (c *peer10) attachSender(s *session10, handle int, address string) *link10 {
	target := wire.Append(nil, &wire.Target{Address: encodedText(address)})
	return c.attach(s, &wire.Attach{Name: fmt.Sprint(s.channel, ".", handle), Handle: uint32(handle), Target: target, SenderSettleMode: 2})
}

func sourceOf(address string, filters ...amqp10.Pair) []byte {
	return wire.Append(nil, &wire.Source{Address: encodedText(address), Filter: filters})
}

// addSenders attaches n senders to q, in further sessions.
func (c *peer10) addSenders(n int) (links []*link10) {
	for i := range n {
		if i%1000 == 0 {
			c.begin(uint16(1+i/1000), 1000)
		}
		links = append(links, c.attachSender(c.sessions[uint16(1+i/1000)], i%1000, "/queues/q"))
	}
	return links
}

// await sends what act has written so far, and waits for the answers.
func (c *peer10) await() {
	c.mu.Unlock()
	defer c.mu.Lock()
	c.flush()
	time.Sleep(time.Second)
}

// sendFrame sends one transfer, which the broker does not answer.
func (c *peer10) sendFrame(l *link10, tag string, payload []byte, more bool) {
	x := &wire.Transfer{Handle: l.handle, DeliveryID: wire.Some(l.handle), DeliveryTag: []byte(tag), Settled: true, More: more}
	c.send(l.channel, x, payload)
}

// data returns a message of n bytes, at least 264.
func data(n int) []byte {
	return amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary(padding(n-8)))
}

func annotation(value any) amqp10.Map { return amqp10.Map{{Key: amqp10.Symbol("x-a"), Value: value}} }

func annotated(value any) []byte {
	return append(amqp10.AppendSection(nil, amqp10.SectionMessageAnnotations, annotation(value)), data(300)...)
}

func sending(message func(n int) []byte) func(probe, int) any {
	return func(p probe, n int) any {
		return p.talk(1, func(c *peer10, q *link10) { c.transfer(q, message(n), false, false, nil) })
	}
}

func filtering(name string, value func(n int) any) func(probe, int) any {
	return func(p probe, n int) any {
		return p.talk(0, func(c *peer10, q *link10) {
			c.attach(q.session10, &wire.Attach{Name: "reader", Handle: 1, Source: sourceOf("/queues/s", filter(name, value(n)))})
		})
	}
}

// requesting sends n requests to /management in one write.
func (p probe) requesting(n int, request []byte) any {
	return p.talk(0, func(c *peer10, q *link10) {
		responses := c.attach(q.session10, &wire.Attach{Name: "0.1", Handle: 2, Source: sourceOf("/management"), SenderSettleMode: 1})
		c.flow(q.session10, responses, 100, false, false)
		l := c.attachSender(q.session10, 1, "/management")
		c.await()
		for range n {
			c.transfer(l, request, true, false, nil)
		}
		c.await()
		if l.attached && int(responses.count) != n {
			p.Errorf("%d responses to %d requests", responses.count, n)
		}
	})
}

func (p probe) encodeGet(path string, body any) []byte {
	request, err := managementRequest("GET", path, body).MarshalBinary()
	p.must(err)
	return request
}

var limits10 = []limitCase{
	{row: "size of a message body", at: 1 << 20, beyond: "^amqp:link:message-size-exceeded", try: sending(data),
		settings: func(c *config.Config) { c.MaxMessageBytes = 1 << 20 }},
	{row: "size of a message's properties and headers", at: 131_000, over: 131_053, beyond: "^amqp:.*131052",
		try: sending(func(n int) []byte {
			return annotated(padding(n))
		})},
	{row: "nesting depth of a field table or an AMQP 1.0 value", at: 32, beyond: "^amqp:invalid-field.*32 levels",
		try: sending(func(n int) []byte {
			var value any
			for range n - 1 {
				value = amqp10.Map{{Key: "h", Value: value}}
			}
			return annotated(value)
		})},
	{row: "annotations that consumers add to a message in one queue", at: 16<<10 - 9, beyond: "^amqp:resource-limit-exceeded.*16384",
		try: func(p probe, n int) any {
			return p.talk(1, func(c *peer10, q *link10) {
				c.transfer(q, data(300), false, false, nil)
				l := c.attach(q.session10, &wire.Attach{Name: "worker", Handle: 1, Source: sourceOf("/queues/q")})
				c.flow(q.session10, l, 1, false, false)
				c.await()
				outcome := &wire.Modified{MessageAnnotations: amqp10.Append(nil, annotation(padding(n)))}
				c.send(0, &wire.Disposition{Receiver: true, First: l.unsettled[0], Settled: true, State: wire.Append(nil, outcome)}, nil)
			})
		}},
	{row: "length of a name or routing key", at: 255, beyond: "^amqp:precondition-failed.*255", try: func(p probe, n int) any {
		return p.talk(0, func(c *peer10, q *link10) { c.attachSender(q.session10, 1, padding(n)) })
	}},
	{row: "size of an AMQP frame", at: 128 << 10, beyond: "^amqp:connection:framing-error", try: func(p probe, n int) any {
		return p.talk(1, func(c *peer10, q *link10) {
			var empty peer10
			empty.sendFrame(q, "t", nil, false)
			c.sendFrame(q, "t", data(n-len(empty.out)), false)
		})
	}},
	{row: "size of an AMQP method, content header or performative, even with a higher `frame-max`", at: 131_000, over: 128 << 10,
		beyond: "^amqp:connection:framing-error", settings: largeFrames, try: func(p probe, n int) any {
			return p.talk(0, func(c *peer10, q *link10) {
				c.attach(q.session10, &wire.Attach{Name: padding(n), Handle: 1, Target: wire.Append(nil, &wire.Target{})})
			})
		}},
	{row: "unsettled stream deliveries without a prefetch", over: 65_536, beyond: "^65535", sidecarOnly: true,
		try: func(p probe, n int) any {
			p.bystander().fillStream(n)
			source := sourceOf("/queues/s", filter("rabbitmq:stream-offset-spec", "first"))
			c := p.dial10(p.to, &wire.Open{ContainerID: "c", MaxFrameSize: 1 << 20})
			return strings.Count(c.act(func() {
				l := c.attach(c.begin(0, 1<<20), &wire.Attach{Name: "reader", Source: source})
				c.flow(l.session10, l, 1<<20, false, false)
				c.await()
			}), "message settled")
		}},
	{row: "highest AMQP 1.0 channel number or link handle", at: 1023, beyond: "^amqp:connection:framing-error.*channel-max",
		try: func(p probe, n int) any { return p.talk(0, func(c *peer10, _ *link10) { c.begin(uint16(n), 1) }) }},
	{row: "highest AMQP 1.0 channel number or link handle", at: 1023, beyond: "^amqp:connection:framing-error.*handle-max",
		try: func(p probe, n int) any {
			return p.talk(0, func(c *peer10, q *link10) { c.attachSender(q.session10, n, "/queues/q") })
		}},
	{row: "AMQP 1.0 links of a connection", at: 4095, beyond: "^amqp:resource-limit-exceeded.*4095",
		try: func(p probe, n int) any {
			return p.talk(0, func(c *peer10, _ *link10) { c.addSenders(n - 1) })
		}},
	{row: "total size of the partly received messages of an AMQP 1.0 connection", at: 1024, lenient: true,
		beyond: "^amqp:resource-limit-exceeded.*incomplete messages", try: func(p probe, n int) any {
			const part = 64 << 10
			m := data(part)
			return p.talk(n, func(c *peer10, _ *link10) {
				links := c.addSenders(n)
				c.await()
				for _, l := range links {
					c.sendFrame(l, "t", m[:part-1], true)
					c.flush()
				}
				for _, l := range links {
					c.sendFrame(l, "t", m[part-1:], false)
				}
				c.await()
			})
		}},
	{row: "fields of an AMQP 1.0 property filter", at: 16, beyond: "^amqp:invalid-field.*16 fields",
		try: filtering("amqp:application-properties-filter", func(n int) any {
			var fields amqp10.Map
			for i := range n {
				fields = append(fields, amqp10.Pair{Key: strconv.Itoa(i), Value: true})
			}
			return fields
		})},
	{row: "length of an AMQP 1.0 SQL filter", at: 4096, beyond: "^amqp:invalid-field.*4096 characters",
		try: filtering("amqp:sql-filter", func(n int) any { return "h = '" + strings.Repeat("é", n-6) + "'" })},
	{row: "tokens of an SQL filter", at: 200, over: 202, beyond: "^amqp:invalid-field.*limit is 200",
		try: filtering("amqp:sql-filter", func(n int) any { return "NOT h" + strings.Repeat(" OR h", n/2-1) })},
	{row: "AMQP 1.0 delivery tag", at: 32, beyond: "^amqp:invalid-field.*delivery-tag", try: func(p probe, n int) any {
		return p.talk(1, func(c *peer10, q *link10) { c.sendFrame(q, padding(n), data(300), false) })
	}},
	{row: "size of an AMQP 1.0 request to `/management`", at: 64 << 10, beyond: "^amqp:link:message-size-exceeded",
		try: func(p probe, n int) any {
			overhead := len(p.encodeGet("/queues/q", padding(n))) - n
			return p.requesting(1, p.encodeGet("/queues/q", padding(n-overhead)))
		}},
	{row: "unanswered admin API requests of an AMQP 1.0 connection", at: 64, beyond: "^429",
		try: func(p probe, n int) any { return p.requesting(n, p.encodeGet("/api/whoami", nil)) }},
}
