package amqp_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// unsettled10 encodes an unsettled map from pairs of delivery tag and state. A state may be nil.
func unsettled10(pairs ...any) []byte {
	m := amqp10.Map{}
	for i := 0; i < len(pairs); i += 2 {
		p := amqp10.Pair{Key: amqp10.Binary(pairs[i].([]byte))}
		if state, _ := pairs[i+1].(wire.Composite); state != nil {
			p.Value, _ = amqp10.Parse(terminus(state))
		}
		m = append(m, p)
	}
	return amqp10.Append(nil, m)
}

// tagsIn returns the delivery tags in an unsettled map.
func tagsIn(t *testing.T, b []byte) (tags []string) {
	t.Helper()
	value, err := amqp10.Parse(b)
	m, ok := value.(amqp10.Map)
	if err != nil || !ok {
		t.Fatalf("no map is %x", b)
	}
	for _, p := range m {
		tags = append(tags, string(p.Key.(amqp10.Binary)))
	}
	return tags
}

// receives attaches a receiver whose terminus outlives its connection by a minute.
func (c *raw10) receives(handle uint32, queue string, unsettled []byte) *wire.Attach {
	c.t.Helper()
	c.send(0, &wire.Attach{Name: "in", Handle: handle, Receiver: true, Unsettled: unsettled,
		Source: terminus(&wire.Source{Address: address10(queue), Timeout: 60}), Target: terminus(&wire.Target{})})
	return expect[wire.Attach](c)
}

// sends attaches a sender whose terminus outlives its connection.
func (c *raw10) sends(handle uint32, queue string, unsettled []byte) *wire.Attach {
	c.t.Helper()
	c.send(0, &wire.Attach{Name: "out", Handle: handle, Unsettled: unsettled, SenderSettleMode: 2,
		Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{Address: address10(queue), ExpiryPolicy: "never"})})
	a := expect[wire.Attach](c)
	expect[wire.Flow](c)
	return a
}

// Covers a problem reported in minghuaw/fe2o3-amqp#396, apache/qpid-jms,
// skupperproject/skupper-router#1681
func TestAReattachedReceiverResumesItsUnsettledDeliveries(t *testing.T) {
	for name, lose := range map[string]func(t *testing.T, c *raw10, address string) *raw10{
		"connection lost": func(t *testing.T, c *raw10, address string) *raw10 {
			_ = c.nc.Close()
			return connectRaw10(t, address, opened()).begin()
		},
		"connection half dead": func(t *testing.T, c *raw10, address string) *raw10 { return connectRaw10(t, address, opened()).begin() },
		"connection closed": func(t *testing.T, c *raw10, address string) *raw10 {
			c.send(0, &wire.Close{})
			expect[wire.Close](c)
			return connectRaw10(t, address, opened()).begin()
		},
		"session ended": func(t *testing.T, c *raw10, _ string) *raw10 {
			c.send(0, &wire.End{})
			expect[wire.End](c)
			c.send(0, &wire.Begin{IncomingWindow: 1000})
			expect[wire.Begin](c)
			return c
		},
		"link suspended": func(t *testing.T, c *raw10, _ string) *raw10 {
			c.send(0, &wire.Detach{Handle: 0})
			if d := expect[wire.Detach](c); d.Closed || d.Error != nil {
				t.Errorf("it is answered by %+v", d)
			}
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, m, address := serve(t, nil)
			fill(t, address, "q", 7)
			c := connectRaw10(t, address, opened()).begin()
			if a := c.receives(0, "q", nil); a.Unsettled != nil { // some clients cannot read a map
				t.Errorf("who says nothing is told %x", a.Unsettled)
			}
			c.credit(0, 0, 5, nil)
			var tags [][]byte
			for range 5 {
				x, _ := c.delivery()
				tags = append(tags, slices.Clone(x.DeliveryTag))
			}
			c = lose(t, c, address)
			other := connectRaw10(t, address, opened()).begin()
			other.consumes(0, "q")
			other.credit(0, 0, 1, nil)
			if _, body := other.delivery(); body != "5" {
				t.Errorf("another consumer gets %q meanwhile", body)
			}
			// The client accepted the first delivery, but the disposition was lost. It has two more, and
			// never received the rest.
			a := c.receives(0, "q",
				unsettled10(tags[0], &wire.Accepted{}, tags[1], nil, tags[3], &wire.Received{}, []byte("no tag of ours"), nil))
			if got, want := tagsIn(t, a.Unsettled),
				[]string{string(tags[1]), string(tags[2]), string(tags[3]), string(tags[4])}; !slices.Equal(got, want) {
				t.Errorf("unsettled are %x, want %x", got, want)
			}
			c.credit(0, 0, 3, nil)
			var last *wire.Transfer
			for i := 1; i < 6; i++ {
				x, body := c.delivery()
				changed := i < 5 && (body != fmt.Sprint(i) || string(x.DeliveryTag) != string(tags[i]))
				if changed || x.Resume != (i == 1 || i == 3) {
					t.Errorf("delivery %d is %q, %+v", i, body, x)
				}
				if last = x; i == 3 {
					c.credit(0, 3, 0, func(f *wire.Flow) { f.Echo = true })
					if f := expect[wire.Flow](c); f.LinkCredit.Or(9) != 0 {
						t.Errorf("more than its credit: %+v", f)
					}
					c.credit(0, 3, 5, nil)
				}
			}
			c.send(0, &wire.Disposition{
				Receiver: true,
				First:    last.DeliveryID.Value - 4,
				Last:     last.DeliveryID,
				Settled:  true,
				State:    terminus(&wire.Accepted{}),
			})
			waitFor(t, func() bool {
				q, _ := m.look().Queue("/", "q")
				return q.Ready+q.Unacknowledged == 1 // the remaining message belongs to the other consumer
			})
		})
	}
}

