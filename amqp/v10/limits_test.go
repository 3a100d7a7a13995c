package v10

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

func TestAttachFramesOfAConnectionAreBounded(t *testing.T) {
	w := newWorkload(t)
	long := strings.Repeat("n", 100_000)
	source := wire.Append(nil, &wire.Source{Address: amqp10.Append(nil, "q")})
	for handle := range uint32(400) {
		w.input(0, &wire.Attach{Name: fmt.Sprint(long, handle), Handle: handle, Receiver: true, Source: source}, nil)
	}
	if n := len(w.receiver.sessions[0].links); n != attachedBytesMax/len(long) {
		t.Errorf("%d links with names of %d bytes are attached", n, len(long))
	}
	w.input(0, &wire.End{}, nil)
	w.wantCount("bytes after the session's end", w.receiver.attached.bytes, 0)
}

func TestAnnotationsOfOutcomesAreBounded(t *testing.T) {
	outcome := func(size int) []byte {
		annotations := amqp10.Map{{Key: amqp10.Symbol("x-a"), Value: make(amqp10.Binary, size)}}
		return wire.Append(nil, &wire.Modified{MessageAnnotations: amqp10.Append(nil, annotations)})
	}
	if _, _, f := outcomeOf(outcome(remarksMax)); f == nil || f.condition != limitExceeded {
		t.Errorf("annotations that the machine would drop: %v", f)
	}
	how, _, f := outcomeOf(outcome(remarksMax / 2))
	if f != nil || how.Outcome != entry.Released {
		t.Fatal(how.Outcome, f)
	}
	var tx transaction
	for tag := range uint64(1000) {
		tx.settle(delivery{1, tag + 1}, how, 0)
	}
	kept := 0
	for _, x := range tx.settles {
		kept += len(x.Remarks)
	}
	if kept > remarksBytesMax || tx.rollbackCause == "" || tx.settles[len(tx.settles)-1].Last != 1000 {
		t.Errorf("the transaction keeps %d bytes and is rolled back because %q", kept, tx.rollbackCause)
	}
}

func TestEveryChannelIsHandedOutOnce(t *testing.T) {
	sh := &shared{}
	c, seen := channels{freed: sh.freed}, map[uint16]bool{}
	for range channelsMax {
		n := c.take("same")
		if n == 0 || n > channelsMax || seen[n] {
			t.Fatalf("channel %d after %d others", n, len(seen))
		}
		seen[n] = true
	}
	sh.release(7)
	if first, second := c.take("same"), c.take("same"); first != 7 || second != 0 {
		t.Errorf("with channel 7 free, %d and %d are handed out", first, second)
	}
}
