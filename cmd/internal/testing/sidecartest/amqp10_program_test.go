package sidecartest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

const (
	moves10 = 60
	// The handles of the links that a program has from its start.
	coordinatorHandle = 50
	requestHandle     = 51
	responseHandle    = 52
)

// program10 is a random conversation of AMQP 1.0, with the rules of program.
type program10 struct {
	*site
	r          *rand.Rand
	c          *peer10
	wide       *session10
	narrow     *session10 // has a small window, and one link at most
	queues     []string
	hasStream  bool
	large      bool // some messages take many frames, or several entries of the log
	browses    bool
	keeps      bool // some links outlive their connection
	transcript []string
	sent       string
	count      int // names the links and the messages
}

func (p *program10) oneIn(n int) bool { return p.r.IntN(n) == 0 }

// play10 is play for AMQP 1.0.
func (s *site) play10(address string, seed uint64, around func(move int, write func())) []string {
	p := &program10{site: s, r: rand.New(rand.NewPCG(seed, 1)), hasStream: seed%2 == 1}
	s.Logf("-seed %d", seed)
	p.queues = []string{"plain", pick(p.r, "short", "limited")}
	p.large = hasLargeMessages(seed) || p.oneIn(12)
	p.keeps = p.oneIn(3)
	p.prepare(address, seed%3 == 0)
	defer p.c.Close()
	alarms := p.oneIn(4)
	for move := range moves10 {
		if alarms && p.oneIn(12) {
			s.setAlarm(!s.alarm.Load())
			p.sent = fmt.Sprint("alarm ", s.alarm.Load())
			p.settle()
		}
		p.move(move)
		around(move, p.c.flush)
		p.settle()
	}
	s.setAlarm(false)
	p.settle()
	p.end()
	return append(p.transcript, s.removeQueues())
}

func (p *program10) prepare(address string, named bool) {
	setup := p.newClient(p.direct())
	defer setup.Close()
	setup.open(1)
	for _, name := range slices.Sorted(maps.Keys(queueArguments)) {
		if slices.Contains(p.queues, name) || (name == "stream" && p.hasStream) {
			setup.send(1, &wire091.QueueDeclare{Queue: name, Durable: true, Arguments: queueArguments[name]})
		}
	}
	setup.flush()
	p.awaitQuiet()
	open := &wire.Open{ContainerID: "program", MaxFrameSize: pick[uint32](p.r, 4096, 1<<20), ChannelMax: 10}
	if named {
		open.Properties = amqp10.Map{{Key: amqp10.Symbol("x-session-id"), Value: "program"},
			{Key: amqp10.Symbol("x-session-expiry"), Value: 0}}
	}
	if p.oneIn(2) {
		open.DesiredCapabilities = []amqp10.Symbol{"sole-connection-for-container"}
	}
	p.c = p.dial10(address, open)
	p.c.mu.Lock()
	p.wide, p.narrow = p.c.begin(0, 1<<20), p.c.begin(1, 2)
	management := encodedText("/management")
	p.c.attach(p.wide, &wire.Attach{Name: "transactions", Handle: coordinatorHandle, Target: wire.Append(nil, &wire.Coordinator{})})
	p.c.attach(p.wide, &wire.Attach{
		Name: "management", Handle: requestHandle, SenderSettleMode: 1, Target: wire.Append(nil, &wire.Target{Address: management}),
	})
	responses := p.c.attach(p.wide, &wire.Attach{
		Name: "management", Handle: responseHandle, SenderSettleMode: 1, Source: wire.Append(nil, &wire.Source{Address: management}),
	})
	p.c.flow(p.wide, responses, 1000, false, false)
	p.c.mu.Unlock()
	p.c.flush()
	p.settle()
}

func (p *program10) settle() {
	p.awaitQuiet()
	if p.browses { // a browser looks for new messages ten times a second
		time.Sleep(110 * time.Millisecond)
		p.awaitQuiet()
	}
	p.transcript = append(p.transcript, varying.ReplaceAllString(p.sent, "*")+"\n"+p.c.take())
	p.sent = ""
}

func (p *program10) say(format string, arguments ...any) { p.sent += fmt.Sprintf(format, arguments...) }