func TestAClosedLinkKeepsNothing(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 1)
	c := connectRaw10(t, address, opened()).begin()
	c.receives(0, "q", nil)
	c.credit(0, 0, 1, nil)
	x, _ := c.delivery()
	c.send(0, &wire.Detach{Handle: 0, Closed: true})
	if d := expect[wire.Detach](c); !d.Closed || d.Error != nil {
		t.Errorf("it is answered by %+v", d)
	}
	c.consumes(1, "q")
	c.credit(1, 0, 1, nil)
	if _, body := c.delivery(); body != "0" {
		t.Errorf("%q came back", body)
	}
	if a := c.receives(0, "q", unsettled10(x.DeliveryTag, nil)); len(tagsIn(t, a.Unsettled)) != 0 {
		t.Errorf("the next link has %x", a.Unsettled)
	}
}

func TestAReattachedSenderDuplicatesNothing(t *testing.T) {
	_, m, address := serve(t, nil)
	left := func(want int) {
		t.Helper()
		if q, _ := m.look().Queue("/", "q"); q.Ready != want {
			t.Errorf("%d messages are there, want %d", q.Ready, want)
		}
	}
	c := connectRaw10(t, address, opened()).begin()
	c.sends(0, "q", nil)
	send := func(id uint32, tag, body string, resume bool) {
		t.Helper()
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte(tag), Resume: resume}, data10(body))
		c.taken(id)
	}
	send(0, "a", "tick", false)
	send(1, "a", "tick", false) // clients may reuse a tag, even for an identical message
	send(2, "b", "two", false)
	left(3)
	for round := range 2 {
		_ = c.nc.Close()
		c = connectRaw10(t, address, opened()).begin()
		a := c.sends(0, "q", unsettled10([]byte("a"), nil, []byte("b"), nil, []byte("c"), nil, []byte("d"), &wire.Accepted{}))
		if got := tagsIn(t, a.Unsettled); !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("it is to resume %q", got)
		}
		send(0, "a", "tick", true)
		send(1, "b", "two", true)
		send(2, "c", "three", true) // resumes a message that never reached the broker
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(3), DeliveryTag: []byte("d"), Resume: true, Settled: true}, nil)
		left(4)
		if round == 1 {
			send(4, "c", "another", true) // a tag that was reused just before the connection was lost
			left(5)
		}
	}
}

