package v10

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// creditRecorder is a session that records the credit above 0 that it is given.
type creditRecorder struct {
	flushable
	counts []uint64
}

func (s *creditRecorder) Do(cmd entry.Addressed) {
	if x, ok := cmd.(*entry.Credit); ok && x.Count > 0 {
		s.counts = append(s.counts, x.Count)
	}
}

func TestEarlyCreditWaitsUntilTheAttachIsAnswered(t *testing.T) {
	w, s := newWorkload(t), &creditRecorder{}
	w.receiver.session = newCommands(w.receiver.shared.Commands(s))
	grant := func(n uint32) {
		w.input(0, &wire.Flow{IncomingWindow: 100, Handle: wire.Some(0), DeliveryCount: wire.Some(0), LinkCredit: wire.Some(n)}, nil)
	}
	w.input(0, &wire.Attach{Name: "c", Receiver: true, Source: wire.Append(nil, &wire.Source{Address: amqp10.Append(nil, "q")})}, nil)
	grant(5)
	grant(10)
	w.wantCount("grants before the answer", len(s.counts), 0)
	w.reply(w.receiver.sessions[0].links[0], entry.KindConsume)
	grant(20)
	if !slices.Equal(s.counts, []uint64{10, 20}) {
		t.Errorf("the credit was %v, want 10 after the answer and then 20", s.counts)
	}
}
