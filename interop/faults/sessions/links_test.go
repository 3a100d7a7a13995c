package sessions

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// link10 is a raw AMQP 1.0 connection with one session. Few client libraries can resume links with
// unsettled maps.
type link10 struct {
	t testing.TB
	net.Conn
	r *bufio.Reader
}

func dial10(t testing.TB, n *harness.Node) *link10 {
	t.Helper()
	nc, err := net.Dial("tcp", n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(timeout))
	c := &link10{t, nc, bufio.NewReader(nc)}
	const header = "AMQP\x00\x01\x00\x00"
	b := wire.AppendFrame([]byte(header), wire.TypeAMQP, 0, &wire.Open{ContainerID: "back again", MaxFrameSize: 65536, ChannelMax: 1})
	c.write(wire.AppendFrame(b, wire.TypeAMQP, 0, &wire.Begin{IncomingWindow: 1000, OutgoingWindow: 1000, HandleMax: 10}))
	if _, err := io.ReadFull(c.r, make([]byte, len(header))); err != nil {
		t.Fatal(err)
	}
	c.await(&wire.Open{})
	c.await(&wire.Begin{})
	return c
}

func (c *link10) write(b []byte) {
	c.t.Helper()
	if _, err := c.Write(b); err != nil {
		c.t.Fatal(err)
	}
}

func (c *link10) send(x wire.Composite) { c.write(wire.AppendFrame(nil, wire.TypeAMQP, 0, x)) }

// await skips flow frames up to a frame of x's type, and returns its payload.
func (c *link10) await(x wire.Composite) []byte {
	c.t.Helper()
	for {
		b := make([]byte, 4)
		if _, err := io.ReadFull(c.r, b); err != nil {
			c.t.Fatal(err)
		}
		b = append(b, make([]byte, wire.FrameBytes(b)-4)...)
		if _, err := io.ReadFull(c.r, b[4:]); err != nil {
			c.t.Fatal(err)
		}
		f, err := wire.ReadFrame(b)
		if err != nil {
			c.t.Fatal(err)
		}
		if len(f.Body) == 0 {
			continue
		}
		code, list, payload, err := wire.Split(f.Body)
		if err != nil {
			c.t.Fatal(err)
		}
		if code == x.Code() {
			if err := wire.DecodeList(list, x); err != nil {
				c.t.Fatal(err)
			}
			return payload
		}
		if code != wire.CodeFlow {
			c.t.Fatalf("%v came where %v was due: %x", code, x.Code(), list)
		}
	}
}

// attach attaches a link whose terminus outlives its connection, with the tags as its unsettled
// map. It returns the tags in the broker's unsettled map.
func (c *link10) attach(receiver bool, tags ...string) (theirs []string) {
	c.t.Helper()
	x := &wire.Attach{Name: "link", Receiver: receiver, Source: wire.Append(nil, &wire.Source{}), Target: wire.Append(nil, &wire.Target{})}
	address := amqp10.Append(nil, "links")
	if receiver {
		x.Handle, x.Source = 1, wire.Append(nil, &wire.Source{Address: address, Timeout: 600})
	} else {
		x.Target = wire.Append(nil, &wire.Target{Address: address, Timeout: 600})
	}
	if tags != nil {
		m := amqp10.Map{}
		for _, tag := range tags {
			m = append(m, amqp10.Pair{Key: amqp10.Binary(tag)})
		}
		x.Unsettled = amqp10.Append(nil, m)
	}
	c.send(x)
	var answer wire.Attach
	c.await(&answer)
	if answer.Unsettled != nil {
		value, _ := amqp10.Parse(answer.Unsettled)
		for _, p := range value.(amqp10.Map) {
			theirs = append(theirs, string(p.Key.(amqp10.Binary)))
		}
	}
	return theirs
}

