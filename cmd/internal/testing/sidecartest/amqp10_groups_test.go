package sidecartest

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
)

// declareGrouped declares a queue in which all messages with the same routing key are one group.
func (s *site) declareGrouped(queue string) {
	_, err := s.bystander().QueueDeclare(queue, true, false, false, false, amqp.Table{"x-message-group-key": "routing-key"})
	s.must(err)
}

func (s *site) receiveAt(address, queue string, settleMode uint8) (c *peer10, l *link10) {
	c = s.dial10(address, &wire.Open{ContainerID: "worker", MaxFrameSize: 32 << 10, ChannelMax: 10})
	c.act(func() {
		source := wire.Append(nil, &wire.Source{Address: encodedText("/queues/" + queue)})
		l = c.attach(c.begin(0, 1000), &wire.Attach{Name: "jobs", Source: source, SenderSettleMode: settleMode})
	})
	return c, l
}

func TestAPresettledLinkSharesNoMessageGroups(t *testing.T) {
	withSite(t, func(s *site) {
		const unsettled, presettled = 0, 1
		for queue, x := range map[string]struct {
			first, second uint8
			address       string // of the second
			admitted      bool
		}{
			"both":    {presettled, presettled, s.address, false},
			"first":   {presettled, unsettled, s.direct(), false},
			"second":  {unsettled, presettled, s.address, false},
			"neither": {unsettled, unsettled, s.address, true},
		} {
			s.declareGrouped(queue)
			s.receiveAt(s.address, queue, x.first)
			c, l := s.receiveAt(x.address, queue, x.second)
			c.act(func() {
				if l.attached != x.admitted {
					s.Errorf("%s presettled: the second link is attached: %v", queue, l.attached)
				}
			})
		}
	})
}

func TestAPresettledDrainTakesAWholeMessageGroup(t *testing.T) {
	withSite(t, func(s *site) {
		s.declareGrouped("jobs")
		s.fill("jobs", 20, 1)
		c, l := s.receiveAt(s.address, "jobs", 1)
		for _, x := range []struct{ credit, messages int }{{5, 5}, {50, 15}} {
			heard := c.act(func() { c.flow(l.session10, l, uint32(x.credit), true, false) })
			before, _, drained := strings.Cut(heard, "credit 0 drain true")
			if got := strings.Count(before, "message settled"); got != x.messages || !drained {
				s.Errorf("a drain of %d has got %d messages, want %d; it has ended: %v", x.credit, got, x.messages, drained)
			}
		}
		_ = c.Close()
		time.Sleep(time.Second)
		s.wantNumbers("jobs", 0, 0)
	})
}
