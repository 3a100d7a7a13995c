package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A publish that names its queue bypasses the router. It must not depend on the router's result for
// the previous publish, which a restarted replica does not have.
func TestAPublishThatNamesItsQueueIsNeitherRoutedNorDelayed(t *testing.T) {
	late := message.AppendTable(nil, message.Table{{Key: "x-delay", Value: int32(5000)}})
	for _, tx := range []bool{false, true} {
		d := started(t)
		d.Batch(1, &entry.ExchangeDeclare{Ref: ref, Name: "late", Type: "x-delayed-message",
			Arguments: message.AppendTable(nil, message.Table{{Key: "x-delayed-type", Value: "fanout"}})})
		d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.Record("late", "k", late, "held back")})
		d.Restart()
		on := entry.Ref{Session: ref.Session, Epoch: ref.Epoch, Channel: 2}
		d.Batch(1, &entry.ChannelOpen{Ref: on})
		if tx {
			d.Batch(1, &entry.TxSelect{Ref: on})
		}
		d.Batch(1, &entry.Publish{Ref: on, Queue: []byte("q"), Record: coretest.Record("elsewhere", "k", late, "here")})
		if tx {
			d.Batch(1, &entry.TxCommit{Ref: on})
		}
		if q, _ := d.Machine.Queue("/", "q"); q.Ready != 1 {
			t.Errorf("in a transaction %v: %d messages, want 1", tx, q.Ready)
		}
	}
}
