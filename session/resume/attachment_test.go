package resume

import (
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A new connection is classified by the cluster's generation, and an older generation is refused.
func TestASessionGoesWhereItsGenerationIsAndNeverBack(t *testing.T) {
	for name, c := range map[string]struct {
		before int64
		first  bool
		now    status
		want   EventKind
		no     bool
	}{
		"the first":                    {first: true, now: status{new: true}, want: Attached},
		"the first, at a promoted one": {first: true, now: status{new: true, generation: 3}, want: Attached},
		"found":                        {first: true, now: status{}, want: Resumed},
		"goes on":                      {before: 1, now: status{generation: 1}, want: Resumed},
		"was away for too long":        {before: 1, now: status{generation: 1, new: true}, want: Attached},
		"promoted":                     {before: 1, now: status{generation: 2}, want: Promoted},
		"began in the lost moment":     {before: 1, now: status{generation: 2, new: true}, want: Promoted},
		"a source that is not fenced":  {before: 2, now: status{generation: 1}, no: true},
	} {
		s := &Session{generation: c.before, address: "10.0.0.1:5672"}
		if c.first {
			s.address = ""
		}
		how, err := s.compare(c.now)
		if how != c.want || err != nil != c.no || (err != nil && fatal(err) != nil) {
			t.Errorf("%s: %s, %v", name, how, err)
		}
	}
}

// deadlineConn notes a request that is written while no deadline limits the wait for its answer.
type deadlineConn struct {
	net.Conn
	limited, unlimitedRequest atomic.Bool
}

func (c *deadlineConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		time.Sleep(50 * time.Millisecond) // the worse order: the library first sets the deadline for its last frame
	}
	return c.SetReadDeadline(t)
}

func (c *deadlineConn) SetReadDeadline(t time.Time) error {
	c.limited.Store(!t.IsZero())
	return nil
}

func (c *deadlineConn) Write(b []byte) (int, error) {
	if !c.limited.Load() {
		c.unlimitedRequest.Store(true)
	}
	return c.Conn.Write(b)
}

func TestNoAnswerOfANewConnectionIsAwaitedWithoutADeadline(t *testing.T) {
	b := startBroker(t, nil)
	socket := &deadlineConn{}
	config := amqp.Config{Heartbeat: time.Hour, Dial: func(network, address string) (_ net.Conn, err error) {
		socket.Conn, err = net.Dial(network, address)
		return socket, err
	}}
	s, err := Dial(t.Context(), Options{URLs: []string{"amqp://" + b.l.Addr().String()}, Config: config})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close(t.Context()) }()
	if socket.unlimitedRequest.Load() {
		t.Error("a host that fails after the handshake would hold the session for ever")
	}
}

func TestDoWorksAgainAfterItsChannelCouldNotBeReopened(t *testing.T) {
	b := startBroker(t, nil)
	s, err := Dial(t.Context(), Options{URLs: []string{"amqp://" + b.l.Addr().String()}, Config: amqp.Config{ChannelMax: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close(t.Context()) }()
	if err := s.Do(t.Context(), (*amqp.Channel).Close); err != nil {
		t.Fatal(err)
	}
	other, err := s.link.conn.Channel() // takes the only channel number
	if err != nil {
		t.Fatal(err)
	}
	use := func(ch *amqp.Channel) error { return ch.Qos(1, 0, false) }
	if err := s.Do(t.Context(), use); !errors.Is(err, amqp.ErrChannelMax) {
		t.Fatalf("without a free channel number: %v", err)
	}
	if err := errors.Join(other.Close(), s.Do(t.Context(), use)); err != nil {
		t.Errorf("with a free channel number: %v", err)
	}
}

// A node that loses its quorum refuses an attempt whose entry may still be committed.
func TestASessionOutlastsOneTakeoverForEachRefusedAttempt(t *testing.T) {
	b := startBroker(t, nil)
	b.refuseNext("CONNECTION_FORCED - no quorum")
	attached := make(chan struct{}, 3)
	s, err := Dial(t.Context(), Options{URLs: []string{"amqp://" + b.l.Addr().String()}, Events: func(e Event) {
		if e.Kind == Attached || e.Kind == Resumed {
			attached <- struct{}{}
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close(t.Context()) }()
	<-attached
	for takeover, outlasts := range []bool{true, false} {
		b.closeAll("CONNECTION_FORCED - session taken over")
		select {
		case <-attached:
		case <-s.over:
		}
		if err := s.Err(); errors.Is(err, ErrTakenOver) == outlasts {
			t.Fatalf("after takeover %d, the session's error is %v", takeover+1, err)
		}
	}
}
