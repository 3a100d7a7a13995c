package sidecartest

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// comeBack drops a connection with two unsettled deliveries, and returns the transfers on the next one, which still has the
// first.
func (s *site) comeBack(address, name string) string {
	_, err := s.bystander().QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "classic"})
	s.must(err)
	s.fill(name, 2, 1)
	attach := func(unsettled []byte) (c *peer10, l *link10) {
		c = s.dial10(address, &wire.Open{ContainerID: name, MaxFrameSize: 32 << 10, ChannelMax: 10})
		c.act(func() {
			source := wire.Append(nil, &wire.Source{Address: encodedText("/queues/" + name), Timeout: 60})
			l = c.attach(c.begin(0, 100), &wire.Attach{Name: "jobs", Source: source, Unsettled: unsettled})
		})
		return c, l
	}
	c, l := attach(nil)
	c.act(func() { c.flow(l.session10, l, 2, false, false) })
	_ = c.Close()
	time.Sleep(time.Second)
	c, l = attach(amqp10.Append(nil, amqp10.Map{{Key: amqp10.Binary(binary.BigEndian.AppendUint64(nil, 1))}}))
	return strings.ReplaceAll(c.act(func() { c.flow(l.session10, l, 2, false, false) }), name, "*")
}

func TestAResentDeliveryOfAMQP10IsMarkedAsOnADirectConnection(t *testing.T) {
	withSite(t, func(s *site) {
		want := s.comeBack(s.direct(), "first")
		if strings.Count(want, "message settled") != 2 || strings.Count(want, "resume") != 1 {
			s.Fatalf("directly: %s", want)
		}
		if got := s.comeBack(s.address, "second"); got != want {
			s.Errorf("through the sidecar: %sdirectly: %s", got, want)
		}
		s.relay.set(everyOutputFrame(nil))
		if got := s.comeBack(s.address, "third"); got != want {
			s.Errorf("from the transcript: %sdirectly: %s", got, want)
		}
	})
}
