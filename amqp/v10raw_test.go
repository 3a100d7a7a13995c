package amqp_test

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// raw10 is a test client that reads and writes raw AMQP 1.0 frames, including those that client
// libraries cannot send.
type raw10 struct {
	t    *testing.T
	nc   net.Conn
	r    *bufio.Reader
	beat int // number of heartbeats received
}

// dialRaw10 opens a connection without a login, and a session on channel 0.
func dialRaw10(t *testing.T, open *wire.Open) *raw10 {
	t.Helper()
	_, _, address := serve(t, nil)
	return connectRaw10(t, address, open).begin()
}

func connectRaw10(t *testing.T, address string, open *wire.Open) *raw10 {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return speakRaw10(t, nc, open)
}

func speakRaw10(t *testing.T, nc net.Conn, open *wire.Open) *raw10 {
	t.Helper()
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(timeout))
	c := &raw10{t: t, nc: nc, r: bufio.NewReader(nc)}
	c.write([]byte(v10.Header))
	c.send(0, open)
	if got := c.octets(len(v10.Header)); string(got) != v10.Header {
		t.Fatalf("answer %q", got)
	}
	return c
}

func (c *raw10) begin() *raw10 {
	c.t.Helper()
	return c.beginAt(0)
}

// beginAt begins a session whose first transfer has the given id.
func (c *raw10) beginAt(id uint32) *raw10 {
	c.t.Helper()
	expect[wire.Open](c)
	c.send(0, &wire.Begin{NextOutgoingID: id, IncomingWindow: 1000, OutgoingWindow: 1000, HandleMax: 100})
	if b := expect[wire.Begin](c); !b.RemoteChannel.Set || b.HandleMax == 0 {
		c.t.Errorf("begin is answered by %+v", b)
	}
	return c
}

func opened() *wire.Open { return &wire.Open{ContainerID: "raw", MaxFrameSize: 65536, ChannelMax: 10} }

func (c *raw10) write(b []byte) {
	if _, err := c.nc.Write(b); err != nil {
		c.t.Error(err)
	}
}

func (c *raw10) send(channel uint16, x wire.Composite) {
	c.write(wire.AppendFrame(nil, wire.TypeAMQP, channel, x))
}

func (c *raw10) octets(n int) []byte {
	c.t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(c.r, b); err != nil {
		c.t.Fatal(err)
	}
	return b
}

// next reads the next frame that is not a heartbeat.
func (c *raw10) next() (size int, code wire.Code, list, payload []byte) {
	c.t.Helper()
	for {
		head := c.octets(4)
		size = wire.FrameBytes(head)
		f, err := wire.ReadFrame(append(head, c.octets(size-4)...))
		if err != nil {
			c.t.Fatal(err)
		}
		if len(f.Body) == 0 {
			c.beat++
			continue
		}
		code, list, payload, err := wire.Split(f.Body)
		if err != nil {
			c.t.Fatal(err)
		}
		return size, code, list, payload
	}
}

// expect reads the next frame, which must be of type T.
func expect[T any, P interface {
	*T
	wire.Composite
}](c *raw10) *T {
	c.t.Helper()
	x := P(new(T))
	_, code, list, _ := c.next()
	if code != x.Code() {
		c.t.Fatalf("%v came where %v was due: %x", code, x.Code(), list)
	}
	if err := wire.DecodeList(list, x); err != nil {
		c.t.Fatal(err)
	}
	return (*T)(x)
}

func errorIn(t *testing.T, b []byte) wire.Error {
	t.Helper()
	var e wire.Error
	if err := wire.Decode(b, &e); err != nil {
		t.Errorf("no error: %v", err)
	}
	return e
}

func terminus(x wire.Composite) []byte { return wire.Append(nil, x) }

func address10(a string) []byte { return amqp10.Append(nil, a) }

// publishes attaches a sender to a queue, which is created if necessary, and returns the broker's
// flow frame.
func (c *raw10) publishes(handle uint32, queue string, initial uint32) *wire.Flow {
	c.t.Helper()
	c.send(0, &wire.Attach{
		Name:                 "to " + queue,
		Handle:               handle,
		SenderSettleMode:     2,
		Source:               terminus(&wire.Source{}),
		Target:               terminus(&wire.Target{Address: address10(queue)}),
		InitialDeliveryCount: wire.Some(initial),
	})
	if a := expect[wire.Attach](c); a.Handle != handle || !a.Receiver || a.Target == nil {
		c.t.Fatalf("attach is answered by %+v", a)
	}
	return expect[wire.Flow](c)
}