// links returns the program's own links that pass a test, in a fixed order.
func (p *program10) links(wanted func(*link10) bool) (list []*link10) {
	for _, s := range []*session10{p.wide, p.narrow} {
		for _, handle := range slices.Sorted(maps.Keys(s.links)) {
			if l := s.links[handle]; handle < coordinatorHandle && wanted(l) {
				list = append(list, l)
			}
		}
	}
	return list
}

func (p *program10) move(move int) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	p.count++
	ended := p.links(func(l *link10) bool { return !l.attached })
	senders := p.links(func(l *link10) bool { return !l.receives && l.credit > 0 && len(l.unsent) == 0 })
	incomplete := p.links(func(l *link10) bool { return len(l.unsent) > 0 })
	receivers := p.links(func(l *link10) bool { return l.receives })
	holders := p.links(func(l *link10) bool { return len(l.unsettled) > 0 })
	p.continueMessages(incomplete)
	switch n := p.r.IntN(40); {
	case move == declaringMove && !p.wide.shut:
		p.ask("PUT", "/queues/late", amqp10.Map{{Key: "durable", Value: true}, {Key: "arguments", Value: amqp10.Map{
			{Key: "x-max-length", Value: int32(2)}, {Key: "x-overflow", Value: "drop-head"},
		}}})
		p.queues = append(p.queues, "late")
	case len(ended) > 0:
		p.detach(ended[0])
	case len(incomplete) > 0 && !p.wide.shut && p.oneIn(5):
		l := pick(p.r, incomplete...)
		p.say("complete the message on %s", l.name)
		l.sendFrames(len(l.unsent))
	case len(senders) == 0 && !p.alarm.Load(), n < 2:
		p.attachSender()
	case len(receivers) == 0, n < 6:
		p.attachReceiver()
	case n < 16 && len(senders) > 0 && !p.wide.shut:
		p.publish(pick(p.r, senders...))
	case n < 23:
		l, credit := pick(p.r, receivers...), uint32(1+p.r.IntN(4))
		drain, echo := p.oneIn(4), p.oneIn(6) && l.queue != "stream" // a stream's messages can precede the echo
		p.say("flow %s: %d, drain %v, echo %v", l.name, credit, drain, echo)
		p.c.flow(l.session10, l, credit, drain, echo)
	case n < 32 && len(holders) > 0:
		p.dispose(pick(p.r, holders...))
	case n < 35 && !p.wide.shut:
		p.control()
	case n < 37 && !p.wide.shut:
		p.request()
	case n >= 37 && n < 39:
		p.detach(pick(p.r, slices.Concat(senders, incomplete, receivers)...))
	default:
		p.say("window")
		p.c.flow(p.narrow, nil, 0, false, false)
	}
}

// continueMessages sends a few frames of the links' messages in turn, but no last one.
func (p *program10) continueMessages(links []*link10) {
	for _, l := range slices.Repeat(links, p.r.IntN(4)) {
		if len(l.unsent) > 1 && !l.shut {
			l.sendFrames(1)
		}
	}
}

func (p *program10) freeHandle(s *session10) (handle uint32) {
	for s.links[handle] != nil {
		handle++
	}
	return handle
}

func (p *program10) anyQueue() string {
	if p.hasStream && p.oneIn(3) {
		return "stream"
	}
	return pick(p.r, p.queues...)
}

// anyAddress returns an address to which a message can be sent.
func (p *program10) anyAddress() string {
	own := p.links(func(l *link10) bool { return l.queue == "own" })
	switch n := p.r.IntN(12); {
	case p.routesAll:
	case n == 0:
		return pick(p.r, "/queues/missing", "/exchanges/missing/key", "/exchanges/amq.direct/unbound")
	case n < 3:
		return "/exchanges/amq.topic/key"
	case n < 6 && len(own) > 0:
		return pick(p.r, own...).address
	}
	return "/queues/" + p.anyQueue()
}

