package node

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/stomptest"
	"github.com/understudy-mq/understudy/session"
)

// intakeBytesMax is the size limit in these tests. A body of that size has three pieces.
const intakeBytesMax = 2*session.PieceBytes + 1000

// publishFunc sends count copies of a message to amq.topic, without waiting between them if the
// protocol allows that. It returns nil once all are confirmed, or else the refusal.
type publishFunc func(count int, body, userID string) error

// intakeProtocol is one way to publish, with the texts of its refusals.
type intakeProtocol struct {
	connect       func(t *testing.T, n *Node, user string) publishFunc
	envelopeBytes int // count towards the size limit, besides the body
	tooLarge      string
	wrongUserID   string // "" if the protocol has no user-id
	blocked       string // "" if a blocked publisher waits
}

func intakeProtocols() map[string]intakeProtocol {
	const tooLarge = "larger than configured max size"
	const wrongUserID = "but authenticated user was"
	direct := func(t *testing.T, n *Node) net.Conn { return connectTo(t, n, "amqp") }
	over10 := func(dial func(*testing.T, *Node) net.Conn) intakeProtocol {
		return intakeProtocol{
			connect:       func(t *testing.T, n *Node, user string) publishFunc { return publisherOver10(t, dial(t, n), user) },
			envelopeBytes: 8, tooLarge: "exceeds the maximum size", wrongUserID: "user-id is",
		}
	}
	return map[string]intakeProtocol{
		"AMQP 0-9-1": {connect: publisherOver091, tooLarge: tooLarge, wrongUserID: wrongUserID},
		"AMQP 1.0":   over10(direct),
		"tunnel":     over10(connectProtected),
		"MQTT":       {connect: publisherOverMQTT, tooLarge: "DISCONNECT 95"},
		"STOMP":      {connect: publisherOverSTOMP, tooLarge: "max-message-bytes", wrongUserID: wrongUserID},
		"HTTP":       {connect: publisherOverHTTP, tooLarge: tooLarge, wrongUserID: wrongUserID, blocked: "publishers are blocked"},
	}
}

func publisherOver091(t *testing.T, n *Node, user string) publishFunc {
	_, ch := nodetest.ChannelAs(t, n, user)
	wantSuccess(t, ch.Confirm(false))
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	return func(count int, body, userID string) (err error) {
		var last *amqp.DeferredConfirmation
		for i := 0; i < count && err == nil; i++ {
			last, err = ch.PublishWithDeferredConfirm("amq.topic", "k", false, false, amqp.Publishing{Body: []byte(body), UserId: userID})
		}
		if err != nil || !last.Wait() {
			return <-closed
		}
		return nil
	}
}

func connectTo(t *testing.T, n *Node, protocol string) net.Conn {
	conn, err := nodetest.Connect("tcp", nodetest.Address(n, protocol))
	wantSuccess(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// limitHider replaces the size limit in the broker's attach frame with 0, which means no limit. The
// client library would otherwise refuse a large message itself.
type limitHider struct{ net.Conn }

func (c limitHider) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	limit := binary.BigEndian.AppendUint64(nil, intakeBytesMax)
	copy(b, bytes.ReplaceAll(b[:n], limit, make([]byte, len(limit))))
	return n, err
}

func publisherOver10(t *testing.T, socket net.Conn, user string) publishFunc {
	options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, "secret")}
	conn, err := amqp10.NewConn(t.Context(), limitHider{socket}, options)
	wantSuccess(t, err)
	s, err := conn.NewSession(t.Context(), nil)
	wantSuccess(t, err)
	sender, err := s.NewSender(t.Context(), "/exchanges/amq.topic/k", nil)
	wantSuccess(t, err)
	return func(count int, body, userID string) (err error) {
		m := amqp10.NewMessage([]byte(body))
		if userID != "" {
			m.Properties = &amqp10.MessageProperties{UserID: []byte(userID)}
		}
		for i := 0; i < count && err == nil; i++ {
			err = sender.Send(t.Context(), m, nil)
		}
		return err
	}
}

func publisherOverMQTT(t *testing.T, n *Node, user string) publishFunc {
	c := openMQTT(t, n, mqtttest.Options{User: user})
	return func(count int, body, _ string) error {
		for i := range count {
			c.Publish(mqtttest.Message{Topic: "k", Payload: body, QoS: 1, ID: i + 1})
		}
		for i := range count {
			if reply := c.Next(); reply != fmt.Sprint("PUBACK #", i+1) {
				return errors.New(reply)
			}
		}
		return nil
	}
}

func publisherOverSTOMP(t *testing.T, n *Node, user string) publishFunc {
	c := stomptest.On(connectTo(t, n, "stomp"))
	_, err := c.Connect("login:"+user, "passcode:secret")
	wantSuccess(t, err)
	return func(count int, body, userID string) error {
		var headers []string
		if userID != "" {
			headers = append(headers, "user-id:"+userID)
		}
		for range count - 1 {
			if err := c.Post(stomptest.Send("/topic/k", body, headers...)); err != nil {
				return err
			}
		}
		return c.Do(stomptest.Send("/topic/k", body, headers...))
	}
}

func publisherOverHTTP(t *testing.T, n *Node, user string) publishFunc {
	return func(count int, body, userID string) error {
		properties := "{}"
		if userID != "" {
			properties = fmt.Sprintf(`{"user_id":%q}`, userID)
		}
		request := fmt.Sprintf(`{"routing_key":"k","payload":%q,"properties":%s}`, body, properties)
		for range count {
			status, text := nodetest.Request(t, n, user+":secret", "POST", "/api/exchanges/%2F/amq.topic/publish", request)
			if status != 200 {
				return errors.New(text)
			}
		}
		return nil
	}
}

