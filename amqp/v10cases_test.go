package amqp_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// Cases that other brokers and clients have failed, over frames. Their reports are named where they are public.

// pipeRaw10 connects over a pipe without a buffer: while the client does not read, the broker cannot write.
func pipeRaw10(t *testing.T) *raw10 {
	t.Helper()
	s, _, _ := serve(t, func(o *amqp.Options) {
		o.Endpoint.Authenticate = func(user, _ string, _ net.Addr) (string, error) { return user, nil }
	})
	l := listenInMemory()
	go s.Serve(context.Background(), l, nil) //nolint:errcheck // serve waits for it
	return speakRaw10(t, l.dial(), opened()).begin()
}

// await skips flows and dispositions up to a frame of a type.
func await[T any, P interface {
	*T
	wire.Composite
}](c *raw10) *T {
	c.t.Helper()
	x := P(new(T))
	for {
		_, code, list, _ := c.next()
		if code == x.Code() {
			if err := wire.DecodeList(list, x); err != nil {
				c.t.Fatal(err)
			}
			return (*T)(x)
		}
		if code != wire.CodeFlow && code != wire.CodeDisposition {
			c.t.Fatalf("%v came where %v was due: %x", code, x.Code(), list)
		}
	}
}

// fill publishes messages to a queue over 0-9-1.
func fill(t *testing.T, address, queue string, n int) {
	t.Helper()
	ch := channel(t, dial(t, address))
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	var last *amqp091.DeferredConfirmation
	for i := range n {
		var err error
		if last, err = ch.PublishWithDeferredConfirm("", queue, false, false, amqp091.Publishing{Body: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	if ok, err := last.WaitContext(t.Context()); err != nil || !ok {
		t.Fatal(ok, err)
	}
}

// Azure/go-amqp loops from the first id to the last.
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

// taken reads up to the outcome of a transfer.
func (c *raw10) taken(id uint32) {
	c.t.Helper()
	if d := await[wire.Disposition](c); d.First != id || !wire.Is(d.State, wire.CodeAccepted) {
		c.t.Fatalf("transfer %d is answered by %+v", id, d)
	}
}

// rabbitmq/rabbitmq-server#12816, #13574
func TestTheWindowOfAPublisherOpensAgainForEver(t *testing.T) {
	c := dialRaw10(t, opened())
	f := c.publishes(0, "q", 0)
	window, credit := f.NextIncomingID.Value+f.IncomingWindow, f.DeliveryCount.Value+f.LinkCredit.Value
	const n = 70000
	for sent := uint32(0); sent < n; {
		var burst []byte
		for ; sent < min(window, credit, n); sent++ {
			b, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
			b = wire.Append(b, &wire.Transfer{DeliveryID: wire.Some(sent), DeliveryTag: []byte{1}, Settled: true})
			burst = append(append(burst, wire.FinishFrame(b, at, len(data10("x")))...), data10("x")...)
		}
		if c.write(burst); sent == n {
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

// rabbitmq/rabbitmq-server#12816, apache/qpid-broker-j#83
func TestAConsumersWindowIsNeverExceeded(t *testing.T) {
	_, _, address := serve(t, nil)
	const n, window = 70000, 400
	fill(t, address, "q", n)
	c := connectRaw10(t, address, opened()).begin()
	c.send(0, &wire.Attach{Name: "l", Receiver: true, SenderSettleMode: 1, Source: terminus(&wire.Source{Address: address10("q")}), Target: terminus(&wire.Target{})})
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

// apache/activemq-artemis ART-2642; node-amqp10#337: a window counts frames.
func TestADrainIsAnsweredBehindABigMessage(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, &wire.Open{ContainerID: "raw", MaxFrameSize: 512}).begin()
	c.publishes(0, "q", 0)
	big := strings.Repeat("x", 4000)
	c.message(0, 0, big)
	c.accepted(0, 0)
	c.consumes(1, "q")
	c.credit(1, 0, 5, func(f *wire.Flow) { f.NextIncomingID, f.IncomingWindow, f.Drain = wire.Some(0), 3, true })
	for range 3 {
		if _, code, _, _ := c.next(); code != wire.CodeTransfer {
			t.Fatalf("%v came in the midst of a message", code)
		}
	}
	c.message(0, 1, "next")
	c.accepted(1, 1) // and no more frames of the message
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

func TestAClientThatGotWhatWasNotSentLosesItsSession(t *testing.T) {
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
	big := data10(strings.Repeat("x", 700<<10)) // more than is kept at the endpoint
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

// Azure/go-amqp#367 and what else may come late
func TestALinkThatIsAttachedAgainGetsNothingOfTheOneBefore(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 5)
	c := connectRaw10(t, address, opened()).begin()
	closed := func(f *wire.Flow) { f.NextIncomingID, f.IncomingWindow, f.Echo = wire.Some(0), 0, false }
	for range 3 {
		c.consumes(0, "q")
		c.credit(0, 0, 5, closed) // five wait for the window
		c.send(0, &wire.Detach{Handle: 0, Closed: true})
		c.credit(0, 0, 5, closed) // late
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

func TestQuestionsBehindAClosedWindowAreBounded(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 1)
	c := connectRaw10(t, address, opened()).begin()
	c.consumes(0, "q")
	var burst []byte
	for range 11000 {
		burst = wire.AppendFrame(burst, wire.TypeAMQP, 0, &wire.Flow{NextIncomingID: wire.Some(0), Handle: wire.Some(0), DeliveryCount: wire.Some(0), LinkCredit: wire.Some(1), Echo: true})
	}
	c.write(burst)
	if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:resource-limit-exceeded" {
		t.Errorf("the link ends with %+v", e)
	}
}

// rabbitmq/rabbitmq-server#6292, #15020
func TestOutcomesSayWhatBecomesOfADelivery(t *testing.T) {
	modified := func(failed, here bool) []byte {
		return terminus(&wire.Modified{DeliveryFailed: failed, UndeliverableHere: here})
	}
	unsettled := func(*raw10) {}
	settle := func(state []byte) func(*raw10) {
		return func(c *raw10) { c.send(0, &wire.Disposition{Receiver: true, First: 0, Settled: true, State: state}) }
	}
	for name, x := range map[string]struct {
		otherwise []byte // the source's default outcome
		do        func(*raw10)
		queue     string // that has it then
		failed    uint32
	}{
		"accepted":                                     {nil, settle(terminus(&wire.Accepted{})), "", 0},
		"rejected":                                     {nil, settle(terminus(&wire.Rejected{})), "dead", 0},
		"released":                                     {nil, settle(terminus(&wire.Released{})), "q", 0},
		"modified":                                     {nil, settle(modified(false, false)), "q", 0},
		"modified, failed":                             {nil, settle(modified(true, false)), "q", 1},
		"modified, undeliverable here":                 {nil, settle(modified(false, true)), "dead", 0},
		"modified, both":                               {nil, settle(modified(true, true)), "dead", 0},
		"settled with no word":                         {nil, settle(nil), "q", 0},
		"settled with no word, default modified":       {modified(true, false), settle(nil), "q", 1},
		"not settled":                                  {nil, unsettled, "q", 0},
		"not settled, default modified":                {modified(true, false), unsettled, "q", 1},
		"not settled, default rejected":                {terminus(&wire.Rejected{}), unsettled, "dead", 0},
		"part received, default modified":              {modified(true, false), settle(terminus(&wire.Received{})), "q", 1},
		"not settled, default modified, session ends":  {modified(true, false), func(c *raw10) { c.send(0, &wire.End{}) }, "q", 1},
		"not settled, default modified, client closes": {modified(true, false), func(c *raw10) { c.send(0, &wire.Close{}) }, "q", 1},
	} {
		t.Run(name, func(t *testing.T) {
			_, m, address := serve(t, nil)
			ch := channel(t, dial(t, address))
			declare(t, ch, "dead")
			if _, err := ch.QueueDeclare("q", true, false, false, false, amqp091.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}); err != nil {
				t.Fatal(err)
			}
			if err := ch.Publish("", "q", false, false, amqp091.Publishing{Body: []byte("x")}); err != nil {
				t.Fatal(err)
			}
			c := connectRaw10(t, address, opened()).begin()
			c.send(0, &wire.Attach{Name: "l", Receiver: true, Source: terminus(&wire.Source{Address: address10("q"), DefaultOutcome: x.otherwise}), Target: terminus(&wire.Target{})})
			expect[wire.Attach](c)
			c.credit(0, 0, 1, nil)
			if _, h, _ := c.received(); header10(t, h) != "first true, failed 0" {
				t.Errorf("at first it says %s", header10(t, h))
			}
			x.do(c)
			c.send(0, &wire.Detach{Closed: true})
			after := connectRaw10(t, address, opened()).begin()
			if x.queue == "" {
				waitFor(t, func() bool {
					q, _ := m.look().Queue("/", "q")
					return q.Ready+q.Unacknowledged == 0
				})
				return
			}
			after.consumes(0, x.queue)
			after.credit(0, 0, 1, nil)
			_, h, _ := after.received()
			if got, want := header10(t, h), fmt.Sprintf("first %v, failed %d", x.queue == "dead", x.failed); got != want {
				t.Errorf("then it says %s, want %s", got, want)
			}
		})
	}
}

func header10(t *testing.T, h amqp10.Head) string {
	t.Helper()
	list, _ := amqp10.Parse(h.Header)
	return fmt.Sprintf("first %v, failed %v", list.(amqp10.List)[3], list.(amqp10.List)[4])
}

func waitFor(t *testing.T, done func() bool) {
	t.Helper()
	for end := time.Now().Add(timeout); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it does not come to be")
		}
	}
}

// rabbitmq/rabbitmq-server#7823, #12391; apache/activemq-artemis ART-3065
func TestALinkWithoutATargetRefusesMessagesOneByOne(t *testing.T) {
	for name, x := range map[string]struct {
		to        any
		condition amqp10.Symbol // "" where it is released
	}{
		"no address":              {nil, "amqp:precondition-failed"},
		"an address that is none": {"/other/x", "amqp:precondition-failed"},
		"an address of no text":   {uint32(7), "amqp:precondition-failed"},
		"no such exchange":        {"/exchanges/none/k", "amqp:not-found"},
		"no such queue":           {"/queues/none", ""},
		"a full queue":            {"/queues/full", "amqp:resource-limit-exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, address := serve(t, nil)
			ch := channel(t, dial(t, address))
			declare(t, ch, "q")
			if _, err := ch.QueueDeclare("full", false, false, false, false, amqp091.Table{"x-max-length": 0, "x-overflow": "reject-publish"}); err != nil {
				t.Fatal(err)
			}
			c := connectRaw10(t, address, opened()).begin()
			c.send(0, &wire.Attach{Name: "l", SenderSettleMode: 2, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
			expect[wire.Attach](c)
			expect[wire.Flow](c)
			send := func(id uint32, to any, settled bool) {
				p := amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionProperties), Value: amqp10.List{nil, nil, to}})
				c.transfer(&wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte{9, byte(id)}, Settled: settled}, append(p, data10("x")...))
			}
			for id := uint32(0); id < 2200; id += 2 { // they take no credit for ever
				send(id, x.to, false)
				d := await[wire.Disposition](c)
				if x.condition == "" {
					if !wire.Is(d.State, wire.CodeReleased) {
						t.Fatalf("it is answered by %+v", d)
					}
				} else {
					var r wire.Rejected
					if err := wire.Decode(d.State, &r); err != nil || d.First != id || errorIn(t, r.Error).Condition != x.condition {
						t.Fatalf("it is answered by %+v, %v", d, err)
					}
					if by, _ := errorIn(t, r.Error).Info.Get("queue"); name == "a full queue" && by != "full" {
						t.Fatalf("it is refused by %v", by)
					}
				}
				send(id+1, "/queues/q", false)
				c.taken(id + 1)
			}
			send(2200, x.to, true)
			if x.condition == "" || name == "a full queue" {
				send(2201, "/queues/q", false)
				c.taken(2201)
				return
			}
			e := errorIn(t, await[wire.Detach](c).Error)
			if tag, _ := e.Info.Get("delivery-tag"); e.Condition != x.condition || !bytes.Equal(tag.(amqp10.Binary), []byte{9, 2200 & 0xff}) {
				t.Errorf("a settled one ends the link with %+v", e)
			}
		})
	}
}

// rabbitmq/rabbitmq-server commit 9d7ebf32a9
func TestAPublisherSettlesAsItsLinkSays(t *testing.T) {
	for _, x := range []struct {
		mode    uint8
		settled bool
		good    bool
	}{{0, false, true}, {0, true, false}, {1, true, true}, {1, false, false}, {2, true, true}, {2, false, true}} {
		c := dialRaw10(t, opened())
		c.publishes(1, "other", 0)
		c.send(0, &wire.Attach{Name: "l", SenderSettleMode: x.mode, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{Address: address10("q")})})
		if a := expect[wire.Attach](c); a.SenderSettleMode != x.mode {
			t.Errorf("mode %d is answered by %d", x.mode, a.SenderSettleMode)
		}
		expect[wire.Flow](c)
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}, Settled: x.settled}, data10("x"))
		if !x.good {
			if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:invalid-field" {
				t.Errorf("mode %d, settled %v: %+v", x.mode, x.settled, e)
			}
		} else if !x.settled {
			c.accepted(0, 0)
		}
		c.message(1, 1, "x")
		c.accepted(1, 1)
	}
}

