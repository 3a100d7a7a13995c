package core_test

import (
	"fmt"
	"math/rand/v2"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// timedProgram lists the commands of one client. Its results end in the queue that has its name.
type timedProgram struct {
	name    string
	random  *rand.Rand
	attach  entry.Attach
	steps   []timedStep
	jobs    int
	results int  // the messages that its queue must have in the end
	fragile bool // it cannot continue on a new connection
	works   bool // it holds a delivery while it publishes
	hasty   bool // it sends its last command on time, even during a stall
	unbinds bool // that command takes the route of its messages away
	prompt  bool // it needs a broker that catches up within seconds
}

// timedStep is a command, or else a time in which the client does something else.
type timedStep struct {
	command entry.Addressed
	millis  int64
}

func (p *timedProgram) do(command entry.Addressed) {
	p.steps = append(p.steps, timedStep{command: command})
}

func (p *timedProgram) sleep(millis int64) { p.steps = append(p.steps, timedStep{millis: millis}) }

func (p *timedProgram) queue(suffix string, arguments ...any) string {
	p.do(&entry.QueueDeclare{Ref: ref, Name: p.name + suffix, Durable: true, Arguments: table(arguments...)})
	return p.name + suffix
}

// stage declares a queue that dead-letters to another.
func (p *timedProgram) stage(suffix, next string, arguments ...any) string {
	return p.queue(suffix, append(arguments, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", next)...)
}

func (p *timedProgram) exchange(suffix, kind string, arguments ...any) string {
	p.do(&entry.ExchangeDeclare{Ref: ref, Name: p.name + suffix, Type: kind, Arguments: table(arguments...)})
	return p.name + suffix
}

func (p *timedProgram) bind(exchange, queue, key string) {
	p.do(&entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: exchange, Destination: queue, Key: key}})
}

func (p *timedProgram) job(exchange, key string, properties message.Properties) *entry.Publish {
	p.jobs++
	return &entry.Publish{Ref: ref, Record: coretest.RecordWith(&properties, exchange, key, fmt.Sprint(p.jobs))}
}

// publish sends a burst of jobs, each of which must become a result.
func (p *timedProgram) publish(exchange, key string, properties message.Properties) {
	for range oneOf(p.random, 1, 3, 30) {
		p.results++
		p.do(p.job(exchange, key, properties))
	}
}

// levels declares a chain of queues, each of which delays a job if one bit of its routing key is set.
func (p *timedProgram) levels(arguments ...any) {
	next := p.exchange(".delivery", "topic")
	p.bind(next, p.name, "#")
	for level, pattern := range []string{"*.*.%d.#", "*.%d.#", "%d.#"} {
		name := p.exchange(fmt.Sprint(".", level), "topic")
		p.queue(fmt.Sprint(".", level), append(arguments, "x-message-ttl", int32(1000<<level), "x-dead-letter-exchange", next)...)
		p.bind(name, name, fmt.Sprintf(pattern, 1))
		p.do(&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: name, Destination: next, Key: fmt.Sprintf(pattern, 0)}})
		next = name
	}
	p.publish(next, oneOf(p.random, "1.0.1.work", "1.1.1.work", "0.1.0.work"), message.Properties{})
}

// work takes a job, publishes a result after most of the consumer timeout, and then settles the job.
func (p *timedProgram) work(outcome entry.Outcome, next string) {
	p.fragile = true
	p.works = true
	jobs := p.stage(".jobs", next, "x-consumer-timeout", int32(12_000))
	p.do(p.job("", jobs, message.Properties{}))
	p.do(&entry.Get{Ref: ref, Queue: jobs})
	p.sleep(8000)
	p.publish("", p.name, message.Properties{})
	p.do(&entry.Settle{Ref: ref, Outcome: outcome, First: 1, Last: 1})
}

func (p *timedProgram) delayAtExchange(queue string) {
	later := p.exchange("_delay", "x-delayed-message", "x-delayed-type", "fanout")
	for _, to := range []string{queue, p.queue(".audit"), p.queue(".archive")} {
		p.bind(later, to, "")
	}
	p.publish(later, "", message.Properties{Set: message.PropHeaders, Headers: table("x-delay", int32(4000))})
}

