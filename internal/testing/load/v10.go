package load

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// handshake is the timeout of an AMQP 1.0 handshake. A paused node accepts connections but never
// responds.
const handshake = 3 * time.Second

// sessionV10 is a session on a connection of its own.
type sessionV10 struct {
	*amqp.Session
	//nolint:containedctx // ends with the connection
	life context.Context
}

// onV10 connects to a node by AMQP 1.0 for as long as work takes.
func (l *Load) onV10(node int, work func(*sessionV10) bool) (connected, useful bool) {
	ctx, cancel := context.WithTimeout(context.Background(), handshake)
	defer cancel()
	target, err := url.Parse(l.URLs[node])
	if err != nil {
		return false, false
	}
	password, _ := target.User.Password()
	vhost := cmp.Or(strings.TrimPrefix(target.Path, "/"), "/")
	server, err := l.Dial(ctx, "tcp", target.Host)
	if err != nil {
		return false, false
	}
	defer func() { _ = server.Close() }()
	conn, err := amqp.NewConn(ctx, server, &amqp.ConnOptions{
		SASLType: amqp.SASLTypePlain(target.User.Username(), password), HostName: "vhost:" + vhost,
		IdleTimeout: 3 * l.Heartbeat, WriteTimeout: handshake,
	})
	if err != nil {
		return false, false
	}
	// Closing waits for a socket that a stopped node does not read.
	defer func() {
		timer := time.AfterFunc(time.Second, func() { _ = server.Close() })
		defer timer.Stop()
		_ = conn.Close()
	}()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return false, false
	}
	life, end := context.WithCancel(context.Background())
	defer end()
	return true, work(&sessionV10{session, life})
}

// linkOutlet is a sender of AMQP 1.0.
type linkOutlet struct {
	sender *amqp.Sender
	sent   chan amqp.SendReceipt
	heard  chan word
}

func (s *sessionV10) outlet(ctx context.Context, queue string, window int) (*linkOutlet, error) {
	ctx, cancel := context.WithTimeout(ctx, handshake)
	defer cancel()
	sender, err := s.NewSender(ctx, "/queues/"+queue, nil)
	if err != nil {
		return nil, err
	}
	o := &linkOutlet{sender, make(chan amqp.SendReceipt, window), make(chan word, window)}
	go o.listen(s.life)
	return o, nil
}

// listen passes on the outcomes in the order of the publishes, until the link ends.
func (o *linkOutlet) listen(life context.Context) {
	defer close(o.heard)
	for i := 0; ; i++ {
		var receipt amqp.SendReceipt
		select {
		case receipt = <-o.sent:
		case <-life.Done():
			return
		}
		state, err := receipt.Wait(life)
		if err != nil {
			return
		}
		w := word{i, checker.Refused}
		if _, ok := state.(*amqp.StateAccepted); ok {
			w.outcome = checker.Confirmed
		}
		o.heard <- w
	}
}

func (o *linkOutlet) publish(_ string, body []byte, priority uint8) error {
	m := amqp.NewMessage(body)
	m.Header = &amqp.MessageHeader{Durable: true, Priority: priority}
	ctx, cancel := context.WithTimeout(context.Background(), lastConfirms) // the timeout includes the wait for link credit
	defer cancel()
	receipt, err := o.sender.SendWithReceipt(ctx, m, nil)
	if err == nil {
		o.sent <- receipt
	}
	return err
}

func (o *linkOutlet) words() <-chan word { return o.heard }

// linkInlet is a receiver of AMQP 1.0 that settles second: the broker's answer to a settlement says
// that it is committed.
type linkInlet struct {
	receiver *amqp.Receiver
	in       chan message
	life     context.Context //nolint:containedctx // ends with the connection

	settling sync.WaitGroup
	mu       sync.Mutex
	err      error // the first settlement that was not answered
}

func (s *sessionV10) inlet(ctx context.Context, queue string, prefetch int) (*linkInlet, error) {
	ctx, cancel := context.WithTimeout(ctx, handshake)
	defer cancel()
	receiver, err := s.NewReceiver(ctx, "/queues/"+queue, &amqp.ReceiverOptions{
		Credit: int32(prefetch), SettlementMode: amqp.ReceiverSettleModeSecond.Ptr(),
	})
	if err != nil {
		return nil, err
	}
	i := &linkInlet{receiver: receiver, in: make(chan message, prefetch), life: s.life}
	go i.listen()
	return i, nil
}

func (i *linkInlet) listen() {
	defer close(i.in)
	for {
		m, err := i.receiver.Receive(i.life, nil)
		if err != nil {
			return
		}
		again := m.Header != nil && (!m.Header.FirstAcquirer || m.Header.DeliveryCount > 0)
		i.in <- message{body: m.GetData(), redelivered: again, death: deathOfV10(m), handle: m}
	}
}

// deathOfV10 returns the newest dead-lettering record of an AMQP 1.0 message, or nil if it is no
// dead letter.
func deathOfV10(m *amqp.Message) *checker.Death {
	deaths, _ := m.Annotations["x-opt-deaths"].([]map[any]any)
	if len(deaths) == 0 {
		return nil
	}
	var death checker.Death
	for key, value := range deaths[0] {
		switch fmt.Sprint(key) {
		case "queue":
			death.Queue = fmt.Sprint(value)
		case "reason":
			death.Reason = fmt.Sprint(value)
		case "count":
			count, _ := value.(uint64)
			death.Count = int64(count)
		}
	}
	return &death
}

func (i *linkInlet) messages() <-chan message { return i.in }

func (i *linkInlet) accept(ms []message) error {
	for _, m := range ms {
		i.settle(m, i.receiver.AcceptMessage)
	}
	return nil
}

func (i *linkInlet) refuse(m message, how Verdict) error {
	i.settle(m, func(ctx context.Context, m *amqp.Message) error {
		switch how {
		case Reject:
			return i.receiver.RejectMessage(ctx, m, nil)
		case Return:
			return i.receiver.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true})
		default:
			return i.receiver.ReleaseMessage(ctx, m)
		}
	})
	return nil
}

// settle settles a message without waiting for the broker's disposition.
func (i *linkInlet) settle(m message, how func(context.Context, *amqp.Message) error) {
	i.settling.Go(func() {
		if err := how(i.life, m.handle.(*amqp.Message)); err != nil {
			i.mu.Lock()
			defer i.mu.Unlock()
			i.err = err
		}
	})
}

func (i *linkInlet) barrier() error {
	i.settling.Wait()
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.err
}
