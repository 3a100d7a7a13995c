package v10

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// orderedSession records its waits and settlements.
type orderedSession struct {
	endpoint.Session
	calls   *[]string
	applies bool
}

func (s orderedSession) AwaitApplied() bool {
	*s.calls = append(*s.calls, "wait")
	return s.applies
}

func (s orderedSession) Settle(uint16, entry.Outcome, bool, uint64, uint64) {
	*s.calls = append(*s.calls, "settle")
}

func TestAResumableLinksSettlementWaitsForThePublishesOfOtherLinks(t *testing.T) {
	for applies, want := range map[bool][]string{true: {"wait", "settle"}, false: {"wait"}} {
		w := newWorkload(t)
		links := w.deliver(w.attachMany(1, wire.Source{ExpiryPolicy: "never"}), 1)
		var calls []string
		for _, c := range []*endpoint.Commands{w.session.Commands, w.session.sessionOf(links[0].channel)} {
			c.Session = orderedSession{c.Session, &calls, applies}
		}
		w.attachSender(0, &wire.Target{Address: amqp10.Append(nil, "q")})
		w.input(8, &wire.Transfer{DeliveryID: wire.Some(0)}, amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary("result")))
		w.input(0, &wire.Disposition{Receiver: true, Settled: true, State: accepted}, nil)
		if !slices.Equal(calls, want) {
			t.Errorf("the sessions got %q, want %q", calls, want)
		}
	}
}

func TestAResumableLinksSettlementWaitsForAPublishBeforeItsAttach(t *testing.T) {
	w := newWorkload(t)
	var calls []string
	w.session.Session = orderedSession{w.session.Session, &calls, true}
	w.attachSender(0, &wire.Target{Address: amqp10.Append(nil, "q")})
	w.input(8, &wire.Transfer{DeliveryID: wire.Some(0)}, amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary("result")))
	w.deliver(w.attachMany(1, wire.Source{ExpiryPolicy: "never"}), 1)
	w.input(0, &wire.Disposition{Receiver: true, Settled: true, State: accepted}, nil)
	if !slices.Equal(calls, []string{"wait"}) {
		t.Errorf("the publisher's session got %q, want one wait", calls)
	}
}
