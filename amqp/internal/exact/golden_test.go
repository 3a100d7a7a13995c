package exact

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// samples has every kind of frame. Each field has its own value, and each flag is set alone, so that swapping two
// changes the bytes. Give a new field a new sample, and encode it only if it is set.
var samples = []Frame{
	&Hello{
		Session: "session", Attempt: 1, Generation: 2, Group: 3, Number: 4, Received: 300, Stored: 1 << 40, Answered: 7,
		VhostID: "vhost", NewestGeneration: 8,
	},
	&Hello{Resumes: true},
	&Hello{HasAllInput: true},
	&Hello{Recovering: true},
	&Memo{Key: 300, Data: []byte{0, 255}},
	&Receipt{Received: 300, Answered: 2},
	&Receipt{Closing: true},
	&Resumed{VhostID: "vhost", Generation: 1, Received: 300, From: 3, Group: 4, Number: 5},
	&Resumed{Recovering: true},
	&Mark{Received: 300, Read: 5, Stored: 4, Replicated: 3, Answered: 2},
	&Mark{Memos: []Memo{{Key: 1, Data: []byte("memo")}, {Key: 2, Data: []byte{}}}},
	&Hosts{Addresses: []string{"a:5672", "[::1]:5671"}},
	&Notice{Of: KindUnprotected, Reason: "unprotected"},
	&Notice{Of: KindRetry, Reason: "retry"},
	&Notice{Of: KindLost, Reason: "lost"},
	&Hello{Version: 2, Seed: "seed", Name: "name", End: 7, Applied: 6, Sent: 5, Doubtful: 4, RedoEnd: 3, Gone: true},
	&Notice{Of: KindDiscarded, Reason: "discarded"},
	&Hello{Unwritten: true},
	&Hello{Anonymous: true},
	&Hello{Incomplete: true},
	&Resumed{Name: "name", Ticket: "ticket", Leased: true},
	&Resumed{Redoes: true},
	&Resumed{Released: true},
	&Receipt{Written: 2, Credit: 300, Deliveries: 4, Final: true},
	&Receipt{Release: true},
	&Receipt{Clean: true},
	&Requests{Channel: 1, Unanswered: 300, Closed: 2},
	&Note{Channel: 2, Source: "consumer", NoAck: true, FirstTag: 3, Numbers: []uint64{300, 4}},
	&Note{Get: true},
	&Resumed{Process: "process"},
	&Pace{Seconds: 300},
	&Move{Address: "a:5672"},
	&Tunnel{Version: 1, Container: "container", Properties: []byte{2}, ChannelMax: 3, Sole: true, Part: "part", Expiry: 4, Parent: 5},
	&Opened{
		User: "user", Cluster: "cluster", Product: "product", Version: "version", Platform: "platform", Address: "address",
		MessageBytesMax: 1, FrameMax: 2, HeartbeatSeconds: 3, Group: 4, Session: 5, State: 6, Expiry: 7, InFlight: 8, Released: 9,
		Named: true,
	},
	&Opened{ReceivedTime: true},
	&Opened{KeepInFlight: true},
	&Command{Of: KindDeclareQueue, Reply: true, Name: "name", Source: "source", Key: "key", Arguments: []byte{1}, Number: 2},
	&Command{Of: KindProgress, Options: [4]bool{true, false, true}},
	&Command{Of: KindConsume, Options: [4]bool{true, true}},
	&Settle{Outcome: 1, First: 2, Last: 3, Multiple: true, Until: 4, Annotations: []byte{5}},
	&Discharge{Settled: []Settled{{Group: 1, Session: 2, Channel: 3, Settle: Settle{First: 4, Last: 5}}}},
	&Event{Of: KindReply, Type: 1, Code: 2, Tag: 3, Number: 4, Count: 5, Messages: 6, Name: "name", Text: "text", Tags: []uint64{7}},
	&Event{Of: KindEvent, Active: true, Redelivered: true},
	&Event{Of: KindEvent, Active: true, NoAck: true},
	&Event{Of: KindDelivery, HasMessage: true, Message: Message{
		Form: 1, Exchange: []byte{2}, RoutingKey: []byte{3}, Properties: []byte{4}, Sections: []byte{5}, BodySize: 6, Failed: 7,
		Moved:       true,
		Annotations: []byte{8},
	}},
	&Query{ID: 1, About: AboutStream, Name: "name", Other: "other", Flag: true, Channel: 2, Offset: 3, Count: 4, Body: []byte{5}, Bytes: 6},
	&Answer{
		ID: 1, Yes: true, Text: "text", Status: 2, Body: []byte{3},
		Queue: Queue{Type: "type", Leader: "leader", Replicas: []string{"replica"}, Arguments: []byte{4}, Ready: 5, Consumers: 6,
			Published: 7},
		Bindings: []Binding{{Source: "source", Key: "key", Arguments: []byte{8}}},
		Messages: []Streamed{{Offset: 9, Body: []byte{10}}},
	},
	&Answer{Queue: Queue{Durable: true, AutoDelete: true}},
	&Answer{Queue: Queue{Durable: true, Exclusive: true}},
	&Resumed{Pass: "pass"},
	&Reach{Client: 300, Reached: ",site"},
	&Reach{Pass: "pass"},
}

// Sidecars and nodes of different releases exchange these frames.
func TestTheFramesKeepTheirBytes(t *testing.T) {
	var text strings.Builder
	fmt.Fprintln(&text, "properties", PropertyVersion, PropertyUnavailable)
	for _, sample := range samples {
		fmt.Fprintf(&text, "method %d: %x\n", sample.Kind(), Append(nil, sample))
	}
	golden.Check(t, "testdata/frames.golden", text.String())
}

func TestAFrameIsReadWithAndWithoutTheFieldsOfALaterVersion(t *testing.T) {
	for _, sample := range samples {
		for _, later := range [][]byte{nil, make([]byte, 16)} {
			got := reflect.New(reflect.TypeOf(sample).Elem()).Interface().(Frame)
			if kind := reflect.ValueOf(got).Elem().FieldByName("Of"); kind.IsValid() {
				kind.Set(reflect.ValueOf(sample.Kind()))
			}
			whole := Append(nil, sample)
			frame := wire.Frame{Type: wire.FrameMethod, Payload: slices.Concat(whole[7:len(whole)-1], later)}
			if !Decode(&frame, got) || fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", sample) {
				t.Errorf("%x is read as %+v, want %+v", frame.Payload, got, sample)
			}
		}
	}
}
