package sidecartest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// wantFresh checks that a queue has exactly the numbers from first up to end, and that none counts as delivered.
func (s *site) wantFresh(queue string, first, end int) {
	s.Helper()
	b := s.bystander()
	defer b.conn.Close()
	var got []string
	for _, d := range b.takeAll(queue) {
		got = append(got, string(d.Body))
		if d.Redelivered || d.Headers["x-delivery-count"] != nil {
			s.Errorf("message %s was never delivered, but has %v and %v", d.Body, d.Redelivered, d.Headers)
		}
	}
	if want := numbers(first, end); !slices.Equal(got, want) {
		s.Errorf("%s has %v, want %v", queue, got, want)
	}
}

func TestAConsumerThatHasEndedInAnOutageGetsNoMessage(t *testing.T) {
	for name, end := range map[string]func(*application){
		"dies":               func(a *application) { _ = a.socket.Close() },
		"closes":             func(a *application) { _ = a.conn.Close() },
		"closes its channel": func(a *application) { _ = a.Close() },
		"is stopped":         func(a *application) { _ = a.s.sidecar.Shutdown(a.s.Context()) },
	} {
		for _, autoAck := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", autoAck), func(t *testing.T) {
				withSite(t, func(s *site) {
					a := s.application().declare("q")
					a.consume("q", autoAck)
					s.relay.set(cutAll)
					time.Sleep(1500 * time.Millisecond)
					go end(a)
					s.bystander().publish("q", 0, 20)
					time.Sleep(time.Second)
					s.relay.set(nil)
					time.Sleep(5 * time.Second)
					s.wantFresh("q", 0, 20)
				})
			})
		}
	}
}

// The application's socket has no buffer here, so it has exactly the bytes that it has read.
func TestAnApplicationThatEndsAtAnyByteTakesOnlyItsCompleteMessages(t *testing.T) {
	const count = 4
	withSite(t, func(s *site) {
		b := s.bystander()
		for length, whole := 0, 0; whole < count; length += 11 {
			c := s.unread()
			c.flush()
			time.Sleep(50 * time.Millisecond)
			b.publish("q", 0, count)
			time.Sleep(50 * time.Millisecond)
			c.send(1, &wire.BasicGet{Queue: "q", NoAck: true})
			c.send(1, &wire.BasicConsume{Queue: "q", NoAck: true, ConsumerTag: "c"})
			c.flush()
			time.Sleep(time.Duration(length%2) * 50 * time.Millisecond)
			read, _ := io.ReadAll(io.LimitReader(timeLimited{c}, int64(length)))
			_ = c.Close()
			whole = 0
			r := bufio.NewReader(bytes.NewReader(read))
			for f, ok := readFrame(r); ok; f, ok = readFrame(r) {
				if f.Type == wire.FrameBody {
					whole++
				}
			}
			s.awaitSessions(1)
			s.wantFresh("q", whole, count)
		}
	})
}

type timeLimited struct{ *client }

func (c timeLimited) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(time.Second))
	return c.Conn.Read(b)
}

func TestAnOperatorsCloseRepeatsNoAutomaticallyAcknowledgedDelivery(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
		a := s.applicationAt("ann:secret@"+s.address, nil).declare("q")
		deliveries := a.consume("q", true)
		s.bystander().publish("q", 0, 1)
		a.next(deliveries)
		nodetest.Call(s.T, s.n, "DELETE", "/api/connections/username/ann", "", 204)
		time.Sleep(10 * time.Second)
		s.wantFresh("q", 0, 0)
	})
}

func TestTheDeliveriesThatADeadSidecarHasNotReportedReturnFlagged(t *testing.T) {
	withSite(t, func(s *site) {
		a, b := s.application().declare("q"), s.bystander()
		deliveries := a.consume("q", true)
		b.publish("q", 0, 1)
		a.next(deliveries)
		time.Sleep(2 * time.Second)
		s.relay.set(unheard)
		b.publish("q", 1, 4)
		time.Sleep(1500 * time.Millisecond)
		s.relay.set(cutAll)
		kill(s.sidecar)
		s.awaitSessions(1)
		back := b.takeAll("q")
		for i, d := range back {
			if string(d.Body) != strconv.Itoa(i+1) || !d.Redelivered {
				s.Errorf("message %d is %+v", i, d)
			}
		}
		if len(back) != 3 {
			s.Errorf("%d of 3 messages have returned", len(back))
		}
	})
}
