package amqp_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
)

// A disposition's range must not wrap around, because Azure/go-amqp loops from the first id to the
// last.
func TestIdsOfAPublisherWrap(t *testing.T) {
	_, _, address := serve(t, nil)
	const first = math.MaxUint32 - 3
	c := connectRaw10(t, address, opened()).beginAt(first)
	if f := c.publishes(0, "q", math.MaxUint32-1); f.DeliveryCount.Value != math.MaxUint32-1 || f.NextIncomingID.Value != first {
		t.Errorf("credit comes as %+v", f)
	}
	var burst []byte
	for id := uint32(first); id != 5; id++ {
		b, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
		b = wire.Append(b, &wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte{1}})
		burst = append(append(burst, wire.FinishFrame(b, at, len(data10("x")))...), data10("x")...)
	}
	c.write(burst)
	for next := uint32(first); next != 5; {
		d := expect[wire.Disposition](c)
		if d.First != next || d.Last.Value < d.First {
			t.Fatalf("outcomes come for %d to %d, want some from %d", d.First, d.Last.Value, next)
		}
		next = d.Last.Value + 1
	}
	for id := uint32(5); id < 3000; id++ { // far beyond the first credit
		c.message(0, id, "x")
		c.taken(id)
	}
}

// taken reads the next disposition, and checks that it accepts transfer id.
func (c *raw10) taken(id uint32) {
	c.t.Helper()
	if d := await[wire.Disposition](c); d.First != id || !wire.Is(d.State, wire.CodeAccepted) {
		c.t.Fatalf("transfer %d is answered by %+v", id, d)
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#12816, #13574
func TestTheWindowOfAPublisherOpensAgainForEver(t *testing.T) {
	c := dialRaw10(t, opened())
	f := c.publishes(0, "q", 0)
	window := f.NextIncomingID.Value + f.IncomingWindow
	credit := f.DeliveryCount.Value + f.LinkCredit.Value
	const n = 70000
	for sent := uint32(0); sent < n; {
		var burst []byte
		for ; sent < min(window, credit, n); sent++ {
			b, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
			b = wire.Append(b, &wire.Transfer{DeliveryID: wire.Some(sent), DeliveryTag: []byte{1}, Settled: true})
			burst = append(append(burst, wire.FinishFrame(b, at, len(data10("x")))...), data10("x")...)
		}
		c.write(burst)
		if sent == n {
			break
		}
		f := expect[wire.Flow](c)
		if f.IncomingWindow > 1<<20 || f.NextIncomingID.Value > sent {
			t.Fatalf("behind %d transfers comes %+v", sent, f)
		}
		if window = f.NextIncomingID.Value + f.IncomingWindow; f.Handle.Set {
			credit = f.DeliveryCount.Value + f.LinkCredit.Value
		}
	}
	c.message(0, n, "last")
	c.taken(n)
}

// Covers a problem reported in rabbitmq/rabbitmq-server#12816, apache/qpid-broker-j#83
func TestAConsumersWindowIsNeverExceeded(t *testing.T) {
	_, _, address := serve(t, nil)
	const n, window = 70000, 400
	fill(t, address, "q", n)
	c := connectRaw10(t, address, opened()).begin()
	c.send(0, &wire.Attach{
		Name:             "l",
		Receiver:         true,
		SenderSettleMode: 1,
		Source:           terminus(&wire.Source{Address: address10("q")}),
		Target:           terminus(&wire.Target{}),
	})
	expect[wire.Attach](c)
	for got := uint32(0); got < n; {
		c.credit(0, got, 1000000, func(f *wire.Flow) { f.NextIncomingID, f.IncomingWindow = wire.Some(got), window })
		for range min(window, n-got) {
			if x, body := c.delivery(); x.DeliveryID.Value != got || body != fmt.Sprint(got) {
				t.Fatalf("%q came as %+v, want message %d", body, x, got)
			}
			got++
		}
		c.send(0, &wire.Flow{NextIncomingID: wire.Some(got), Echo: true})
		if f := expect[wire.Flow](c); f.NextOutgoingID != got {
			t.Fatalf("%d transfers have come where %d did", f.NextOutgoingID, got)
		}
	}
}

// Covers a problem reported in apache/activemq-artemis ART-2642; node-amqp10#337: a window counts
// frames.
func TestADrainIsAnsweredBehindABigMessage(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, &wire.Open{ContainerID: "raw", MaxFrameSize: 512}).begin()
	c.publishes(0, "q", 0)
	big := strings.Repeat("x", 4000)
	c.message(0, 0, big)
	c.accepted(0, 0)
	c.consumes(1, "q")
	c.credit(1, 0, 5, func(f *wire.Flow) {
		f.NextIncomingID = wire.Some(0)
		f.IncomingWindow = 3
		f.Drain = true
	})
	for range 3 {
		if _, code, _, _ := c.next(); code != wire.CodeTransfer {
			t.Fatalf("%v came in the midst of a message", code)
		}
	}
	c.message(0, 1, "next")
	c.accepted(1, 1) // no further frame of the message may come first
	c.send(0, &wire.Flow{NextIncomingID: wire.Some(3), IncomingWindow: 100})
	for more := true; more; {
		_, code, list, _ := c.next()
		var x wire.Transfer
		if code != wire.CodeTransfer || wire.DecodeList(list, &x) != nil {
			t.Fatalf("%v came in the midst of a message", code)
		}
		more = x.More
	}
	if f := expect[wire.Flow](c); !f.Drain || f.LinkCredit.Or(9) != 0 || f.DeliveryCount.Value != 5 {
		t.Errorf("the drain is answered by %+v", f)
	}
	c.credit(1, 5, 1, nil)
	if _, body := c.delivery(); body != "next" {
		t.Errorf("%q came behind the drain", body)
	}
}

func TestTransfersBeyondTheWindowEndTheSession(t *testing.T) {
	c := pipeRaw10(t)
	window := c.publishes(0, "q", 0).IncomingWindow
	var burst []byte
	for range 4 * window {
		burst = wire.AppendFrame(burst, wire.TypeAMQP, 0, &wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}, More: true})
	}
	c.write(burst)
	if e := errorIn(t, await[wire.End](c).Error); e.Condition != "amqp:session:window-violation" {
		t.Errorf("the session ends with %+v", e)
	}
}

