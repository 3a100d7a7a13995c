package simulation

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// byGet is a consumer of AMQP 0-9-1 that polls.
const byGet = "basic.get"

// clientStyle is the way in which a client speaks to the broker.
type clientStyle struct {
	protocol       string
	acknowledges   bool   // a publisher asks for confirms; a consumer acknowledges
	session        string // the named session or MQTT's client id; "" for none
	sessionSeconds int
}

// departure is the way in which a client leaves. If its protocol lacks that way, it drops its socket.
type departure string

const (
	byDropping       departure = "drops its socket"
	byClosing        departure = "closes its connection"
	byCancelling     departure = "cancels its consumer"
	byClosingChannel departure = "closes its channel"
)

// trackedVisit is one connection, which either publishes or consumes from one queue.
type trackedVisit struct {
	clientStyle
	ledger    *copyLedger
	random    *rand.Rand
	name      string
	login     string
	node      *Node
	queue     *trackedQueue // nil for a publisher
	readLag   time.Duration // before each read of the socket
	timeout   time.Duration // after this time it drops its socket, whatever it is waiting for
	departure departure
	isLast    bool // it reads what is left at the end of the run

	socket       net.Conn
	address      string
	reader       sync.WaitGroup
	began, ended time.Duration
	result       string
}

func (v *trackedVisit) String() string {
	words := []string{v.protocol}
	switch {
	case v.queue == nil && v.acknowledges:
		words = append(words, "with confirms")
	case v.queue == nil:
		words = append(words, "without confirms")
	case v.acknowledges:
		words = append(words, "acknowledges from "+v.queue.name)
	default:
		words = append(words, "no-ack from "+v.queue.name)
	}
	if v.session != "" {
		words = append(words, "in a session")
	}
	if v.readLag > 0 {
		words = append(words, "slow")
	}
	return fmt.Sprintf("%s (%s, as %s at %s)", v.name, strings.Join(words, ", "), v.login, v.node.Name)
}

// mustAcknowledge reports whether the consumer has to acknowledge a message. MQTT delivers at the lower of two QoS.
func (v *trackedVisit) mustAcknowledge(m *trackedMessage) bool {
	atQoS0 := v.protocol == byMQTT && m.from.protocol == byMQTT && !m.from.acknowledges
	return v.acknowledges && !atQoS0
}

// trailerBytes returns the number of bytes that follow a body in its frame.
func (v *trackedVisit) trailerBytes() int {
	if v.protocol == byMQTT || v.protocol == byAMQP10 {
		return 0
	}
	return 1
}

// run connects, calls use, and records the visit.
func (v *trackedVisit) run(ctx context.Context, use func(context.Context) error) error {
	w := v.ledger.world
	ctx, drop := context.WithTimeout(ctx, v.timeout)
	defer drop()
	port := map[string]string{oneChannel: amqpPort, byGet: amqpPort, byAMQP10: amqpPort, bySTOMP: stompPort, byMQTT: mqttPort}[v.protocol]
	v.began = w.elapsed()
	conn, err := w.dialAsClient(ctx, "tcp", v.node.Name+port)
	if err != nil {
		return err
	}
	v.address = conn.LocalAddr().String()
	v.socket = &slowConn{Conn: conn, lag: v.readLag, closed: make(chan struct{})}
	context.AfterFunc(ctx, func() { _ = v.socket.Close() })
	v.ledger.addVisit(v)

	switch err = use(ctx); {
	case ctx.Err() != nil:
		v.result = "stops waiting, and drops its socket"
	case err != nil:
		v.result = strings.Join(strings.Fields(err.Error()), " ")
	default:
		v.result = string(v.departure)
	}
	drop()
	v.reader.Wait()
	v.ended = w.elapsed()
	w.Eventf("%v, since %.3f: %s", v, v.began.Seconds(), v.result)
	return err
}

// slowConn waits before each read. Close ends that wait, because libraries hold a mutex until their reader has ended.
type slowConn struct {
	net.Conn
	lag     time.Duration
	closing sync.Once
	closed  chan struct{}
}

func (c *slowConn) Read(p []byte) (int, error) {
	if c.lag > 0 {
		select {
		case <-time.After(c.lag):
		case <-c.closed:
		}
	}
	return c.Conn.Read(p)
}

func (c *slowConn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// sessionProperties returns the connection properties of a named session. That of a queue's owner outlasts a clean close.
func (v *trackedVisit) sessionProperties() map[string]any {
	if v.session == "" {
		return nil
	}
	properties := map[string]any{"x-session-id": v.session, "x-session-expiry": fmt.Sprint(v.sessionSeconds)}
	if v.queue != nil && v.queue.owner != nil {
		properties["x-session-on-close"] = "keep"
	}
	return properties
}

func (v *trackedVisit) openV091() (*amqp.Connection, *amqp.Channel, error) {
	login := &amqp.PlainAuth{Username: v.login, Password: password}
	config := amqp.Config{SASL: []amqp.Authentication{login}, Vhost: "/", Locale: "en_US", Properties: v.sessionProperties()}
	conn, err := amqp.Open(v.socket, config)
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	return conn, ch, err
}

func (v *trackedVisit) openV10(ctx context.Context) (*amqp10.Conn, *amqp10.Session, error) {
	options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(v.login, password), Properties: v.sessionProperties()}
	conn, err := amqp10.NewConn(ctx, v.socket, options)
	if err != nil {
		return nil, nil, err
	}
	session, err := conn.NewSession(ctx, nil)
	return conn, session, err
}

func (v *trackedVisit) openSTOMP() (*stomptest.Client, error) {
	headers := []string{"login:" + v.login, "passcode:" + password, "host:/"}
	for _, name := range slices.Sorted(maps.Keys(v.sessionProperties())) {
		headers = append(headers, fmt.Sprint(name, ":", v.sessionProperties()[name]))
	}
	client := stomptest.On(v.socket)
	_, err := client.Connect(headers...)
	return client, err
}

// openMQTT connects, and reports whether the broker still has the client's session.
func (v *trackedVisit) openMQTT() (c mqttSocket, sessionPresent bool, err error) {
	c = mqttSocket{bufio.NewReader(v.socket), bufio.NewWriter(v.socket)}
	err = c.send(&packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: v.session, CleanStart: v.session == "",
		UsernameFlag: true, Username: v.login, PasswordFlag: true, Password: []byte(password),
		Properties: &packets.Properties{SessionExpiryInterval: new(uint32(v.sessionSeconds))},
	})
	if err != nil {
		return c, false, err
	}
	reply, err := packets.ReadPacket(c.in)
	if err != nil {
		return c, false, err
	}
	ack, ok := reply.Content.(*packets.Connack)
	if !ok || ack.ReasonCode != packets.ConnackSuccess {
		return c, false, fmt.Errorf("the reply is %v", reply)
	}
	return c, ack.SessionPresent, nil
}
