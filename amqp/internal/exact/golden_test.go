package exact

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/golden"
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
	&Hello{HelloV2: HelloV2{Version: 2, Seed: "seed", Name: "name", End: 7, Applied: 6, Sent: 5, Doubtful: 4, RedoEnd: 3, Gone: true}},
	&Notice{Of: KindDiscarded, Reason: "discarded"},
	&Hello{HelloV2: HelloV2{Unwritten: true}},
	&Hello{HelloV2: HelloV2{Anonymous: true}},
	&Hello{HelloV2: HelloV2{Incomplete: true}},
	&Resumed{ResumedV2: ResumedV2{Name: "name", Ticket: "ticket", Leased: true}},
	&Resumed{ResumedV2: ResumedV2{Redoes: true}},
	&Resumed{ResumedV2: ResumedV2{Released: true}},
	&Receipt{ReceiptV2: ReceiptV2{Written: 2, Credit: 300, Deliveries: 4, Final: true}},
	&Receipt{ReceiptV2: ReceiptV2{Release: true}},
	&Receipt{ReceiptV2: ReceiptV2{Clean: true}},
	&Requests{Channel: 1, Unanswered: 300, Closed: 2},
	&Note{Channel: 2, Source: "consumer", NoAck: true, FirstTag: 3, Numbers: []uint64{300, 4}},
	&Note{Get: true},
	&Resumed{ResumedV2: ResumedV2{Process: "process"}},
	&Pace{Seconds: 300},
	&Move{Address: "a:5672"},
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
			if notice, ok := got.(*Notice); ok {
				notice.Of = sample.Kind()
			}
			whole := Append(nil, sample)
			frame := wire.Frame{Type: wire.FrameMethod, Payload: slices.Concat(whole[7:len(whole)-1], later)}
			if !Decode(&frame, got) || !reflect.DeepEqual(got, sample) {
				t.Errorf("%x is read as %+v, want %+v", frame.Payload, got, sample)
			}
		}
	}
}
