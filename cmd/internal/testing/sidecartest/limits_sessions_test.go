package sidecartest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// named returns the properties of the session s, with further pairs.
func named(pairs ...any) []any { return append([]any{"x-session-id", "s"}, pairs...) }

func inSession() amqp.Table { return amqp.Table{"x-session-id": "s"} }

// greeting returns the close of a connection with these properties, or nil.
func (p probe) greeting(properties ...any) any {
	c := p.newClient(p.to, properties...)
	time.Sleep(100 * time.Millisecond)
	if _, reason, closed := strings.Cut(c.take(), "connection.close "); closed {
		return reason
	}
	return nil
}

// marking publishes messages with the headers that a session deduplicates by.
func (p probe) marking(messages, stored int, headers func(i int) amqp.Table) any {
	return p.use(inSession(), stored, func(a *application) {
		for i := range messages {
			a.post("q", 1, amqp.Publishing{Headers: headers(i)})
			if i%1000 == 0 { // a session reports the ids that it forgets within a millisecond
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
}

// resuming lets prepare use a connection, cuts its link, and publishes meanwhile. It returns the close, if there is one.
// The publish must arrive either way.
func (p probe) resuming(prepare func(*application)) any {
	result := p.use(nil, 1, func(a *application) {
		prepare(a)
		p.awaitQuiet()
		p.relay.set(cutAll)
		a.publish("q", 0, 1)
		time.Sleep(time.Second)
		p.relay.set(nil)
	})
	time.Sleep(2 * time.Minute) // longer than the lease
	p.wantNumbers("q", 0, 1)
	return result
}

// holdStream takes the first messages of s without acknowledging them, on a channel of its own.
func (a *application) holdStream(messages int) {
	ch, err := a.conn.Channel()
	a.s.must(err)
	a.s.must(ch.Qos(messages, 0, false))
	deliveries, err := ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	a.s.must(err)
	for range messages {
		<-deliveries
	}
}

const sessionNames = "length of `x-session-id`, `x-session-incarnation` or `x-pub-name`"

var sessionLimits = []limitCase{
	{row: sessionNames, at: 128, beyond: "ReplyCode:530.*x-session-id",
		try: func(p probe, n int) any { return p.greeting("x-session-id", padding(n)) }},
	{row: sessionNames, at: 128, beyond: "ReplyCode:530.*x-session-incarnation",
		try: func(p probe, n int) any { return p.greeting(named("x-session-incarnation", padding(n))...) }},
	{row: sessionNames, at: 128, beyond: `\(406\).*x-pub-name`, try: func(p probe, n int) any {
		return p.marking(1, 1, func(int) amqp.Table { return amqp.Table{"x-pub-name": padding(n), "x-pub-seq": 1} })
	}},
	{row: "connection name that identifies a session", at: 255, beyond: "ReplyCode:530.*connection_name",
		try: func(p probe, n int) any {
			return p.greeting(named("x-session-scope", "connection-name", "connection_name", padding(n))...)
		}},
	{row: "length of a deduplication id", at: 1024, beyond: `\(406\).*x-dedup-id`, try: func(p probe, n int) any {
		return p.marking(1, 1, func(int) amqp.Table { return amqp.Table{"x-dedup-id": padding(n)} })
	}},
	{row: "session expiry", at: 86_400, within: ":86400$", beyond: ":86400" + reported, try: func(p probe, n int) any {
		p.dial(amqp.Table{"x-session-id": "s", "x-session-expiry": n})
		_, listing := nodetest.Ask(p.T, p.n, "/api/sessions")
		return regexp.MustCompile(`"expiry":\d+`).FindString(listing)
	}},
	{row: "named sessions of a user in a vhost", at: 3, beyond: "ReplyCode:530.*session limit",
		settings: func(c *config.Config) { c.SessionsPerUserMax = 3 }, try: func(p probe, n int) any {
			for i := range n - 1 {
				p.dial(amqp.Table{"x-session-id": strconv.Itoa(i)})
			}
			return p.greeting(named()...)
		}},
	{row: "parked sessions of a user in a vhost", at: 3, beyond: "ReplyCode:530.*" + reported,
		settings: func(c *config.Config) { c.ParkedSessionsPerUserMax = 3 }, try: func(p probe, n int) any {
			for i := range n - 1 {
				p.must(p.dial(amqp.Table{"x-session-id": strconv.Itoa(i), "x-session-on-close": "keep"}).conn.Close())
			}
			time.Sleep(time.Second)
			return p.greeting(named()...)
		}},
	{row: "different publisher names (`x-pub-name`) in one session", at: 64, beyond: `\(406\).*64 publishers`,
		try: func(p probe, n int) any {
			return p.marking(n, n, func(i int) amqp.Table { return amqp.Table{"x-pub-name": strconv.Itoa(i), "x-pub-seq": 1} })
		}},
	{row: "deduplication ids of a session", at: 20_000, over: 21_000, beyond: "^21001 messages", try: func(p probe, n int) any {
		return p.marking(n+1, n, func(i int) amqp.Table { return amqp.Table{"x-dedup-id": i % n} }) // the last repeats the first
	}},
	{row: "former incarnations that a session refuses", at: 256, within: "ReplyCode:320", beyond: "^<nil>" + reported,
		try: func(p probe, n int) any {
			for i := range n + 1 {
				process := amqp.Table{"x-session-id": "s", "x-session-incarnation": strconv.Itoa(i), "x-session-on-close": "keep"}
				p.must(p.dial(process).conn.Close())
			}
			return p.greeting(named("x-session-incarnation", "0")...)
		}},
	{row: "disconnected applications whose publishes wait in a sidecar for an alarm", over: 1025, sidecarOnly: true,
		beyond: "^1024 stored, 1 discarded$", try: func(p probe, n int) any {
			b := p.bystander().declare("q")
			var all []*application
			for range n {
				all = append(all, p.application())
			}
			p.setAlarm(true)
			for _, a := range all {
				a.publish("q", 0, 1)
				p.must(a.socket.Close())
			}
			time.Sleep(10 * time.Second)
			p.setAlarm(false)
			p.awaitSessions(1)
			return fmt.Sprint(len(b.drain("q")), " stored, ", p.sidecar.Stats().Discarded, " discarded")
		}},
	{row: "memos with which an exact session resumes", at: 7900, over: 8200, sidecarOnly: true, beyond: `\(320\).*memos`,
		try: func(p probe, n int) any {
			return p.resuming(func(a *application) {
				a.fillStream(0)
				p.must(a.Qos(1, 0, false))
				for i := range n { // the memos have each tag
					_, err := a.Consume("s", fmt.Sprintf("%255d", i), false, false, false, true, nil)
					p.must(err)
				}
				a.wantOpen()
			})
		}},
	{row: "stream consumers and unacknowledged stream deliveries with which an exact session resumes", at: 262_144, sidecarOnly: true,
		beyond: `\(320\).*cannot resume`, try: func(p probe, n int) any {
			const readers = 32
			return p.resuming(func(a *application) {
				a.fillStream(n / readers)
				for i := range readers {
					a.holdStream((n+i)/readers - 1)
				}
			})
		}},
}