// spaced sends jobs that reach a queue three seconds apart, by dead-lettering, from a delayed exchange, or both.
func (p *timedProgram) spaced(queue string, jobs int) {
	p.prompt = true
	later := p.exchange(".later", "x-delayed-message", "x-delayed-type", "fanout")
	p.bind(later, queue, "")
	before := p.queue(".c", "x-dead-letter-exchange", later)
	quorum := p.stage(".b", queue, "x-queue-type", "quorum", "x-dead-letter-strategy", "at-least-once")
	stages := []string{"", before, p.stage(".a", queue), quorum}
	for i := range jobs {
		delay := int32(3000 * (i + 1))
		if stage := oneOf(p.random, stages...); stage == before && delay > 6000 {
			p.do(p.job("", stage, message.Properties{
				Set:        message.PropExpiration | message.PropHeaders,
				Expiration: fmt.Sprint(delay - 6000),
				Headers:    table("x-delay", int32(6000)),
			}))
		} else if stage != "" {
			p.do(p.job("", stage, message.Properties{Set: message.PropExpiration, Expiration: fmt.Sprint(delay)}))
		} else {
			p.do(p.job(later, "", message.Properties{Set: message.PropHeaders, Headers: table("x-delay", delay)}))
		}
	}
}

func (p *timedProgram) lengthLimit() []any {
	limit := oneOf(p.random, "x-max-length", "x-max-length-bytes")
	return []any{limit, int32(3), "x-overflow", oneOf(p.random, "drop-head", "reject-publish")}
}

// cleanUp sends jobs through an exclusive delay queue, and a last command well after they are due.
func (p *timedProgram) cleanUp(last entry.Addressed) {
	p.fragile = true
	p.hasty = true
	p.prompt = true
	out := p.exchange(".out", "fanout")
	for _, to := range []string{p.name, p.queue(".audit"), p.queue(".archive")} {
		p.bind(out, to, "")
	}
	p.do(&entry.QueueDeclare{Ref: ref, Name: p.name + ".own", Exclusive: true, Arguments: deadLettersTo(out, "x-message-ttl", int32(4000))})
	p.publish("", p.name+".own", message.Properties{})
	p.sleep(7000)
	p.do(last)
}