// consumes attaches a link that receives from a queue.
func (c *raw10) consumes(handle uint32, queue string) {
	c.t.Helper()
	c.send(0, &wire.Attach{
		Name:     "from " + queue,
		Handle:   handle,
		Receiver: true,
		Source:   terminus(&wire.Source{Address: address10(queue)}),
		Target:   terminus(&wire.Target{}),
	})
	if a := expect[wire.Attach](c); a.Receiver || a.Source == nil || !a.InitialDeliveryCount.Set {
		c.t.Fatalf("attach is answered by %+v", a)
	}
}

func (c *raw10) credit(handle, count, credit uint32, more func(*wire.Flow)) {
	f := &wire.Flow{IncomingWindow: 1000, Handle: wire.Some(handle), DeliveryCount: wire.Some(count), LinkCredit: wire.Some(credit)}
	if more != nil {
		more(f)
	}
	c.send(0, f)
}

func data10(text string) []byte {
	return amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionData), Value: amqp10.Binary(text)})
}

// transfer sends a frame of a message.
func (c *raw10) transfer(x *wire.Transfer, payload []byte) {
	b, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
	c.write(append(wire.FinishFrame(wire.Append(b, x), at, len(payload)), payload...))
}

func (c *raw10) message(handle, id uint32, text string) {
	c.transfer(&wire.Transfer{Handle: handle, DeliveryID: wire.Some(id), DeliveryTag: []byte{byte(id)}}, data10(text))
}

func (c *raw10) accepted(first, last uint32) {
	c.t.Helper()
	for next := first; ; {
		d := expect[wire.Disposition](c)
		if !d.Receiver || !d.Settled || d.First != next || !wire.Is(d.State, wire.CodeAccepted) {
			c.t.Fatalf("%+v came where %d to %d were to be accepted", d, next, last)
		}
		if next = d.Last.Or(d.First) + 1; next == last+1 {
			return
		}
	}
}

// delivery reads a delivery, and returns its transfer and its body's data.
func (c *raw10) delivery() (*wire.Transfer, string) {
	c.t.Helper()
	x, h, whole := c.received()
	body, _ := amqp10.Data(whole[h.Body:])
	return x, string(body)
}

// received reads a delivery, and returns its first transfer and the message.
func (c *raw10) received() (first *wire.Transfer, h amqp10.Head, whole []byte) {
	c.t.Helper()
	for more := true; more; {
		_, code, list, payload := c.next()
		x := &wire.Transfer{}
		if code != wire.CodeTransfer || wire.DecodeList(list, x) != nil {
			c.t.Fatalf("%v came where a transfer was due: %x", code, list)
		}
		if first == nil {
			first = x
		}
		more, whole = x.More, append(whole, payload...)
	}
	if err := amqp10.ParseHead(whole, &h); err != nil {
		c.t.Fatal(err)
	}
	return first, h, whole
}

func TestAMessageOfManyFramesIsOne(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	whole := data10("one two three")
	c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}, More: true}, whole[:2])
	c.transfer(&wire.Transfer{More: true}, whole[2:9]) // continuation frames may omit the delivery id
	c.transfer(&wire.Transfer{More: true}, whole[9:])
	c.transfer(&wire.Transfer{}, nil) // the last frame may be empty
	c.accepted(0, 0)
	c.transfer(&wire.Transfer{DeliveryID: wire.Some(1), DeliveryTag: []byte{2}, More: true}, whole[:5])
	c.transfer(&wire.Transfer{Aborted: true}, nil)
	c.message(0, 2, "next")
	c.accepted(2, 2)
	c.consumes(1, "q")
	c.credit(1, 0, 5, nil)
	for i, want := range []string{"one two three", "next"} {
		if x, body := c.delivery(); body != want || x.DeliveryID.Value != uint32(i) || len(x.DeliveryTag) == 0 {
			t.Errorf("delivery %d is %q, %+v", i, body, x)
		}
	}
}

