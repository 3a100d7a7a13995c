package streams

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// link is a reader over AMQP 1.0.
type link struct {
	*amqp10.Receiver
	t *testing.T
}

func begin(t *testing.T, url string, properties map[string]any) *amqp10.Session {
	t.Helper()
	conn, err := amqp10.Dial(t.Context(), url, &amqp10.ConnOptions{ContainerID: "reader", Properties: properties})
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	s, err := conn.NewSession(t.Context(), nil)
	must(t, err)
	return s
}

func attach(t *testing.T, s *amqp10.Session, offset any, o amqp10.ReceiverOptions) link {
	t.Helper()
	o.Filters = append(o.Filters, amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, offset))
	r, err := s.NewReceiver(t.Context(), "/queues/s", &o)
	must(t, err)
	return link{r, t}
}

func (l link) next() (*amqp10.Message, error) {
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	return l.Receive(ctx, nil)
}

// want accepts the next deliveries, and checks that their offsets and bodies are from to to-1.
func (l link) want(from, to int) {
	l.t.Helper()
	for i := from; i < to; i++ {
		m, err := l.next()
		must(l.t, err)
		if strings.TrimSpace(string(m.GetData())) != fmt.Sprint(i) || m.Annotations["x-stream-offset"] != int64(i) {
			l.t.Fatalf("got %.20q with %v, want %d", m.GetData(), m.Annotations, i)
		}
		must(l.t, l.AcceptMessage(l.t.Context(), m))
	}
}

// alone starts a node whose stream has the given number of messages.
func alone(t *testing.T, messages int) (*harness.Node, *client) {
	t.Parallel()
	n := harness.Start(t, harness.Options{}).Node(1)
	return n, filled(t, n.URL(), messages)
}

func TestLinksBeginAtAnyOffsetAndGetNewMessagesOfBothProtocols(t *testing.T) {
	n, c := alone(t, 3000)
	s := begin(t, n.URL(), nil)
	links := map[link]int{
		attach(t, s, "first",
			amqp10.ReceiverOptions{Credit: 7}): 0,
		attach(t, s, uint64(2990), amqp10.ReceiverOptions{
			SettlementMode: amqp10.ReceiverSettleModeSecond.Ptr(),
		}): 2990,
		attach(t, s, time.Unix(1, 0), amqp10.ReceiverOptions{
			Credit:                    5000,
			RequestedSenderSettleMode: amqp10.SenderSettleModeSettled.Ptr(),
		}): 0,
		attach(t, s, amqp10.Symbol("next"),
			amqp10.ReceiverOptions{}): 3000,
	}
	w, err := s.NewSender(t.Context(), "/queues/s", nil)
	must(t, err)
	for _, body := range []string{"3000", "3001" + strings.Repeat(" ", 5<<20), "3002"} {
		must(t, w.Send(t.Context(), amqp10.NewMessage([]byte(body)), nil))
	}
	for l, first := range links {
		l.want(first, 3003)
	}
	c.read(from(3002)).want(3002, 3003)
}

func TestALinkGetsItsCreditAndADrainEndsWithTheStream(t *testing.T) {
	n, c := alone(t, 10)
	l := attach(t, begin(t, n.URL(), nil), "first", amqp10.ReceiverOptions{Credit: -1})
	take := func(credit uint32, from, to int) {
		t.Helper()
		must(t, l.IssueCredit(credit))
		l.want(from, to)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		must(t, l.DrainCredit(ctx, nil))
		if l.Prefetched() != nil {
			t.Fatalf("more than up to %d has come", to)
		}
	}
	take(3, 0, 3)
	take(100, 3, 10)
	c.fill(10, 20, number)
	take(2, 10, 12)
}

func TestALinkFiltersByValuesAndByAnExpression(t *testing.T) {
	n, _ := alone(t, 200)
	s := begin(t, n.URL(), nil)
	w, err := s.NewSender(t.Context(), "/queues/s", nil)
	must(t, err)
	must(t, w.Send(t.Context(), &amqp10.Message{
		Data:        [][]byte{[]byte("200")},
		Annotations: amqp10.Annotations{"x-stream-filter-value": "7", "x-stream-offset": 1},
	}, nil))
	l := attach(t, s, "first", amqp10.ReceiverOptions{
		Filters: []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-filter", 0, []string{"7", "42"})},
	})
	for _, i := range []int{7, 42, 107, 142, 200} {
		l.want(i, i+1)
	}
	must(t, w.Send(t.Context(), &amqp10.Message{Data: [][]byte{[]byte("201")}, ApplicationProperties: map[string]any{"a": 1}}, nil))
	attach(t, s, "first", amqp10.ReceiverOptions{
		Filters: []amqp10.LinkFilter{amqp10.NewLinkFilter("sql-filter", 0x120, "a = 1")},
	}).want(201, 202)
}

func TestALinkIsNotifiedWhenItsStreamIsDeleted(t *testing.T) {
	n, c := alone(t, 1)
	l := attach(t, begin(t, n.URL(), nil), "first", amqp10.ReceiverOptions{Credit: 10})
	l.want(0, 1)
	_, err := c.QueueDelete("s", false, false, false)
	must(t, err)
	if _, err := l.next(); err == nil || !strings.Contains(err.Error(), "amqp:resource-deleted") {
		t.Errorf("the link comes to %v", err)
	}
}

func TestALinkThatOutlivesItsConnectionResumesAtItsOffset(t *testing.T) {
	for how, x := range map[string]struct {
		properties map[string]any
		seconds    uint32
	}{"in a named session": {properties: named()}, "by its terminus": {seconds: 300}} {
		t.Run(how, func(t *testing.T) {
			n, _ := alone(t, 5)
			o := amqp10.ReceiverOptions{Name: "mine", Credit: 10, SourceExpiryTimeout: x.seconds}
			attach(t, begin(t, n.URL(), x.properties), "first", o).want(0, 3)
			awaitProgress(t, n, 3)
			n.Kill9()
			must(t, n.Start())
			must(t, n.WaitReady(t.Context()))
			attach(t, begin(t, n.URL(), x.properties), "first", o).want(3, 5)
		})
	}
}
