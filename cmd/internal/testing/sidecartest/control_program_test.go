package sidecartest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
)

// role is a kind of application. run returns nil when its connection has done its work.
type role struct {
	name  string
	run   func(*actor, *amqp.Channel) error
	run10 func(*actor, *amqp10.Session) error // replaces run for AMQP 1.0

	overflow string // if set, the queue of its results keeps only resultsMax messages
}

// resultsMax is reached at about the time of a fault.
const resultsMax = 6

// largeRole takes part in few comparisons, because it takes long.
var largeRole = role{name: "large", run: (*actor).publishLarge}

var roles = []role{
	{name: "publisher", run: (*actor).publishAll},
	{name: "confirmed", run: (*actor).publishConfirmed},
	{name: "refused", run: (*actor).publishConfirmed, overflow: "reject-publish"},
	{name: "displacing", run: (*actor).publishConfirmed, overflow: "drop-head"},
	{name: "declaring", run: (*actor).publishConfirmed},
	{name: "short-lived", run: func(a *actor, ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(a.results(), true, false, false, false, nil); err != nil {
			return err
		}
		return a.publish(ch)
	}},
	{name: "worker", run: func(a *actor, ch *amqp.Channel) error { return a.work(ch, false) }},
	{name: "transacted", run: func(a *actor, ch *amqp.Channel) error { return a.work(ch, true) }},
	{name: "reader", run: (*actor).read},

	{name: "publisher", run10: func(a *actor, s *amqp10.Session) error { return a.send10(s, amqp10.SenderSettleModeSettled, false) }},
	{name: "confirmed", run10: func(a *actor, s *amqp10.Session) error { return a.send10(s, amqp10.SenderSettleModeUnsettled, false) }},
	{name: "short-lived", run10: func(a *actor, s *amqp10.Session) error { return a.send10(s, amqp10.SenderSettleModeSettled, true) }},
	{name: "worker", run10: (*actor).work10},
	{name: "reader", run10: (*actor).read10},
}

func (r role) String() string {
	if r.run10 != nil {
		return r.name + "-1.0"
	}
	return r.name
}

// actor is an application with a plain reconnect loop.
type actor struct {
	role
	w       *world
	front   string // "direct" or "sidecar"
	control *actor // the direct twin of an actor behind the sidecar

	conn      *amqp.Connection
	socket    net.Conn    // of conn
	connected atomic.Bool // its role is running on an open connection

	mu       sync.Mutex
	next     int
	accepted []string // the messages that the application takes for sent
	got      []string // by a reader
	ended    []string // why its open connections have ended

	sent, received sharedText // the bytes that the other end of its sockets has read and written
}

// recorder is the far end of an actor's socket.
type recorder struct {
	net.Conn
	a *actor
}

func (r recorder) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	_, _ = r.a.received.Write(b[:n])
	return n, err
}

func (r recorder) Write(b []byte) (int, error) {
	n, err := r.Conn.Write(b)
	_, _ = r.a.sent.Write(b[:n])
	return n, err
}

// lostInSocket reports whether a lost message had no acknowledgement, and was last in the application's socket.
func (a *actor) lostInSocket(body string) bool {
	frame := fmt.Sprintf("\x03\x00\x01\x00\x00\x00%c%s\xce", len(body), body)
	if a.run10 != nil {
		frame = fmt.Sprintf("\x00\x53\x75\xa0%c%s", len(body), body)
	}
	if a.name == "reader" {
		return strings.Contains(a.received.String(), frame)
	}
	return a.name == "publisher" && !strings.Contains(a.sent.String(), frame)
}

func (a *actor) jobs() string { return a.front + "." + a.String() + ".jobs" }

func (a *actor) results() string { return a.front + "." + a.String() + ".results" }

func (a *actor) note(list *[]string, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	*list = append(*list, text)
}

// noteEnd records why an open connection has ended. The timeout of a frozen host has no control if another fault has
// kept the direct connection from opening before the freeze.
func (a *actor) noteEnd(err error) {
	local, _ := a.w.local.state()
	timedOut := a.w.timedOut && local.holdsDown && strings.Contains(err.Error(), "i/o timeout")
	if timedOut && a.control != nil && !a.control.connected.Load() {
		return
	}
	a.note(&a.ended, err.Error())
}

func (a *actor) loop() {
	for try := 0; a.w.running.Err() == nil; a.w.pause() {
		if a.run10 != nil {
			if !a.connect10(try) {
				try++
			}
			continue
		}
		conn, err := amqp.DialConfig("amqp://ann:secret@broker", amqp.Config{Heartbeat: 30 * time.Second,
			Dial: func(_, _ string) (net.Conn, error) { return a.dial(try) }})
		if err != nil {
			try++
			continue
		}
		ch, err := conn.Channel()
		if err != nil {
			continue
		}
		a.conn = conn
		closed := conn.NotifyClose(make(chan *amqp.Error, 1))
		a.connected.Store(true)
		err = a.run(a, ch)
		a.connected.Store(false)
		_ = conn.Close()
		if why := <-closed; why != nil {
			err = why
		}
		if err != nil {
			a.noteEnd(err)
		}
	}
}