func TestCreditOfAPublisherCountsFromItsInitialCount(t *testing.T) {
	c := dialRaw10(t, opened())
	f := c.publishes(0, "q", 7)
	if f.DeliveryCount != wire.Some(7) || f.LinkCredit.Value == 0 || f.Handle != wire.Some(0) {
		t.Errorf("credit comes as %+v", f)
	}
}

func TestATransferWithoutCreditEndsItsLinkAlone(t *testing.T) {
	c := pipeRaw10(t)
	credit := 2 * c.publishes(0, "q", 0).LinkCredit.Value // the broker renews the credit once, in a flow that the client does not read
	c.publishes(1, "other", 0)
	for id := range credit + 1 {
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte{1}, Settled: true}, data10("x"))
	}
	d := await[wire.Detach](c)
	if e := errorIn(t, d.Error); d.Handle != 0 || !d.Closed || e.Condition != "amqp:link:transfer-limit-exceeded" {
		t.Errorf("detach %+v with %+v", d, e)
	}
	c.credit(0, 0, 1, nil) // a flow sent before the client has seen the link's detach
	c.message(1, credit+1, "x")
	c.accepted(credit+1, credit+1)
	c.send(0, &wire.Detach{Handle: 0, Closed: true})
	c.publishes(0, "q", 0)
}

func TestAReceiverGetsAsManyMessagesAsItsCreditAllows(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	for id := range uint32(8) {
		c.message(0, id, string(rune('a'+id)))
	}
	c.accepted(0, 7)
	c.consumes(1, "q")
	echo := func(f *wire.Flow) { f.Echo = true }
	c.credit(1, 0, 0, echo)
	if f := expect[wire.Flow](c); f.LinkCredit.Or(9) != 0 || f.Available.Or(0) != 8 || f.DeliveryCount.Or(9) != 0 {
		t.Errorf("without credit: %+v", f)
	}
	c.credit(1, 0, 2, nil)
	for _, want := range []string{"a", "b"} {
		if _, body := c.delivery(); body != want {
			t.Errorf("%q came, want %q", body, want)
		}
	}
	c.credit(1, 2, 3, nil) // new credit allows three more deliveries, although none is settled
	for _, want := range []string{"c", "d", "e"} {
		if _, body := c.delivery(); body != want {
			t.Errorf("%q came, want %q", body, want)
		}
	}
	c.credit(1, 5, 10, func(f *wire.Flow) { f.Drain = true })
	for _, want := range []string{"f", "g", "h"} {
		if _, body := c.delivery(); body != want {
			t.Errorf("%q came, want %q", body, want)
		}
	}
	if f := expect[wire.Flow](c); !f.Drain || f.LinkCredit.Or(9) != 0 || f.DeliveryCount.Or(0) != 15 {
		t.Errorf("a drain is answered by %+v", f)
	}
	c.message(0, 8, "i")
	c.accepted(8, 8)
	c.credit(1, 15, 1, nil) // deliveries resume after a drain
	if _, body := c.delivery(); body != "i" {
		t.Errorf("%q came behind a drain", body)
	}
}

func TestDeliveryIdsOfASessionHaveNoGap(t *testing.T) {
	c := dialRaw10(t, opened())
	for i, queue := range []string{"p", "q"} {
		c.publishes(uint32(i), queue, 0)
	}
	for id := range uint32(6) {
		c.message(id%2, id, "x")
		c.accepted(id, id)
	}
	c.consumes(2, "p")
	c.consumes(3, "q")
	c.credit(2, 0, 3, nil)
	c.credit(3, 0, 3, nil)
	for want := range uint32(6) {
		if x, _ := c.delivery(); x.DeliveryID != wire.Some(want) {
			t.Errorf("delivery %d has id %+v", want, x.DeliveryID)
		}
	}
	c.send(0, &wire.Disposition{Receiver: true, First: 0, Last: wire.Some(5), Settled: true, State: terminus(&wire.Accepted{})})
	c.credit(2, 3, 3, func(f *wire.Flow) { f.Echo = true })
	if f := expect[wire.Flow](c); f.Available.Or(9) != 0 {
		t.Errorf("messages are left: %+v", f)
	}
}