func TestAcknowledgingUnsentTransfersEndsTheSession(t *testing.T) {
	c := dialRaw10(t, opened())
	c.send(0, &wire.Flow{NextIncomingID: wire.Some(1), IncomingWindow: 10})
	if e := errorIn(t, expect[wire.End](c).Error); e.Condition != "amqp:session:window-violation" {
		t.Errorf("the session ends with %+v", e)
	}
}

func TestAbortedMessagesTakeNoCreditAndLeaveNothing(t *testing.T) {
	c := dialRaw10(t, opened())
	credit := c.publishes(0, "q", 0).LinkCredit.Value
	id := uint32(0)
	part := func(x wire.Transfer, payload []byte) {
		x.DeliveryID, x.DeliveryTag = wire.Some(id), []byte{1}
		c.transfer(&x, payload)
	}
	big := data10(strings.Repeat("x", 700<<10)) // more than the endpoint buffers, so pieces are submitted
	send := func() {
		for b := big; len(b) > 0; b = b[min(len(b), 60000):] {
			part(wire.Transfer{More: len(b) > 60000}, b[:min(len(b), 60000)])
		}
	}
	for b := big; len(b) > 60000; b = b[60000:] {
		part(wire.Transfer{More: true}, b[:60000])
	}
	part(wire.Transfer{Aborted: true}, nil)
	for id = 1; id < credit; id++ {
		part(wire.Transfer{More: true}, big[:10])
		part(wire.Transfer{Aborted: true}, nil)
	}
	for f := expect[wire.Flow](c); f.DeliveryCount.Value+f.LinkCredit.Value <= credit; {
		f = expect[wire.Flow](c)
	}
	send()
	c.taken(id)
	c.consumes(1, "q")
	c.credit(1, 0, 5, nil)
	if _, body := c.delivery(); len(body) != 700<<10 {
		t.Errorf("a message of %d octets came behind an aborted one", len(body))
	}
}

// Late frames of a detached link must not affect its successor. See Azure/go-amqp#367.
func TestALinkThatIsAttachedAgainGetsNothingOfTheOneBefore(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 5)
	c := connectRaw10(t, address, opened()).begin()
	closed := func(f *wire.Flow) {
		f.NextIncomingID = wire.Some(0)
		f.IncomingWindow = 0
		f.Echo = false
	}
	for range 3 {
		c.consumes(0, "q")
		c.credit(0, 0, 5, closed) // five deliveries wait for the session's window
		c.send(0, &wire.Detach{Handle: 0, Closed: true})
		c.credit(0, 0, 5, closed) // a flow that arrives after the detach
		expect[wire.Detach](c)
	}
	c.consumes(0, "q")
	c.credit(0, 0, 2, closed)
	c.credit(0, 0, 2, func(f *wire.Flow) { f.NextIncomingID, f.Echo = wire.Some(0), true })
	for i := range 2 {
		if x, body := c.delivery(); body != fmt.Sprint(i) || x.DeliveryID.Value != uint32(i) {
			t.Errorf("%q came as %+v, want message %d", body, x, i)
		}
	}
	if f := expect[wire.Flow](c); f.Available.Value != 3 || f.DeliveryCount.Value != 2 {
		t.Errorf("behind them comes %+v", f)
	}
}

func TestFlowQueriesBehindAClosedWindowAreBounded(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 1)
	c := connectRaw10(t, address, opened()).begin()
	c.consumes(0, "q")
	var burst []byte
	for range 11000 {
		burst = wire.AppendFrame(burst, wire.TypeAMQP, 0, &wire.Flow{
			NextIncomingID: wire.Some(0),
			Handle:         wire.Some(0),
			DeliveryCount:  wire.Some(0),
			LinkCredit:     wire.Some(1),
			Echo:           true,
		})
	}
	c.write(burst)
	if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:resource-limit-exceeded" {
		t.Errorf("the link ends with %+v", e)
	}
}

// Covers a problem reported in Azure/amqpnetlite#390, rabbitmq/rabbitmq-amqp1.0#67
func TestCreditThatIsTakenBackCountsNoMore(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	c.consumes(1, "q")
	c.credit(1, 0, 100, nil)
	c.credit(1, 0, 0, func(f *wire.Flow) { f.Echo = true })
	if f := expect[wire.Flow](c); f.LinkCredit.Or(9) != 0 {
		t.Errorf("credit 0 is answered by %+v", f)
	}
	c.message(0, 0, "x")
	c.accepted(0, 0)
	other := connectRaw10(t, address, opened()).begin()
	other.consumes(0, "q")
	other.credit(0, 0, 1, nil)
	if _, body := other.delivery(); body != "x" {
		t.Errorf("%q came", body)
	}
}
