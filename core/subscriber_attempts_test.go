package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// finalReport says that the first of device 0's deliveries was sent, and that the second is unknown.
var finalReport = &entry.SubscriberSent{Ref: device(0), Begun: []entry.Attempt{{Tag: 1, QoS: 2}}, UnsentFrom: 3}

// withThreeDeliveries returns a Driver whose session 2 has three unsettled deliveries.
func withThreeDeliveries(t *testing.T) *coretest.Driver {
	d := burstDriver(t)
	d.Batch(1, deviceSubscribes(0, "t", false))
	d.Batch(1, publishTo("amq.topic", "t", nil), publishTo("amq.topic", "t", nil), publishTo("amq.topic", "t", nil))
	return d
}

// attemptsIn describes the last SubscriberState among the effects.
func attemptsIn(t *testing.T, effects []core.Effect) string {
	t.Helper()
	replies := only(effects, core.EffectReply)
	if len(replies) == 0 {
		return "no reply"
	}
	state, err := replies[len(replies)-1].SubscriberState()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d begun, unsent %v, pending %t", len(state.Begun), state.Unsent, state.ReportPending)
}

// resumeDevice attaches and opens session 2 again.
func resumeDevice(t *testing.T, d *coretest.Driver) string {
	t.Helper()
	attached := only(d.Batch(1, attachSubscriber("a")), core.EffectAttached)[0]
	return attemptsIn(t, d.Batch(1, &entry.SubscriberOpen{Ref: entry.Ref{Session: attached.Session, Epoch: attached.Epoch}}))
}

func TestOnlyTheNextConnectionLearnsWhichDeliveriesAreUnsent(t *testing.T) {
	d := withThreeDeliveries(t)
	d.Batch(1, finalReport, publishTo("amq.topic", "t", nil), &entry.Detach{Ref: device(0)})
	d.Restart()
	for range 2 { // a connection that has resumed no consumer has sent nothing
		if got, want := resumeDevice(t, d), "1 begun, unsent [3 4], pending false"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	third := entry.Ref{Session: device(0).Session, Epoch: device(0).Epoch + 2, Channel: entry.ChannelReliable}
	d.Batch(1, &entry.Consume{Ref: third, Queue: deviceQueue(0, false), Tag: deviceQueue(0, false)})
	if got, want := resumeDevice(t, d), "1 begun, unsent [], pending true"; got != want {
		t.Errorf("after a connection without a report: got %s, want %s", got, want)
	}
	if got := attemptsIn(t, d.Batch(1, finalReport)); got != "no reply" {
		t.Errorf("after the report of an older connection: %s", got)
	}
}

func TestAReportAfterATakeoverReachesTheNewConnection(t *testing.T) {
	d := withThreeDeliveries(t)
	got := resumeDevice(t, d) + "; " + attemptsIn(t, d.Batch(1, finalReport))
	if want := "0 begun, unsent [], pending true; 1 begun, unsent [3], pending false"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// An asynchronous standby may have missed a later connection.
func TestAPromotedStandbyTakesNoDeliveryForUnsent(t *testing.T) {
	d := withThreeDeliveries(t)
	d.Batch(1, finalReport, &entry.Detach{Ref: device(0)})
	d.Promote()
	d.Control(&entry.NodeUp{Node: 1, Nonce: 8})
	if got, want := resumeDevice(t, d), "1 begun, unsent [], pending false"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