// timedPrograms has the delays and retries of common frameworks, and a client for each other timer.
var timedPrograms = map[string]func(*timedProgram){
	"symfony": func(p *timedProgram) {
		delays := p.exchange(".delays", "direct")
		for _, delay := range []int32{5000, 1000, 5000} {
			queue := p.stage(fmt.Sprint(".", delay), p.name, "x-message-ttl", delay, "x-expires", delay+10_000)
			p.bind(delays, queue, queue)
			p.sleep(500)
			p.publish(delays, queue, message.Properties{})
			p.sleep(p.random.Int64N(8000))
		}
	},
	"symfony with a long delay": func(p *timedProgram) { // a stall can fit between two checks
		p.attach.Key = ""
		queue := p.stage(".delay", p.name, "x-message-ttl", int32(300_000), "x-expires", int32(310_000))
		p.sleep(6000)
		p.publish("", queue, message.Properties{})
	},
	"a connection for each request": func(p *timedProgram) {
		p.attach.Key = ""
		mailbox := p.queue(".mailbox", "x-expires", int32(14_000))
		for range 3 {
			p.sleep(2000)
			p.do(p.job("", mailbox, message.Properties{}))
			p.do(&entry.Detach{})
			p.sleep(7000)
			p.do(&entry.QueueDeclare{Ref: ref, Name: mailbox, Passive: true})
		}
	},
	"celery and nservicebus": func(p *timedProgram) {
		p.levels("x-queue-type", "quorum", "x-overflow", "reject-publish", "x-dead-letter-strategy", "at-least-once")
	},
	"nservicebus with classic queues": func(p *timedProgram) { p.levels() },
	"masstransit":                     func(p *timedProgram) { p.delayAtExchange(p.name) },
	"dramatiq": func(p *timedProgram) { // a worker holds a delayed job, and publishes it when it is due
		p.work(entry.Accepted, p.queue(".XQ", "x-message-ttl", int32(604_800_000)))
	},
	"spring retry": func(p *timedProgram) {
		p.work(entry.Rejected, p.stage(".dlq", p.name, "x-message-ttl", int32(5000)))
		p.results++
	},
	"spring backoff": func(p *timedProgram) {
		wait := p.stage(".wait", p.name, "x-expires", int32(15_000))
		for _, expiration := range []string{"8000", "2000"} {
			p.publish("", wait, message.Properties{Set: message.PropExpiration, Expiration: expiration})
		}
	},
	"expiring stages": func(p *timedProgram) {
		second := p.stage(".2", p.name, "x-message-ttl", int32(5000), "x-expires", int32(16_000))
		p.publish("", p.stage(".1", second, "x-message-ttl", int32(5000), "x-expires", int32(10_000)), message.Properties{})
	},
	"delay before an expiring stage": func(p *timedProgram) {
		p.delayAtExchange(p.stage(".1", p.name, "x-message-ttl", int32(3000), "x-expires", int32(14_000)))
	},
	"renewed queue": func(p *timedProgram) {
		mailbox := p.queue(".mailbox", "x-expires", int32(12_000))
		for range 4 {
			p.sleep(8000)
			p.do(p.job("", mailbox, message.Properties{}))
			p.do(&entry.QueueDeclare{Ref: ref, Name: mailbox, Passive: true})
		}
	},
	"polled queue with a limit": func(p *timedProgram) {
		queue := p.queue(".limited", p.lengthLimit()...)
		p.spaced(oneOf(p.random, queue, p.stage(".between", queue, "x-message-ttl", int32(5000))), 8)
		for range 30 {
			p.sleep(2000)
			p.do(&entry.Get{Ref: ref, Queue: queue, NoAck: true})
		}
		p.fragile = true
	},
	"stage with a limit": func(p *timedProgram) {
		p.results = 8
		p.spaced(p.stage(".limited", p.name, append(p.lengthLimit(), "x-message-ttl", int32(500))...), p.results)
	},
	"unread queue with a limit": func(p *timedProgram) {
		queue := p.queue(".limited", "x-max-length", int32(3))
		p.publish("", p.stage(".wait", queue, "x-message-ttl", int32(5000)), message.Properties{})
		p.results = 0
	},
	"end of a delay queue": func(p *timedProgram) {
		p.cleanUp(oneOf[entry.Addressed](p.random, &entry.End{}, &entry.QueueDelete{Ref: ref, Name: p.name + ".own"}))
	},
	"end of a route": func(p *timedProgram) {
		p.unbinds = true
		p.cleanUp(oneOf[entry.Addressed](p.random,
			&entry.QueuePurge{Ref: ref, Name: p.name + ".own"},
			&entry.ExchangeDelete{Ref: ref, Name: p.name + ".out"},
			&entry.QueueUnbind{Binding: entry.Binding{Ref: ref, Source: p.name + ".out", Destination: p.name}}))
	},
	"repeated key": func(p *timedProgram) { // each job is sent twice, and the next has the same key
		p.prompt = true
		once := p.exchange(".once", "x-message-deduplication", "x-cache-size", int32(10), "x-cache-ttl", int32(2000))
		p.bind(once, p.name, "")
		later := p.exchange(".later", "x-delayed-message", "x-delayed-type", "fanout")
		p.do(&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: later, Destination: once}})
		wait := p.queue(".wait", "x-dead-letter-exchange", once)
		expires := p.random.IntN(2) == 0
		for delay := int32(4000); delay <= 20_000; delay += 4000 {
			properties := message.Properties{Set: message.PropHeaders, Headers: table("x-deduplication-header", "key", "x-delay", delay)}
			job := p.job(later, "", properties)
			if expires {
				properties.Set |= message.PropExpiration
				properties.Expiration = fmt.Sprint(delay)
				job = p.job("", wait, properties)
			}
			p.results++
			p.do(job)
			p.do(job)
		}
	},
	"resend": func(p *timedProgram) {
		job := p.job("", p.name, message.Properties{})
		job.DedupID = []byte("id")
		p.results++
		for range 4 {
			p.do(job)
			p.do(&entry.Detach{})
			p.sleep(8000)
		}
	},
	"delayed will": func(p *timedProgram) {
		p.fragile = true
		p.attach.Key = entry.SubscriberPrefix + p.name
		p.attach.Expiry = 60
		for range 3 {
			p.do(&entry.SubscriberOpen{Will: coretest.Record("", p.name, nil, "gone"), WillDelay: 12})
			p.do(&entry.Detach{})
			p.sleep(8000)
		}
		p.results++ // only the last absence is long enough
	},
}