// Azure/amqpnetlite#390, rabbitmq/rabbitmq-amqp1.0#67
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

// Azure/amqpnetlite#159
func TestNoDetachFollowsAnEnd(t *testing.T) {
	c := dialRaw10(t, opened())
	var burst []byte
	for _, x := range []wire.Composite{
		&wire.Attach{Name: "l", Receiver: true, Source: terminus(&wire.Source{Address: address10("q")}), Target: terminus(&wire.Target{})},
		&wire.End{}, &wire.Begin{IncomingWindow: 10}, &wire.Close{},
	} {
		burst = wire.AppendFrame(burst, wire.TypeAMQP, 0, x)
	}
	c.write(burst)
	_, code, _, _ := c.next()
	if code == wire.CodeAttach {
		_, code, _, _ = c.next()
	}
	if code != wire.CodeEnd {
		t.Errorf("end is answered by %v", code)
	}
	expect[wire.Begin](c)
	if x := expect[wire.Close](c); x.Error != nil {
		t.Errorf("close is answered by %+v", errorIn(t, x.Error))
	}
}

// Azure/amqpnetlite#645
func TestFieldsAreWrittenToTheLast(t *testing.T) {
	c := connectRaw10(t, mustServe(t), opened())
	count := func(want wire.Code, fields int) {
		t.Helper()
		_, code, list, _ := c.next()
		n := int(list[2])
		if list[0] == 0xd0 {
			n = int(list[8])
		}
		if code != want || n != fields {
			t.Errorf("%v with %d fields, want %v with %d", code, n, want, fields)
		}
	}
	count(wire.CodeOpen, 10)
	c.send(0, &wire.Begin{IncomingWindow: 10})
	count(wire.CodeBegin, 8)
	c.send(0, &wire.Attach{Name: "l", Receiver: true, Source: terminus(&wire.Source{Address: address10("q")}), Target: terminus(&wire.Target{})})
	count(wire.CodeAttach, 14)
	c.publishes(1, "q", 0)
	c.message(1, 0, "x")
	c.accepted(0, 0)
	c.credit(0, 0, 1, nil)
	count(wire.CodeTransfer, 11)
}