func (a *actor) dial(try int) (nc net.Conn, err error) {
	ctx, cancel := context.WithTimeout(a.w.running, 30*time.Second)
	defer cancel()
	if _, err = a.w.local.pass(ctx, ""); err != nil {
		return nil, err
	}
	if a.front == "sidecar" {
		nc, err = a.w.current.Load().Dial("", "")
	} else {
		nc, err = a.w.dialName(ctx, siteNames[try%len(siteNames)])
	}
	if err != nil {
		return nil, err
	}
	nc = through(recorder{nc, a}, a.w.local)
	a.socket = nc
	deadline, _ := ctx.Deadline()
	return nc, nc.SetDeadline(deadline) // the library clears it after the handshake
}

func (a *actor) publish(ch *amqp.Channel) error {
	a.next++
	body := strconv.Itoa(a.next)
	exchange := ""
	if a.name == "declaring" { // each message needs an exchange and a binding that a standby may lack
		exchange = a.results() + body
		err := errors.Join(ch.ExchangeDeclare(exchange, "fanout", true, false, false, false, nil),
			ch.QueueBind(a.results(), "", exchange, false, nil))
		if err != nil {
			return err
		}
	}
	confirm, err := ch.PublishWithDeferredConfirm(exchange, a.results(), false, false, amqp.Publishing{Body: []byte(body)})
	if err == nil && (confirm == nil || confirm.Wait()) {
		a.note(&a.accepted, body)
	}
	return err
}

func (a *actor) publishAll(ch *amqp.Channel) (err error) {
	for ; err == nil && a.w.running.Err() == nil; a.w.pause() {
		err = a.publish(ch)
	}
	return err
}

func (a *actor) publishConfirmed(ch *amqp.Channel) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	return a.publishAll(ch)
}

// publishLarge sends a large message in a transaction of each of two channels, with one frame of each at every beat.
// The first channel publishes small messages meanwhile.
func (a *actor) publishLarge(first *amqp.Channel) error {
	var channels []*amqp.Channel
	var frames [][][]byte
	base := a.next + 1
	for i := range 2 {
		ch, err := a.conn.Channel()
		if err != nil {
			return err
		}
		if err = ch.Tx(); err != nil {
			return err
		}
		a.next++
		channels = append(channels, ch)
		m := &wire.BasicPublish{RoutingKey: []byte(a.results())}
		frames = append(frames, messageFrames(uint16(2+i), m, &message.Properties{}, []byte(paddedBody(a.next))))
	}
	err := first.Confirm(false)
	for round := 0; err == nil && a.w.running.Err() == nil; round++ {
		for i, own := range frames {
			if round < len(own) && err == nil {
				_, _ = a.socket.Write(own[round]) // the library reports a closed connection
			}
			if round == len(own)-1 && err == nil {
				if err = channels[i].TxCommit(); err == nil {
					a.note(&a.accepted, strconv.Itoa(base+i))
				}
			}
		}
		err = errors.Join(err, a.publish(first))
		a.w.pause()
	}
	return err
}

// paddedBody is just too large to travel whole for every second number.
func paddedBody(number int) string {
	return strconv.Itoa(number) + filler(number, largeSizes[number%2])
}

// consume handles deliveries until the program ends.
func (a *actor) consume(ch *amqp.Channel, autoAck bool, handle func(amqp.Delivery) error) error {
	deliveries, err := ch.Consume(a.jobs(), "", autoAck, false, false, false, nil)
	for err == nil {
		select {
		case d, open := <-deliveries:
			if !open {
				return amqp.ErrClosed
			}
			err = handle(d)
		case <-a.w.running.Done():
			return nil
		}
	}
	return err
}

func (a *actor) work(ch *amqp.Channel, transacted bool) error {
	err := ch.Qos(3, 0, false)
	if err == nil && transacted {
		err = ch.Tx()
	}
	if err != nil {
		return err
	}
	return a.consume(ch, false, func(d amqp.Delivery) error {
		a.w.pause()
		err := ch.Publish("", a.results(), false, false, amqp.Publishing{Body: d.Body})
		if err == nil {
			err = d.Ack(false)
		}
		if err == nil && transacted {
			err = ch.TxCommit()
		}
		return err
	})
}

func (a *actor) read(ch *amqp.Channel) error {
	return a.consume(ch, true, func(d amqp.Delivery) error {
		a.note(&a.got, string(d.Body))
		return nil
	})
}

// pause waits for the program's next beat, so that both fronts act at the same moments. Beats are frequent around
// the start and the end of a fault, and rare in between.
func (w *world) pause() {
	const beat = 500 * time.Millisecond
	for task.Sleep(w.running, time.Until(time.Now().Truncate(beat).Add(beat))) {
		if time.Now().UnixNano() < w.busyUntil.Load() || time.Now().Truncate(20*time.Second).Equal(time.Now()) {
			return
		}
	}
}