func TestALinkIsStolenByAnotherConnection(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 2)
	first := connectRaw10(t, address, opened()).begin()
	first.receives(0, "q", nil)
	first.credit(0, 0, 1, nil)
	x, _ := first.delivery()
	second := connectRaw10(t, address, opened()).begin()
	second.receives(0, "q", nil)
	if d := expect[wire.Detach](first); errorIn(t, d.Error).Condition != "amqp:link:stolen" {
		t.Errorf("the first ends by %+v", d)
	}
	first.publishes(1, "other", 0) // the connection stays usable
	first.message(1, 0, "x")
	first.accepted(0, 0)
	second.credit(0, 0, 2, nil)
	for i := range 2 {
		if y, body := second.delivery(); body != fmt.Sprint(i) || (i == 0 && string(y.DeliveryTag) != string(x.DeliveryTag)) || y.Resume {
			t.Errorf("delivery %d is %q, %+v", i, body, y)
		}
	}
	stranger := connectRaw10(t, address, &wire.Open{ContainerID: "another", MaxFrameSize: 65536}).begin()
	stranger.receives(0, "q", nil) // another client gets a separate terminus
	second.credit(0, 2, 2, func(f *wire.Flow) { f.Echo = true })
	expect[wire.Flow](second)
}

func TestDeliveriesOfAKeptLinkTakePartInTransactions(t *testing.T) {
	_, m, address := serve(t, nil)
	fill(t, address, "q", 2)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.publishes(1, "out", 0)
	c.receives(2, "q", nil)
	c.credit(2, 0, 2, nil)
	for _, fail := range []bool{true, false} {
		var last uint32
		for range 2 {
			x, _ := c.delivery()
			last = x.DeliveryID.Value
		}
		id := c.declare(0, 0)
		state := terminus(&wire.TransactionalState{TransactionID: id, Outcome: terminus(&wire.Accepted{})})
		c.send(0, &wire.Disposition{Receiver: true, First: last - 1, Last: wire.Some(last), Settled: true, State: state})
		c.transfer(&wire.Transfer{Handle: 1, DeliveryID: wire.Some(1), DeliveryTag: []byte{2}, State: state}, data10("y"))
		expect[wire.Disposition](c)
		if d := c.control(0, 2, &wire.Discharge{TransactionID: id, Fail: fail}); !wire.Is(d.State, wire.CodeAccepted) {
			t.Errorf("its end is answered by %+v", d)
		}
		if fail {
			c.credit(2, 2, 2, nil)
			continue
		}
		in, _ := m.look().Queue("/", "q")
		out, _ := m.look().Queue("/", "out")
		if in.Ready+in.Unacknowledged != 0 || out.Ready != 1 {
			t.Errorf("behind the commit there are %+v and %+v", in, out)
		}
	}
}

// Unsettled deliveries are limited so that the broker's unsettled map fits into one of the client's
// frames.
func TestUnsettledDeliveriesFitIntoTheUnsettledMap(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 200)
	small := &wire.Open{ContainerID: "raw", MaxFrameSize: 4096}
	c := connectRaw10(t, address, small).begin()
	c.receives(0, "q", nil)
	c.credit(0, 0, 1000, func(f *wire.Flow) { f.Drain = true })
	var tags []any
	for range 128 {
		x, _ := c.delivery()
		tags = append(tags, slices.Clone(x.DeliveryTag), nil)
	}
	if f := expect[wire.Flow](c); !f.Drain || f.LinkCredit.Or(9) != 0 {
		t.Errorf("the drain is answered by %+v", f)
	}
	_ = c.nc.Close()
	c = connectRaw10(t, address, small).begin()
	a := c.receives(0, "q", unsettled10(tags...))
	if got := tagsIn(t, a.Unsettled); len(got) != 128 || a.IncompleteUnsettled || binary.BigEndian.Uint64([]byte(got[127])) != 128 {
		t.Errorf("%d are unsettled", len(got))
	}
}

// If one unsettled disposition spans several links, the broker confirms the settlement on each of
// them.
func TestTheBrokerSettlesFirstOnEachLinkThatSettlesSecond(t *testing.T) {
	_, m, address := serve(t, nil)
	for _, queue := range []string{"p", "q"} {
		fill(t, address, queue, 3)
	}
	c := connectRaw10(t, address, opened()).begin()
	var all []uint32
	for handle, queue := range []string{"p", "q", "p"} {
		c.send(0, &wire.Attach{
			Name:               fmt.Sprint(handle),
			Handle:             uint32(handle),
			Receiver:           true,
			ReceiverSettleMode: 1,
			Source:             terminus(&wire.Source{Address: address10(queue)}),
			Target:             terminus(&wire.Target{}),
		})
		expect[wire.Attach](c)
		c.credit(uint32(handle), 0, uint32(2-handle/2), nil)
		for range 2 - handle/2 {
			x, _ := c.delivery()
			all = append(all, x.DeliveryID.Value)
		}
	}
	c.send(0, &wire.Disposition{Receiver: true, First: all[0], Last: wire.Some(all[4]), State: terminus(&wire.Accepted{})})
	told := map[uint32]bool{}
	for len(told) < len(all) {
		d := expect[wire.Disposition](c)
		for id := d.First; id <= d.Last.Value; id++ {
			if told[id] || d.Receiver || !d.Settled || !wire.Is(d.State, wire.CodeAccepted) {
				t.Fatalf("%+v comes where %v were told", d, told)
			}
			told[id] = true
		}
	}
	for queue, left := range map[string]int{"p": 0, "q": 1} {
		if q, _ := m.look().Queue("/", queue); q.Ready+q.Unacknowledged != left {
			t.Errorf("%s has %d messages then, want %d", queue, q.Ready+q.Unacknowledged, left)
		}
	}
}