// intakeCase is one protocol on a node whose queue "q" gets all that is published.
type intakeCase struct {
	intakeProtocol
	t      *testing.T
	n      *Node
	gauge  *gauge
	name   string
	reader *amqp.Channel
}

// overEveryProtocol runs a test once for each protocol, on one node in simulated time. The node has
// the users "ann" and "proxy", who is an impersonator.
func overEveryProtocol(t *testing.T, test func(intakeCase)) {
	nodetest.Simulate(t, func(t *testing.T) {
		c := nodetest.Settings(t, 1)
		c.MQTT = "127.0.0.1:0"
		c.STOMP = "127.0.0.1:0"
		c.MaxMessageBytes = intakeBytesMax
		n, gauge := startGauged(t, c)
		nodetest.Ready(t, n)
		for user, tags := range map[string]string{"ann": "management", "proxy": "management,impersonator"} {
			nodetest.Call(t, n, "PUT", "/api/users/"+user, fmt.Sprintf(`{"password":"secret","tags":%q}`, tags), 201)
			nodetest.Permit(t, n, user, ".*", ".*", ".*", 201)
		}
		reader, err := nodetest.Dial(t, n).Channel()
		wantSuccess(t, err)
		_, err = reader.QueueDeclare("q", true, false, false, false, nil)
		wantSuccess(t, err)
		wantSuccess(t, reader.QueueBind("q", "k", "amq.topic", false, nil))
		protocols := intakeProtocols()
		for _, name := range slices.Sorted(maps.Keys(protocols)) {
			test(intakeCase{protocols[name], t, n, gauge, name, reader})
		}
	})
}

// wantResult checks that err contains the text of a refusal, or is nil if that text is empty.
func (c intakeCase) wantResult(action string, err error, refusal string) {
	c.t.Helper()
	if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
		c.t.Errorf("%s, %s: got the refusal %v, want %q", c.name, action, err, refusal)
	}
}

// wantQueued empties the queue, and checks the number of its messages.
func (c intakeCase) wantQueued(when string, want int) {
	c.t.Helper()
	got, err := c.reader.QueuePurge("q", false)
	wantSuccess(c.t, err)
	if got != want {
		c.t.Errorf("%s, %s: the queue has %d messages, want %d", c.name, when, got, want)
	}
}

// receivedBytes returns the bytes that the node has read from its open connections.
func (c intakeCase) receivedBytes() (sum int) {
	for _, x := range c.n.clients.Connections() {
		sum += int(x.Received)
	}
	return sum
}

func TestEveryProtocolTakesAMessageUpToTheSizeLimitAndNoLarger(t *testing.T) {
	overEveryProtocol(t, func(c intakeCase) {
		publish := c.connect(c.t, c.n, "ann")
		largest := strings.Repeat("0123456", intakeBytesMax/7+1)[:intakeBytesMax-c.envelopeBytes]
		c.wantResult("the largest message", publish(1, largest, ""), "")
		d, _, err := c.reader.Get("q", true)
		wantSuccess(c.t, err)
		if string(d.Body) != largest {
			c.t.Errorf("%s: the body of %d bytes arrives changed, with %d bytes", c.name, len(largest), len(d.Body))
		}
		c.wantResult("one more byte", publish(1, largest+"x", ""), c.tooLarge)
		c.wantQueued("after the refusal", 0)
	})
}

func TestEveryProtocolTakesAnotherUsersIDOnlyFromAnImpersonator(t *testing.T) {
	overEveryProtocol(t, func(c intakeCase) {
		if c.wrongUserID == "" {
			return
		}
		c.wantResult("ann as ann", c.connect(c.t, c.n, "ann")(1, "m", "ann"), "")
		c.wantResult("proxy as ann", c.connect(c.t, c.n, "proxy")(1, "m", "ann"), "")
		c.wantResult("ann as proxy", c.connect(c.t, c.n, "ann")(1, "m", "proxy"), c.wrongUserID)
		c.wantQueued("at the end", 2)
	})
}

func TestEveryProtocolBuffersLittleAndPublishesNothingDuringAnAlarm(t *testing.T) {
	const count = 32
	const readAheadBytes = 512 << 10 // more than the last read can add to the withheld input
	body := strings.Repeat("x", 64<<10)
	overEveryProtocol(t, func(c intakeCase) {
		flow := c.n.broker.Flow()
		for _, x := range []struct {
			name             string
			othersBytes      int // withheld by the node's other connections
			withheldBytesMax int
		}{
			{"alone", 0, session.WithheldBytesMax},
			{"at the node's limit", 64 << 20, 0},
		} {
			c.gauge.now.Store(&lowOnDisk)
			nodetest.Eventually(c.t, "the alarm begins", func() bool { return flow.All() != "" })
			flow.KeepBack(x.othersBytes)
			publish := c.connect(c.t, c.n, "ann")
			before := c.receivedBytes()
			result := make(chan error, 1)
			go func() { result <- publish(count, body, "") }()
			time.Sleep(time.Second)
			if read := c.receivedBytes() - before; read > x.withheldBytesMax+readAheadBytes {
				c.t.Errorf("%s, %s: the node has read %d bytes from a blocked publisher", c.name, x.name, read)
			}
			c.wantQueued(x.name+" during the alarm", 0)

			flow.KeepBack(-x.othersBytes)
			c.gauge.now.Store(&well)
			nodetest.Eventually(c.t, "the alarm ends", func() bool { return flow.All() == "" })
			c.wantResult(x.name, <-result, c.blocked)
			if c.blocked == "" {
				c.wantQueued(x.name+" after the alarm", count)
			}
		}
	})
}