func mustServe(t *testing.T) string {
	t.Helper()
	_, _, address := serve(t, nil)
	return address
}

// rabbitmq/rabbitmq-amqp1.0#31; rabbitmq/rabbitmq-server#2585
func TestTerminiAreTakenAsClientsWriteThem(t *testing.T) {
	list := func(code wire.Code, fields ...any) []byte {
		return amqp10.Append(nil, amqp10.Described{Descriptor: uint64(code), Value: amqp10.List(fields)})
	}
	outcomes := []any{amqp10.Symbol("amqp:accepted:list"), amqp10.Symbol("amqp:rejected:list")}
	for name, x := range map[string]struct {
		receiver       bool
		source, target []byte
	}{
		"outcomes as a list":        {true, list(wire.CodeSource, "q", nil, nil, nil, nil, nil, nil, nil, nil, amqp10.List(outcomes)), list(wire.CodeTarget)},
		"outcomes as an array":      {true, list(wire.CodeSource, "q", nil, nil, nil, nil, nil, nil, nil, nil, amqp10.Array(outcomes)), list(wire.CodeTarget)},
		"one outcome":               {true, list(wire.CodeSource, "q", nil, nil, nil, nil, nil, nil, nil, nil, outcomes[0]), list(wire.CodeTarget)},
		"a target that is not kept": {false, list(wire.CodeSource), list(wire.CodeTarget, "q", uint32(0))},
		"no target of the client's": {true, list(wire.CodeSource, "q"), nil},
	} {
		c := dialRaw10(t, opened())
		c.send(0, &wire.Attach{Name: "l", Receiver: x.receiver, Source: x.source, Target: x.target})
		if a := expect[wire.Attach](c); x.receiver && a.Source == nil || !x.receiver && a.Target == nil {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

// rabbitmq/rabbitmq-server#14389
func TestOneLinkTooManyIsRefusedAlone(t *testing.T) {
	c := dialRaw10(t, opened())
	attach := func(session uint16, handle uint32) []byte {
		return wire.AppendFrame(nil, wire.TypeAMQP, session, &wire.Attach{Name: fmt.Sprint(session, handle), Handle: handle,
			Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{Address: address10("q")})})
	}
	left := 4095
	for session := uint16(0); left > 0; session++ {
		if session > 0 {
			c.send(session, &wire.Begin{IncomingWindow: 10})
			expect[wire.Begin](c)
		}
		for handle := uint32(0); handle < 1024 && left > 0; handle++ {
			c.write(attach(session, handle))
			expect[wire.Attach](c)
			expect[wire.Flow](c)
			left--
		}
	}
	c.write(attach(3, 1023))
	if a := expect[wire.Attach](c); a.Target != nil || a.Source != nil {
		t.Errorf("one too many is answered by %+v", a)
	}
	if d := expect[wire.Detach](c); errorIn(t, d.Error).Condition != "amqp:resource-limit-exceeded" {
		t.Errorf("it ends by %+v", d)
	}
	c.send(3, &wire.Detach{Handle: 1023, Closed: true})
	c.message(0, 0, "x")
	c.accepted(0, 0)
}

// Azure/amqpnetlite#238, rabbitmq/rabbitmq-amqp1.0#6
func TestEmptyFramesKeepAConnection(t *testing.T) {
	attaches := func(o *amqp.Options) {
		o.Endpoint.Attach = func(context.Context, session.Attach, session.Endpoint) (endpoint.Session, error) {
			return silentSession{}, nil
		}
		o.Endpoint.Authenticate = func(user, _ string, _ net.Addr) (string, error) { return user, nil }
	}
	serveInMemory(t, attaches, nil, func(s *amqp.Server, l *memoryListener) {
		nc := l.dial()
		go func() { _, _ = io.Copy(io.Discard, nc) }()
		empty := []byte{0, 0, 0, 8, 2, 0, 0, 7}
		_, _ = nc.Write(wire.AppendFrame([]byte(v10.Header), wire.TypeAMQP, 0, opened()))
		for range 20 {
			time.Sleep(25 * time.Second)
			if _, err := nc.Write(empty); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if _, err := nc.Write(empty); err == nil {
			t.Error("a silent client is still connected")
		}
	})
}

// rabbitmq/rabbitmq-server#14389, apache/activemq-artemis ART-5687
func TestAClientHearsWhoClosesItsConnection(t *testing.T) {
	s, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	if !s.CloseConnection(s.Connections()[0].Name, "enough") {
		t.Fatal("there is no connection")
	}
	if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != "amqp:connection:forced" || !strings.Contains(e.Description, "enough") {
		t.Errorf("closed with %+v", e)
	}
	c.send(0, &wire.Close{})
	if n, err := c.r.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("behind the closes come %d octets, %v", n, err)
	}
}

// rabbitmq/rabbitmq-server#17092
func TestFramesThatAreNoneCloseTheConnection(t *testing.T) {
	for name, b := range map[string][]byte{
		"of 7 octets": {0, 0, 0, 7, 2, 0, 0, 0}, "of 4 GiB": {255, 255, 255, 255, 2, 0, 0, 0}, "whose data begins in its header": {0, 0, 0, 8, 1, 0, 0, 0},
		"whose data begins behind it": {0, 0, 0, 8, 3, 0, 0, 0}, "of type 9": {0, 0, 0, 9, 2, 9, 0, 0, 0x40}, "of a login": wire.AppendFrame(nil, wire.TypeSASL, 0, &wire.Init{}),
		"on a channel that is too high": wire.AppendFrame(nil, wire.TypeAMQP, 2000, &wire.Begin{}), "with a handle that is too high": wire.AppendFrame(nil, wire.TypeAMQP, 0, &wire.Attach{Handle: 5000}),
	} {
		c := dialRaw10(t, opened())
		c.write(b)
		if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != "amqp:connection:framing-error" {
			t.Errorf("a frame %s: %+v", name, e)
		}
	}
	for name, b := range map[string][]byte{
		"that ends within": {0, 0, 0, 13, 2, 0, 0, 0, 0, 0x53, 0x13, 0xc0, 9}, "without a field that it needs": {0, 0, 0, 12, 2, 0, 0, 0, 0, 0x53, 0x14, 0x45},
		"with a name that is not UTF-8": wire.AppendFrame(nil, wire.TypeAMQP, 0, &wire.Attach{Name: "\xff"}),
	} {
		c := dialRaw10(t, opened())
		c.write(b)
		if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != "amqp:decode-error" {
			t.Errorf("a performative %s: %+v", name, e)
		}
	}
}

// rabbitmq/rabbitmq-amqp1.0#47, rabbitmq/rabbitmq-server#2590, vcabbage/amqp#104
func TestLoginsAreAnsweredByAnOutcome(t *testing.T) {
	for name, x := range map[string]struct {
		init   *wire.Init
		result uint8
	}{
		"good": {&wire.Init{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")}, 0}, "nobody": {&wire.Init{Mechanism: "ANONYMOUS"}, 0},
		"wrong password": {&wire.Init{Mechanism: "PLAIN", Response: []byte("\x00guest\x00x")}, 1}, "not offered": {&wire.Init{Mechanism: "SCRAM-SHA-1"}, 1},
		"no password": {&wire.Init{Mechanism: "PLAIN"}, 1}, "no certificate": {&wire.Init{Mechanism: "EXTERNAL"}, 1},
		"a long token": {&wire.Init{Mechanism: "PLAIN", Response: append([]byte("\x00\x00"), make([]byte, 20000)...)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nc, err := net.Dial("tcp", mustServe(t))
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close() //nolint:errcheck // the test is over
			_ = nc.SetDeadline(time.Now().Add(timeout))
			c := &raw10{t: t, nc: nc, r: bufio.NewReader(nc)}
			c.write(wire.AppendFrame([]byte(v10.HeaderSASL), wire.TypeSASL, 0, x.init))
			if got := c.octets(8); string(got) != v10.HeaderSASL {
				t.Fatalf("answer %q", got)
			}
			expect[wire.Mechanisms](c)
			if o := expect[wire.Outcome](c); o.Result != x.result {
				t.Errorf("outcome %d, want %d", o.Result, x.result)
			}
			if x.result == 0 {
				c.write(wire.AppendFrame([]byte(v10.Header), wire.TypeAMQP, 0, opened()))
				if got := c.octets(8); string(got) != v10.Header {
					t.Fatalf("answer %q", got)
				}
				expect[wire.Open](c)
			} else if n, err := c.r.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("behind a refusal come %d octets, %v", n, err)
			}
		})
	}
}

// apache/artemis#5306
func TestARefusedMessageUndoesItsTransaction(t *testing.T) {
	properties := amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionProperties), Value: amqp10.List{nil, nil, "/exchanges/none"}})
	big := data10(strings.Repeat("x", 600<<10))
	for name, refused := range map[string]func(*raw10, wire.Transfer){
		"to nowhere": func(c *raw10, x wire.Transfer) { c.transfer(&x, append(properties, data10("x")...)) },
		"aborted": func(c *raw10, x wire.Transfer) {
			x.More = true
			for ; len(big) > 60000; big = big[60000:] {
				c.transfer(&x, big[:60000])
			}
			c.transfer(&wire.Transfer{Handle: x.Handle, Aborted: true}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, m, address := serve(t, nil)
			c := connectRaw10(t, address, opened()).begin()
			c.coordinates(0)
			c.publishes(1, "q", 0)
			c.send(0, &wire.Attach{Name: "any", Handle: 2, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
			expect[wire.Attach](c)
			expect[wire.Flow](c)
			id := c.declare(0, 0)
			state := terminus(&wire.TransactionalState{TransactionID: id})
			c.transfer(&wire.Transfer{Handle: 1, DeliveryID: wire.Some(1), DeliveryTag: []byte{1}, State: state}, data10("x"))
			expect[wire.Disposition](c)
			refused(c, wire.Transfer{Handle: 2, DeliveryID: wire.Some(2), DeliveryTag: []byte{2}, State: state})
			if name == "to nowhere" {
				if d := expect[wire.Disposition](c); !wire.Is(d.State, wire.CodeRejected) {
					t.Errorf("it is answered by %+v", d)
				}
			}
			var x wire.Rejected
			if d := c.control(0, 3, &wire.Discharge{TransactionID: id}); wire.Decode(d.State, &x) != nil || errorIn(t, x.Error).Condition != "amqp:transaction:rollback" {
				t.Errorf("the commit is answered by %+v", d)
			}
			if q, _ := m.look().Queue("/", "q"); q.Ready != 0 {
				t.Error("half of the transaction happened")
			}
		})
	}
}

// apache/artemis#2803; ART-2458
func TestARollbackReturnsDeliveriesInTheirOrder(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 5)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.consumes(1, "q")
	id := c.declare(0, 0)
	for round := range uint32(2) {
		c.credit(1, 5*round, 5, nil)
		for i := range 5 {
			if _, body := c.delivery(); body != fmt.Sprint(i) {
				t.Errorf("%q came in round %d, want %d", body, round, i)
			}
		}
		if round == 0 {
			for _, i := range []uint32{3, 0, 4, 1, 2} {
				c.send(0, &wire.Disposition{Receiver: true, First: i, Settled: true, State: terminus(&wire.TransactionalState{TransactionID: id, Outcome: terminus(&wire.Accepted{})})})
			}
			c.control(0, 1, &wire.Discharge{TransactionID: id, Fail: true})
		}
	}
}