func TestASecondAttachStealsTheLink(t *testing.T) {
	c := dialRaw10(t, opened())
	c.consumes(0, "q")
	c.send(0, &wire.Attach{
		Name:     "from q",
		Handle:   1,
		Receiver: true,
		Source:   terminus(&wire.Source{Address: address10("q")}),
		Target:   terminus(&wire.Target{}),
	})
	if d := expect[wire.Detach](c); d.Handle != 0 || errorIn(t, d.Error).Condition != "amqp:link:stolen" {
		t.Errorf("the first link ends by %+v", d)
	}
	if a := expect[wire.Attach](c); a.Handle != 1 || a.Source == nil {
		t.Errorf("the second is answered by %+v", a)
	}
}

func TestTheBrokerSettlesFirstForAReceiverThatSettlesSecond(t *testing.T) {
	_, m, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	c.message(0, 0, "x")
	c.accepted(0, 0)
	c.send(0, &wire.Attach{
		Name:               "second",
		Handle:             1,
		Receiver:           true,
		ReceiverSettleMode: 1,
		Source:             terminus(&wire.Source{Address: address10("q")}),
		Target:             terminus(&wire.Target{}),
	})
	if a := expect[wire.Attach](c); a.ReceiverSettleMode != 1 {
		t.Errorf("attach is answered by %+v", a)
	}
	c.credit(1, 0, 10, nil)
	x, _ := c.delivery()
	c.send(0, &wire.Disposition{Receiver: true, First: x.DeliveryID.Value, State: terminus(&wire.Accepted{})})
	if d := expect[wire.Disposition](c); d.Receiver || !d.Settled || d.First != x.DeliveryID.Value || !wire.Is(d.State, wire.CodeAccepted) {
		t.Errorf("accepted is answered by %+v", d)
	}
	if q, _ := m.look().Queue("/", "q"); q.Ready+q.Unacknowledged != 0 {
		t.Errorf("the queue still has %d and %d", q.Ready, q.Unacknowledged)
	}
}

// As in JMS, a durable subscriber may detach for a while, and unsubscribes with a link that has no
// source.
func TestADurableSubscriptionOutlivesItsLink(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	subscribe := func(source []byte) *wire.Attach {
		t.Helper()
		c.send(0, &wire.Attach{Name: "news", Handle: 0, Receiver: true, Source: source, Target: terminus(&wire.Target{})})
		return expect[wire.Attach](c)
	}
	detach := func(closed bool) {
		t.Helper()
		c.send(0, &wire.Detach{Handle: 0, Closed: closed})
		if d := expect[wire.Detach](c); d.Closed != closed || d.Error != nil {
			t.Errorf("detach is answered by %+v", d)
		}
	}
	source := terminus(&wire.Source{Address: address10("sport"), Durable: 2, ExpiryPolicy: "never", Capabilities: []amqp10.Symbol{"topic"}})
	subscribe(source)
	detach(false)
	c.send(0, &wire.Attach{
		Name:   "to",
		Handle: 1,
		Source: terminus(&wire.Source{}),
		Target: terminus(&wire.Target{Address: address10("sport"), Capabilities: []amqp10.Symbol{"topic"}}),
	})
	expect[wire.Attach](c)
	expect[wire.Flow](c)
	c.message(1, 0, "goal")
	c.accepted(0, 0)
	subscribe(source)
	c.credit(0, 0, 1, nil)
	if _, body := c.delivery(); body != "goal" {
		t.Errorf("%q came, want what was sent meanwhile", body)
	}
	detach(false)
	if a := subscribe(nil); a.Source == nil {
		t.Error("the subscription is not found")
	}
	detach(true)
	if a := subscribe(nil); a.Source != nil {
		t.Error("the subscription is there behind its end")
	}
	if d := expect[wire.Detach](c); errorIn(t, d.Error).Condition != "amqp:not-found" {
		t.Errorf("it ends by %+v", d)
	}
}

func TestADetachIsAnsweredInKind(t *testing.T) {
	c := dialRaw10(t, opened())
	for _, closed := range []bool{true, false} {
		c.consumes(0, "q")
		c.send(0, &wire.Detach{Handle: 0, Closed: closed})
		if d := expect[wire.Detach](c); d.Closed != closed || d.Error != nil {
			t.Errorf("detach closed=%v is answered by %+v", closed, d)
		}
	}
}

