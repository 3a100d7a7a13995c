package simulation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

const (
	positionVhost    = "ledger"
	positionArgument = "x-stream-consumer-name"
	positionPrefetch = 5
	// reportTime is the manual's second in which acknowledgements can repeat after a crash, and the report's way.
	reportTime = time.Second + 100*time.Millisecond
)

// positionLedger checks the deliveries to the readers of one position. The body of a message is its number.
type positionLedger struct {
	world *World

	mu      sync.Mutex
	acked   []time.Time // by number; zero if the message may be repeated
	current *positionReader
}

func (l *positionLedger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

func (l *positionLedger) arrive(r *positionReader, number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case r.next != 0 && l.current != r:
		l.world.Errorf("%s gets %d, although %s has begun", r.name, number, l.current.name)
	case r.next != 0 && number != r.next:
		l.world.Errorf("%s gets %d instead of %d", r.name, number, r.next)
	case r.next == 0 && number > len(l.acked):
		l.world.Errorf("%s begins with %d, and skips %d", r.name, number, len(l.acked))
	case number < len(l.acked) && !l.acked[number].IsZero():
		l.world.Errorf("%s gets %d, which was acknowledged %v ago", r.name, number, time.Since(l.acked[number]))
	}
	l.current, r.next = r, number+1
}

func (l *positionLedger) acknowledge(r *positionReader, number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if number == len(l.acked) {
		l.acked = append(l.acked, time.Time{})
	}
	if !r.crashed && number < len(l.acked) {
		l.acked[number] = time.Now()
	}
}

// crash allows the repeats that follow the loss of a reader's node or connection at some time.
func (l *positionLedger) crash(r *positionReader, when time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.crashed = true
	for number, at := range l.acked {
		if l.current == r && when.Sub(at) < reportTime {
			l.acked[number] = time.Time{}
		}
	}
}

// positionReader is one connection of a reader.
type positionReader struct {
	name    string
	node    *Node
	socket  net.Conn
	session bool // it has a named session instead of a name for its position

	next    int // the ledger's lock guards these two
	crashed bool

	receive func() (body string, acknowledge func() error, err error)
	cancel  func() error // nil unless the protocol can acknowledge after it
	close   func() error

	stopping, ended chan struct{}
}

var positionProtocols = map[string]func(*positionReader) error{
	oneChannel: (*positionReader).openV091, byAMQP10: (*positionReader).openV10, bySTOMP: (*positionReader).openSTOMP,
}

func (r *positionReader) openV091() error {
	config := amqp.Config{Heartbeat: 5 * time.Second, Dial: func(_, _ string) (net.Conn, error) { return r.socket, nil }}
	arguments := amqp.Table{positionArgument: "billing"}
	if r.session {
		config.Properties, arguments = amqp.Table{"x-session-id": "billing", "x-session-on-close": "keep"}, nil
	}
	conn, err := amqp.DialConfig(r.node.AMQPURL()+positionVhost, config)
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	err = ch.Qos(positionPrefetch, 0, false)
	deliveries, refusal := ch.Consume(streamName, "reader", false, false, false, false, arguments)
	r.receive = func() (string, func() error, error) {
		if d, open := <-deliveries; open {
			return string(d.Body), func() error { return d.Ack(false) }, nil
		}
		return "", nil, errDisconnected
	}
	if r.close = conn.Close; !r.session {
		r.cancel = func() error { return ch.Cancel("reader", false) }
	}
	return errors.Join(err, refusal)
}

func (r *positionReader) openV10() error {
	ctx := context.Background()
	login := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password), HostName: "vhost:" + positionVhost}
	if r.session {
		login.ContainerID = "billing"
	}
	conn, err := amqp10.NewConn(ctx, r.socket, login)
	if err != nil {
		return err
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	o := &amqp10.ReceiverOptions{Credit: positionPrefetch, Properties: map[string]any{positionArgument: "billing"}}
	if r.session {
		o = &amqp10.ReceiverOptions{Credit: positionPrefetch, Name: "billing", SourceExpiryPolicy: amqp10.ExpiryPolicyNever}
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+streamName, o)
	r.receive = func() (string, func() error, error) {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return "", nil, err
		}
		return string(m.GetData()), func() error { return receiver.AcceptMessage(ctx, m) }, nil
	}
	r.close = func() error {
		time.Sleep(time.Millisecond) // the library's close can overtake its last disposition
		return conn.Close()
	}
	return err
}

func (r *positionReader) openSTOMP() error {
	client := stomptest.On(r.socket)
	login := []string{"login:" + user, "passcode:" + password, "host:" + positionVhost}
	prefetch := fmt.Sprint("prefetch-count:", positionPrefetch)
	subscribe := []string{"id:s", "destination:/amq/queue/" + streamName, "ack:client-individual", prefetch}
	if r.session {
		login = append(login, "x-session-id:billing", "x-session-on-close:keep")
	} else {
		subscribe = append(subscribe, positionArgument+":billing")
	}
	if _, err := client.Connect(login...); err != nil {
		return err
	}
	r.receive = func() (string, func() error, error) {
		f, err := client.Next()
		if err == nil && f.Command != "MESSAGE" {
			err = f
		}
		return f.Body, func() error { return client.Post(stomptest.New("ACK", "id:"+f.Headers["ack"])) }, err
	}
	r.close = func() error { return client.Post(stomptest.New("DISCONNECT", "receipt:end")) }
	return client.Post(stomptest.New("SUBSCRIBE", subscribe...))
}

// run acknowledges one message after the other. At a clean stop, it first finishes its prefetched ones if it can.
func (r *positionReader) run(l *positionLedger) {
	type delivery struct {
		number      int
		acknowledge func() error
	}
	arrived := make(chan delivery, 100)
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(arrived)
		for body, acknowledge, err := r.receive(); err == nil; body, acknowledge, err = r.receive() {
			number, _ := strconv.Atoi(body)
			l.arrive(r, number)
			arrived <- delivery{number, acknowledge}
		}
	})
	finish := func(d delivery) {
		time.Sleep(50 * time.Millisecond)
		if d.acknowledge() == nil {
			l.acknowledge(r, d.number)
		}
	}
	for works := true; works; {
		select {
		case d, open := <-arrived:
			if works = open; open {
				finish(d)
			}
		case <-r.stopping:
			if r.cancel != nil && r.cancel() == nil {
				for d := range arrived {
					finish(d)
				}
			}
			works = false
		}
	}
	_ = r.close() // it fails after a crash
	reading.Wait()
	_ = r.socket.Close()
	close(r.ended)
}
