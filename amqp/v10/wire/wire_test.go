package wire

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

var composites = []Composite{
	&Open{ContainerID: "c", Hostname: "vhost:a", MaxFrameSize: 512, ChannelMax: 7, IdleTimeOut: Some(30000),
		OfferedCapabilities: []amqp10.Symbol{"a", "b"}, Properties: amqp10.Map{{Key: amqp10.Symbol("product"), Value: "x"}}},
	&Open{}, &Begin{RemoteChannel: Some(3), NextOutgoingID: 1, IncomingWindow: 2, OutgoingWindow: uintMax, HandleMax: 255}, &Begin{},
	&Attach{
		Name:                 "l",
		Handle:               9,
		Receiver:             true,
		SenderSettleMode:     1,
		ReceiverSettleMode:   1,
		Source:               Append(nil, &Source{ExpiryPolicy: "never"}),
		InitialDeliveryCount: Some(0),
		MaxMessageSize:       1 << 40,
		Unsettled:            amqp10.Append(nil, amqp10.Map{}),
	},
	&Flow{NextIncomingID: Some(1), IncomingWindow: 2, Handle: Some(0), LinkCredit: Some(10), Drain: true},
	&Transfer{Handle: 1, DeliveryID: Some(2), DeliveryTag: []byte{}, MessageFormat: Some(0), More: true, State: Append(nil, &Accepted{})},
	&Disposition{Receiver: true, First: 1, Last: Some(5), Settled: true, State: Append(nil, &Released{})},
	&Detach{Handle: 3, Closed: true, Error: Append(nil, &Error{Condition: "amqp:not-found", Description: "no queue"})}, &End{}, &Close{},
	&Error{Condition: "x", Description: strings.Repeat("d", 300), Info: amqp10.Map{{Key: amqp10.Symbol("a"), Value: uint32(1)}}},
	&Received{1, 2}, &Accepted{}, &Rejected{}, &Released{}, &Modified{
		DeliveryFailed:     true,
		MessageAnnotations: amqp10.Append(nil, amqp10.Map{}),
	},
	&Source{
		Address:      amqp10.Append(nil, "/queues/q"),
		Durable:      2,
		ExpiryPolicy: "never",
		Timeout:      9,
		Outcomes:     []amqp10.Symbol{"amqp:accepted:list"},
	},
	&Target{ExpiryPolicy: "link-detach", Dynamic: true}, &Coordinator{}, &Declare{}, &Discharge{TransactionID: []byte{1}, Fail: true},
	&Declared{TransactionID: []byte{2}}, &TransactionalState{TransactionID: []byte{3}, Outcome: Append(nil, &Accepted{})},
	&Mechanisms{Names: []amqp10.Symbol{"PLAIN"}}, &Init{Mechanism: "PLAIN", Response: []byte("\x00a\x00b")},
	&Challenge{[]byte{1}}, &Response{[]byte{1}}, &Outcome{Result: 1},
}

func like(x Composite) Composite {
	return reflect.New(reflect.TypeOf(x).Elem()).Interface().(Composite)
}

func TestCompositesSurviveARoundTrip(t *testing.T) {
	for _, want := range composites {
		b := Append(nil, want)
		got := like(want)
		if err := Decode(b, got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v came back as %+v, %v", want, got, err)
		}
		_, _, rest, err := Split(append(b, "rest"...))
		if err != nil || string(rest) != "rest" {
			t.Errorf("behind %v stands %q, %v", want.Code(), rest, err)
		}
	}
}

func TestEveryTypeHasANameAndAnExample(t *testing.T) {
	tried := map[Code]bool{}
	for _, x := range composites {
		tried[x.Code()] = true
	}
	for name, code := range codes {
		if !tried[code] || ("amqp:"+code.String()+":list" != name && !strings.HasPrefix(name, "amqp:sasl-")) {
			t.Errorf("%s: tried %v, called %v", name, tried[code], code)
		}
	}
}

func TestFieldsAreReadAsClientsWriteThem(t *testing.T) {
	described := func(code any, fields ...any) []byte {
		return amqp10.Append(nil, amqp10.Described{Descriptor: code, Value: amqp10.List(fields)})
	}
	var o Open
	if err := Decode(described(amqp10.Symbol("amqp:open:list"), "c"), &o); err != nil ||
		o.MaxFrameSize != uintMax || o.ChannelMax != 1<<16-1 || o.IdleTimeOut.Set {
		t.Errorf("an open with a name alone is %+v, %v", o, err)
	}
	for _, names := range []any{amqp10.Symbol("PLAIN"), amqp10.Array{amqp10.Symbol("PLAIN")}, amqp10.List{amqp10.Symbol("PLAIN")}} {
		var m Mechanisms
		if err := Decode(described(uint64(CodeMechanisms), names), &m); err != nil ||
			!reflect.DeepEqual(m.Names, []amqp10.Symbol{"PLAIN"}) {
			t.Errorf("%#v is %+v, %v", names, m, err)
		}
	}
	var d Disposition
	if err := Decode(described(uint64(CodeDisposition), true, uint32(5), nil, true, nil, nil, "a field of tomorrow"), &d); err != nil ||
		d.Last.Or(9) != 9 || !d.Settled {
		t.Errorf("a disposition is %+v, %v", d, err)
	}
}

func TestTransfersAreWrittenAsEveryCompositeIs(t *testing.T) {
	for _, x := range []Transfer{
		{DeliveryID: Some(0), DeliveryTag: []byte{}, MessageFormat: Some(0)},
		{Handle: 300, DeliveryID: Some(1 << 31), DeliveryTag: []byte("a tag"), MessageFormat: Some(7), Settled: true, More: true},
		{Handle: 1, DeliveryID: Some(255), DeliveryTag: make([]byte, 32), MessageFormat: Some(0), More: true},
	} {
		if got, want := Append([]byte("x"), &x), appendFields([]byte("x"), &x); !x.plain() || !bytes.Equal(got, want) {
			t.Errorf("%+v is written as %x, not %x", x, got, want)
		}
	}
}