func TestADeletedQueueEndsItsLinksAlone(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "other", 0)
	c.consumes(1, "q")
	other := dialRaw(t, address)
	other.send(1, &wire091.QueueDelete{Queue: "q"})
	if d := expect[wire.Detach](c); d.Handle != 1 || !d.Closed || errorIn(t, d.Error).Condition != "amqp:resource-deleted" {
		t.Errorf("the consumer's link ends by %+v", d)
	}
	c.message(0, 0, "x")
	c.accepted(0, 0)
}

func TestNoFrameIsLongerThanTheClientTakes(t *testing.T) {
	c := dialRaw10(t, &wire.Open{ContainerID: "raw", MaxFrameSize: 512})
	c.publishes(0, "q", 0)
	sizes := []int{300, 440, 450, 460, 512, 1024, 5000}
	for id, size := range sizes {
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(uint32(id)), DeliveryTag: []byte{1}}, data10(strings.Repeat("x", size)))
		c.accepted(uint32(id), uint32(id))
	}
	c.consumes(1, "q")
	c.credit(1, 0, 100, nil)
	for _, size := range sizes {
		body := strings.Repeat("x", size)
		var all []byte
		for more := true; more; {
			n, code, list, payload := c.next()
			var x wire.Transfer
			if code != wire.CodeTransfer || wire.DecodeList(list, &x) != nil || n > 512 {
				t.Fatalf("a frame of %d octets with %v", n, code)
			}
			more, all = x.More, append(all, payload...)
		}
		if !bytes.Contains(all, []byte(body)) {
			t.Errorf("a body of %d octets is not whole", size)
		}
	}
}

func TestAClientsWindowHoldsItsSession(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	for id := range uint32(4) {
		c.message(0, id, string(rune('a'+id)))
	}
	c.accepted(0, 3)
	c.consumes(1, "q")
	c.credit(1, 0, 10, func(f *wire.Flow) { f.NextIncomingID, f.IncomingWindow = wire.Some(0), 2 })
	for _, want := range []string{"a", "b"} {
		if _, body := c.delivery(); body != want {
			t.Errorf("%q came, want %q", body, want)
		}
	}
	c.message(0, 4, "e") // no delivery may follow, because the window is closed
	c.accepted(4, 4)
	c.send(0, &wire.Flow{NextIncomingID: wire.Some(2), IncomingWindow: 100})
	for _, want := range []string{"c", "d", "e"} {
		if _, body := c.delivery(); body != want {
			t.Errorf("%q came, want %q", body, want)
		}
	}
}