func (p *program10) attachSender() {
	target := &wire.Target{}
	address := p.anyAddress()
	if !p.oneIn(3) {
		target.Address = encodedText(address)
	}
	if p.keeps && p.oneIn(3) {
		target.Timeout = 60
	}
	x := &wire.Attach{Name: fmt.Sprint("link-", p.count), Handle: p.freeHandle(p.wide), SenderSettleMode: pick[uint8](p.r, 0, 0, 1, 2)}
	x.Target = wire.Append(nil, target)
	p.say("attach %s to %s, kept for %d", x.Name, shown(target.Address), target.Timeout)
	if l := p.c.attach(p.wide, x); target.Address == nil {
		l.queue = "anonymous"
	}
}

func filter(name string, value any) amqp10.Pair {
	return amqp10.Pair{Key: amqp10.Symbol(name), Value: amqp10.Described{Descriptor: amqp10.Symbol(name), Value: value}}
}

func (p *program10) attachReceiver() {
	s, queue := p.wide, p.anyQueue()
	if len(p.narrow.links) == 0 && p.oneIn(3) {
		s = p.narrow
	}
	source := &wire.Source{Address: encodedText("/queues/" + queue)}
	x := &wire.Attach{Name: fmt.Sprint("link-", p.count), Handle: p.freeHandle(s), SenderSettleMode: pick[uint8](p.r, 0, 0, 0, 1)}
	selector := filter("apache.org:selector-filter:string", "odd = true")
	taken := len(p.links(func(l *link10) bool { return l.receives && l.queue == queue })) > 0
	switch n := p.r.IntN(10); {
	case n == 0:
		source = &wire.Source{Dynamic: true, Capabilities: pick(p.r, nil, []amqp10.Symbol{"rabbitmq:volatile-queue"})}
		queue = "own"
	case n == 1:
		source = &wire.Source{Address: encodedText("/topic/key"), Filter: pick(p.r, nil, amqp10.Map{selector}),
			Durable: pick[uint32](p.r, 0, 2)}
		queue = "topic"
	case queue == "stream":
		source.Filter = amqp10.Map{filter("rabbitmq:stream-offset-spec", pick[any](p.r, "first", "next"))}
		if p.oneIn(3) {
			source.Filter = append(source.Filter, filter("amqp:application-properties-filter", amqp10.Map{{Key: "odd", Value: true}}))
		}
	case taken || n == 2 || queue == "late": // see program.consume
		source.DistributionMode = "copy"
		source.Filter = pick(p.r, nil, amqp10.Map{selector})
		queue = "browser"
		p.browses = true
	case p.keeps && p.oneIn(2):
		source.Timeout = 60
	}
	if s == p.narrow { // at a detach, a node drops a presettled message that waits for the window, and a sidecar requeues it
		x.SenderSettleMode = 0
	}
	x.ReceiverSettleMode = pick[uint8](p.r, 0, 0, 1)
	x.Source = wire.Append(nil, source)
	p.say("attach %s on %d from %s, mode %d", x.Name, s.channel, shown(x.Source), x.SenderSettleMode)
	p.c.attach(s, x).queue = queue
}

// inTransaction returns a delivery state, which may be in an open transaction.
func (p *program10) inTransaction(outcome []byte) []byte {
	if len(p.c.declared) == 0 || p.oneIn(2) {
		return outcome
	}
	p.say(", in a transaction")
	return wire.Append(nil, &wire.TransactionalState{TransactionID: p.c.declared[0], Outcome: outcome})
}

func (p *program10) publish(l *link10) {
	var to any
	if l.queue == "anonymous" {
		to = p.anyAddress()
	}
	var m []byte
	if p.oneIn(2) {
		m = amqp10.AppendSection(m, amqp10.SectionHeader, amqp10.List{true})
	}
	m = amqp10.AppendSection(m, amqp10.SectionProperties,
		amqp10.List{uint64(p.count), pick[any](p.r, nil, nil, amqp10.Binary("guest")), to})
	m = amqp10.AppendSection(m, amqp10.SectionApplicationProperties, amqp10.Map{{Key: "odd", Value: p.count%2 == 1}})
	body := fmt.Append(nil, "message ", p.count)
	if p.large && p.oneIn(2) {
		body = append(body, filler(p.count, pick(p.r, 20_000, 200_000, pick(p.r, largeSizes...), pick(p.r, largeSizes...)))...)
	}
	if p.oneIn(4) {
		m = amqp10.AppendSection(m, amqp10.SectionValue, string(body))
	} else {
		m = amqp10.AppendSection(m, amqp10.SectionData, amqp10.Binary(body))
	}
	settled := l.settleMode == 1 || (l.settleMode == 2 && p.oneIn(2))
	aborts := p.oneIn(15)
	p.say("send %d bytes on %s to %v, settled %v, aborted %v", len(body), l.name, to, settled, aborts)
	p.c.beginTransfer(l, m, settled, aborts, p.inTransaction(nil))
	if p.oneIn(4) {
		l.sendFrames(len(l.unsent))
	}
}