func TestATransactionOfTooManySettlementsSaysSo(t *testing.T) {
	_, _, address := serve(t, nil)
	const n = 1<<16 + 1
	fill(t, address, "q", n)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.consumes(1, "q")
	id := c.declare(0, 0)
	// The outcomes alternate, because consecutive equal ones count only once towards a transaction's
	// limit on settlements.
	how := [][]byte{terminus(&wire.Accepted{}), terminus(&wire.Released{})}
	for got := uint32(0); got < n; {
		c.credit(1, got, 1000, func(f *wire.Flow) { f.NextIncomingID = wire.Some(got) })
		var burst []byte
		for range min(1000, n-got) {
			x, _ := c.delivery()
			burst = wire.AppendFrame(burst, wire.TypeAMQP, 0, &wire.Disposition{Receiver: true, First: x.DeliveryID.Value, Settled: true,
				State: terminus(&wire.TransactionalState{TransactionID: id, Outcome: how[got%2]})})
			got++
		}
		c.write(burst)
	}
	var x wire.Rejected
	if d := c.control(0, 1, &wire.Discharge{TransactionID: id}); wire.Decode(d.State, &x) != nil ||
		errorIn(t, x.Error).Description != "it has more than 65536 settlements" {
		t.Errorf("the commit is answered by %+v", d)
	}
}

// forbidden is a session whose user may not write to one exchange.
type forbidden struct{ endpoint.Session }

func (forbidden) Forbids(r *message.Record) string {
	if string(r.Exchange) == "amq.fanout" {
		return "write access refused"
	}
	return ""
}

func TestAMessageThatItsSenderMayNotSendIsRefusedAlone(t *testing.T) {
	_, _, address := serve(t, func(o *amqp.Options) {
		attach := o.Endpoint.Attach
		o.Endpoint.Attach = func(ctx context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
			s, err := attach(ctx, a, e)
			return forbidden{s}, err
		}
	})
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	c.send(0, &wire.Attach{Name: "any", Handle: 1, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
	expect[wire.Attach](c)
	expect[wire.Flow](c)
	for id, to := range []string{"/exchanges/amq.fanout/k", "/queues/q"} {
		c.transfer(&wire.Transfer{
			Handle:      1,
			DeliveryID:  wire.Some(uint32(id)),
			DeliveryTag: []byte{1},
		}, append(sections10(amqp10.SectionProperties, amqp10.List{nil, nil, to}), data10("x")...))
		d := expect[wire.Disposition](c)
		var r wire.Rejected
		if (id == 0 && (wire.Decode(d.State, &r) != nil || errorIn(t, r.Error).Condition != "amqp:unauthorized-access")) ||
			(id == 1 && !wire.Is(d.State, wire.CodeAccepted)) {
			t.Errorf("a message to %s is answered by %+v", to, d)
		}
	}
}

func TestALinkIsStolenByAnotherSession(t *testing.T) {
	c := dialRaw10(t, opened())
	c.consumes(0, "q")
	c.send(1, &wire.Begin{IncomingWindow: 10})
	expect[wire.Begin](c)
	c.send(1, &wire.Attach{
		Name:     "from q",
		Receiver: true,
		Source:   terminus(&wire.Source{Address: address10("q")}),
		Target:   terminus(&wire.Target{}),
	})
	if d := expect[wire.Detach](c); errorIn(t, d.Error).Condition != "amqp:link:stolen" {
		t.Errorf("the first link ends by %+v", d)
	}
	if a := expect[wire.Attach](c); a.Source == nil {
		t.Errorf("the second is answered by %+v", a)
	}
}