func TestAnErrorEndsTheSmallestScope(t *testing.T) {
	nulls := amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionMessageAnnotations), Value: amqp10.Map{}})
	nulls = append(nulls[:3], 0xc1, 0x0e, 2, 0xa3, 1, 'a', 0xf0, 0, 0, 0, 5, 0x7f, 0xff, 0xff, 0xff, 0x40) // an array of 2^31 nulls
	for name, x := range map[string]struct {
		do        func(*raw10)
		ends      wire.Code
		condition amqp10.Symbol
	}{
		"a message without a body": {func(c *raw10) {
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}}, []byte{})
		}, wire.CodeDetach, "amqp:decode-error"},
		"2^31 nulls": {func(c *raw10) {
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}}, append(nulls, data10("x")...))
		}, wire.CodeDetach, "amqp:decode-error"},
		"a long tag": {func(c *raw10) {
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: make([]byte, 33)}, data10("x"))
		}, wire.CodeDetach, "amqp:invalid-field"},
		"another's user-id": {func(c *raw10) {
			p := amqp10.Append(nil, amqp10.Described{
				Descriptor: uint64(amqp10.SectionProperties),
				Value:      amqp10.List{nil, amqp10.Binary("root")},
			})
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}}, append(p, data10("x")...))
		}, wire.CodeDetach, "amqp:unauthorized-access"},
		"a link that is not there": {func(c *raw10) { c.message(9, 0, "x") }, wire.CodeEnd, "amqp:session:unattached-handle"},
		"a handle in use": {func(c *raw10) {
			c.send(0, &wire.Attach{Name: "again"})
		}, wire.CodeEnd, "amqp:session:handle-in-use"},
		"a session that is not there": {func(c *raw10) { c.send(5, &wire.Flow{}) }, wire.CodeClose, "amqp:not-allowed"},
		"a frame that is too long": {func(c *raw10) {
			c.write([]byte{0, 255, 255, 255, 2, 0, 0, 0})
		}, wire.CodeClose, "amqp:connection:framing-error"},
		"a performative of another type": {func(c *raw10) {
			c.write([]byte{0, 0, 0, 9, 2, 0, 0, 0, 0x40})
		}, wire.CodeClose, "amqp:decode-error"},
	} {
		t.Run(name, func(t *testing.T) {
			c := dialRaw10(t, opened())
			c.publishes(0, "q", 0)
			x.do(c)
			_, code, list, _ := c.next()
			var field []byte
			switch code {
			case wire.CodeDetach:
				var d wire.Detach
				_ = wire.DecodeList(list, &d)
				field = d.Error
			case wire.CodeEnd:
				var e wire.End
				_ = wire.DecodeList(list, &e)
				field = e.Error
			case wire.CodeClose:
				var e wire.Close
				_ = wire.DecodeList(list, &e)
				field = e.Error
			}
			if e := errorIn(t, field); code != x.ends || e.Condition != x.condition {
				t.Errorf("%v with %+v, want %v with %s", code, e, x.ends, x.condition)
			}
		})
	}
}

func TestARefusedConnectionGetsTheReason(t *testing.T) {
	for name, x := range map[string]struct {
		open      *wire.Open
		condition amqp10.Symbol
	}{
		"small frames":       {&wire.Open{ContainerID: "c", MaxFrameSize: 511}, "amqp:frame-size-too-small"},
		"half a second idle": {&wire.Open{ContainerID: "c", IdleTimeOut: wire.Some(500)}, "amqp:not-allowed"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, address := serve(t, nil)
			if x.open.MaxFrameSize == 0 {
				x.open.MaxFrameSize = 512
			}
			c := connectRaw10(t, address, x.open)
			if o := expect[wire.Open](c); len(o.Properties) == 0 {
				t.Errorf("open says nothing: %+v", o)
			}
			if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != x.condition {
				t.Errorf("closed with %+v, want %s", e, x.condition)
			}
		})
	}
}

func TestAnIdleClientIsSentHeartbeats(t *testing.T) {
	c := dialRaw10(t, &wire.Open{ContainerID: "raw", MaxFrameSize: 512, IdleTimeOut: wire.Some(1000)})
	for range 3 {
		if head := c.octets(8); !bytes.Equal(head, []byte{0, 0, 0, 8, 2, 0, 0, 0}) {
			t.Fatalf("%x came where a sign of life was due", head)
		}
	}
}

// RabbitMQ's Python client puts a request's empty body before the other sections.
func TestARequestMayBeginWithItsEmptyBody(t *testing.T) {
	c := dialRaw10(t, opened())
	management := terminus(&wire.Source{Address: address10("/management")})
	for handle, receiver := range []bool{false, true} {
		c.send(0, &wire.Attach{Name: "pair", Handle: uint32(handle), Receiver: receiver, SenderSettleMode: 1, Source: management,
			Target: terminus(&wire.Target{Address: address10("/management")}), InitialDeliveryCount: wire.Some(0)})
		expect[wire.Attach](c)
		if !receiver {
			expect[wire.Flow](c)
		}
	}
	c.credit(1, 0, 1, nil)
	request := amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionValue)})
	request = amqp10.Append(request, amqp10.Described{
		Descriptor: uint64(amqp10.SectionProperties),
		Value:      amqp10.List{"id", nil, "/queues/none", "GET", "$me"},
	})
	c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}, Settled: true}, request)
	_, h, _ := c.received()
	f := amqp10.FieldsOf(h.Properties)
	f.Next()
	f.Next()
	f.Next()
	if status, _ := amqp10.Parse(f.Next()); status != "404" {
		t.Errorf("the response says %v", status)
	}
}