func TestTransfersAreReadAsEveryCompositeIs(t *testing.T) {
	r, quick := rand.New(rand.NewPCG(1, 2)), 0
	for range 20_000 {
		x := Transfer{Handle: r.Uint32N(300), Settled: r.IntN(2) == 0, More: r.IntN(2) == 0}
		for _, field := range []*Uint{&x.DeliveryID, &x.MessageFormat} {
			if r.IntN(4) > 0 {
				*field = Some(r.Uint32() >> r.IntN(32))
			}
		}
		if r.IntN(4) > 0 {
			x.DeliveryTag = make([]byte, r.IntN(9))
		}
		_, list, _, _ := Split(appendFields(nil, &x))
		if size := list[1]; r.IntN(2) == 0 { // some clients encode every list in the long form
			list = append([]byte{bigList, 0, 0, 0, size + 3, 0, 0, 0}, list[2:]...)
		}
		for range r.IntN(3) {
			list[r.IntN(len(list))] = []byte{null, yes, no, 0, 1, 8, 0x43, 0x52, 0x70, 0xa0, 0xc0}[r.IntN(11)]
		}
		var got, want Transfer
		if !got.read(list) {
			continue
		}
		quick++
		if err := readFields(list, &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%x is read as %+v, not %+v, %v", list, got, want, err)
		}
	}
	if quick < 10_000 {
		t.Errorf("only %d were read at once", quick)
	}
}

func TestADecodingErrorNamesItsCause(t *testing.T) {
	for _, c := range []struct {
		into  Composite
		b     []byte
		names string
	}{
		{&Attach{}, Append(nil, &Flow{}), "got flow, expected attach"},
		{&Attach{}, amqp10.Append(nil, amqp10.Described{Descriptor: uint64(CodeAttach), Value: amqp10.List{"l"}}), "attach lacks handle"},
		{&Attach{}, amqp10.Append(nil, amqp10.Described{Descriptor: uint64(CodeAttach), Value: amqp10.List{"l", "h"}}),
			"handle of attach has the wrong type"},
		{&Close{}, amqp10.Append(nil, amqp10.Described{Descriptor: uint64(CodeClose), Value: "x"}), "close must be a list"},
		{&Close{}, []byte("\x45"), "expected the descriptor"},
		{&Close{}, amqp10.Append(nil, amqp10.Described{Descriptor: amqp10.Symbol("no:such:list"), Value: amqp10.List{}}),
			"unknown descriptor"},
	} {
		if err := Decode(c.b, c.into); !errors.Is(err, amqp10.ErrMalformed) || !strings.Contains(err.Error(), c.names) {
			t.Errorf("%v, want one that says %q", err, c.names)
		}
	}
}

func TestFrames(t *testing.T) {
	b := AppendFrame(nil, TypeAMQP, 7, &End{})
	f, err := ReadFrame(b)
	if err != nil || f.Channel != 7 || FrameBytes(b) != len(b) || !Is(f.Body, CodeEnd) {
		t.Errorf("%x is %+v, %v", b, f, err)
	}
	extended := append([]byte{0, 0, 0, 14, 3, 0, 0, 1, 'e', 'x', 't', 's'}, "ab"...)
	if f, err := ReadFrame(extended); err != nil || string(f.Body) != "ab" {
		t.Errorf("a frame with a longer header is %+v, %v", f, err)
	}
	for _, wrong := range [][]byte{{0, 0, 0, 7, 2, 0, 0}, {0, 0, 0, 8, 1, 0, 0, 0}, {0, 0, 0, 8, 3, 0, 0, 0}, {0, 0, 0, 8, 2, 2, 0, 0}} {
		if _, err := ReadFrame(wrong); !errors.Is(err, ErrFraming) {
			t.Errorf("%x: %v", wrong, err)
		}
	}
}

func TestPerMessageFramesAllocateNothing(t *testing.T) {
	transfer := &Transfer{DeliveryTag: make([]byte, 8), DeliveryID: Some(700)}
	disposition := &Disposition{Last: Some(900)}
	flow := &Flow{Handle: Some(1)}
	buffer := make([]byte, 0, 1024)
	for _, x := range []Composite{transfer, disposition, flow} {
		n := testing.AllocsPerRun(100, func() {
			if Decode(Append(buffer[:0], x), x) != nil {
				t.Error("it does not come back")
			}
		})
		if n > 0 {
			t.Errorf("%v: %v allocations", x.Code(), n)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for i, x := range composites {
		f.Add(Append(nil, x), i)
	}
	f.Fuzz(func(t *testing.T, b []byte, kind int) {
		x := like(composites[uint(kind)%uint(len(composites))])
		if Decode(b, x) != nil {
			return
		}
		again := like(x)
		if err := Decode(Append(nil, x), again); err != nil || !reflect.DeepEqual(x, again) {
			t.Errorf("%+v is written so that it is read as %+v, %v", x, again, err)
		}
	})
}

func TestADeliveryIsTheTransferThatItsFieldsMake(t *testing.T) {
	for _, settled := range []bool{false, true} {
		var got Transfer
		want := Transfer{
			Handle:        7,
			DeliveryID:    Some(1 << 31),
			DeliveryTag:   []byte{1, 0, 0, 0, 0, 0, 0, 2},
			MessageFormat: Some(0),
			Settled:       settled,
		}
		if err := Decode(AppendDelivery(nil, 7, 1<<31, 1<<56|2, settled), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v", got, err)
		}
	}
}