// publish sends a message, whose tag is its body, and waits for its outcome.
func (c *link10) publish(id uint32, body string, resume bool) {
	c.t.Helper()
	b, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
	b = wire.Append(b, &wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte(body), Resume: resume})
	payload := amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary(body))
	c.write(append(wire.FinishFrame(b, at, len(payload)), payload...))
	var d wire.Disposition
	c.await(&d)
	if d.First != id || !wire.Is(d.State, wire.CodeAccepted) {
		c.t.Fatalf("message %q is answered by %+v", body, d)
	}
}

// receive reads n messages, and returns their tags and bodies. The body of a resumed delivery has
// the prefix "+".
func (c *link10) receive(n int) (tags, got []string) {
	c.t.Helper()
	c.send(&wire.Flow{IncomingWindow: 1000, Handle: wire.Some(1), DeliveryCount: wire.Some(0), LinkCredit: wire.Some(uint32(n))})
	for range n {
		var x wire.Transfer
		payload := c.await(&x)
		var h amqp10.Head
		if err := amqp10.ParseHead(payload, &h); err != nil {
			c.t.Fatal(err)
		}
		body, _ := amqp10.Data(payload[h.Body:])
		text := string(body)
		if x.Resume {
			text = "+" + text
		}
		tags, got = append(tags, string(x.DeliveryTag)), append(got, text)
	}
	return tags, got
}

// A client resumes its links after its node dies and after the standby is promoted. Unsettled
// deliveries come again with their old tags, and resent messages are enqueued once.
func TestLinksResumeAfterANodeFailureAndAPromotion(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	pair := pairOf(t, harness.PairOptions{})
	source, standby := pair.Source.Node(1), pair.Standby.Node(1)
	c := dial10(t, source)
	c.attach(false)
	for id, body := range []string{"a", "b", "c", "d"} {
		c.publish(uint32(id), body, false)
	}
	c.attach(true)
	tags, got := c.receive(3)
	want(t, "deliveries", fmt.Sprint(got), "[a b c]")

	goOn := func(n *harness.Node, sent, fresh string, holds []string, bodies string) {
		t.Helper()
		c = dial10(t, n)
		want(t, "the sender's map", fmt.Sprint(c.attach(false, sent, fresh)), fmt.Sprint([]string{sent, fresh}))
		c.publish(0, sent, true)
		c.publish(1, fresh, true) // resend a message that the broker never received
		if left := c.attach(true, holds...); !slices.Equal(left, tags) {
			t.Errorf("unsettled are %x, want %x", left, tags)
		}
		again, got := c.receive(len(tags))
		want(t, "deliveries", fmt.Sprint(got), bodies)
		if !slices.Equal(again, tags) {
			t.Errorf("they have the tags %x, want %x", again, tags)
		}
	}
	source.Kill9()
	if err := source.Start(); err != nil {
		t.Fatal(err)
	}
	if err := source.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	goOn(source, "d", "e", tags[:2], "[+a +b c]")
	c.send(&wire.Disposition{Receiver: true, First: 0, Settled: true, State: wire.Append(nil, &wire.Accepted{})})
	tags = tags[1:]
	if err := harness.Await(timeout, func(ctx context.Context) error {
		q, err := source.Queue(ctx, "links")
		if err == nil && q.Messages != 4 {
			err = fmt.Errorf("%+v", q)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if err := pair.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	pair.Source.KillAll()
	if _, err := standby.Promote(ctx, "promote"); err != nil {
		t.Fatal(err)
	}
	goOn(standby, "e", "f", tags[1:], "[b +c]")
	c.send(&wire.Disposition{Receiver: true, First: 0, Last: wire.Some(1), Settled: true, State: wire.Append(nil, &wire.Accepted{})})
	c.send(&wire.Detach{Handle: 1, Closed: true})
	c.await(&wire.Detach{})
	c.attach(true)
	_, got = c.receive(3)
	want(t, "what is left", fmt.Sprint(got), "[d e f]")
}