func (p *program10) dispose(l *link10) {
	at := p.r.IntN(len(l.unsettled))
	annotations := amqp10.Append(nil, amqp10.Map{{Key: amqp10.Symbol("x-note"), Value: amqp10.Array{"a", "b"}}})
	outcome := wire.Append(nil, pick[wire.Composite](p.r, &wire.Accepted{}, &wire.Accepted{}, &wire.Accepted{}, &wire.Released{},
		&wire.Rejected{}, &wire.Modified{DeliveryFailed: true}, &wire.Modified{MessageAnnotations: annotations},
		&wire.Modified{UndeliverableHere: true}))
	x := &wire.Disposition{Receiver: true, First: l.unsettled[at], Settled: !p.oneIn(5)}
	p.say("settle number %d of %s as %s, settled %v", at, l.name, shown(outcome), x.Settled)
	x.State = p.inTransaction(outcome)
	l.unsettled = slices.Delete(l.unsettled, at, at+1)
	p.c.send(l.channel, x, nil)
}

// control declares a transaction, or ends the open one.
func (p *program10) control() {
	var request wire.Composite = &wire.Declare{}
	if len(p.c.declared) > 0 {
		request = &wire.Discharge{TransactionID: p.c.declared[0], Fail: p.oneIn(4)}
		p.c.declared = nil
	}
	value, _ := amqp10.Parse(wire.Append(nil, request))
	p.say("control %v", value)
	p.c.transfer(p.wide.links[coordinatorHandle], amqp10.AppendSection(nil, amqp10.SectionValue, value), false, false, nil)
}

func (p *program10) request() {
	queue := pick(p.r, p.queues...)
	binding := amqp10.Map{{Key: "source", Value: "amq.topic"}, {Key: "destination_queue", Value: queue}, {Key: "binding_key", Value: "key"}}
	p.ask(pick(p.r,
		[]any{"GET", "/queues/" + queue, nil},
		[]any{"GET", "/queues/missing", nil},
		[]any{"DELETE", "/queues/" + queue + "/messages", nil},
		[]any{"PUT", "/queues/plain", amqp10.Map{{Key: "durable", Value: p.oneIn(2)}}},
		[]any{"POST", "/bindings", binding},
		[]any{"GET", "/bindings?src=amq.topic&dstq=" + queue + "&key=key", nil},
		[]any{"GET", "/api/whoami", nil},
	)...)
}

// ask sends a management request, which is a method, a path and a body.
func (p *program10) ask(request ...any) {
	p.say("request %v", request)
	m := amqp10.AppendSection(nil, amqp10.SectionProperties, amqp10.List{uint64(p.count), nil, request[1], request[0]})
	p.c.transfer(p.wide.links[requestHandle], amqp10.AppendSection(m, amqp10.SectionValue, request[2]), true, false, nil)
}

func (p *program10) detach(l *link10) {
	p.say("detach %s", l.name)
	p.c.send(l.channel, &wire.Detach{Handle: l.handle, Closed: true}, nil)
	delete(l.links, l.handle)
}

// end closes the links that would outlive the connection, and then the connection.
func (p *program10) end() {
	for _, l := range p.links(func(l *link10) bool { return p.keeps || strings.HasPrefix(l.queue, "topic") }) {
		p.c.mu.Lock()
		p.detach(l)
		p.c.mu.Unlock()
		p.c.flush()
		p.settle()
	}
	p.say("close")
	p.c.send(0, &wire.Close{}, nil)
	p.c.flush()
	p.settle()
}
