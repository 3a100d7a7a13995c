package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// These logs combine each way in which an exact session loses its connection with each way in which it
// continues or ends. They use the test helpers of 0.6.0, and are kept whole.

var exactLosses = []func(d *coretest.Driver){
	func(*coretest.Driver) {},
	func(d *coretest.Driver) { d.Batch(1, &entry.Detach{Ref: ref}) },
	func(d *coretest.Driver) { d.Batch(1, &entry.Abandoned{Ref: ref}, &entry.Detach{Ref: ref}) },
	func(d *coretest.Driver) { d.Batch(1, &entry.Advance{Ref: ref, Number: 9}) },
	func(d *coretest.Driver) { d.Batch(1, &entry.End{Ref: ref}) },
	func(d *coretest.Driver) { d.Control(&entry.NodeDown{Node: 1, Incarnation: 1}) },
	promoteWithNode,
	func(d *coretest.Driver) {
		d.Batch(1, &entry.End{Ref: ref})
		promoteWithNode(d)
	},
}

func promoteWithNode(d *coretest.Driver) {
	d.Promote()
	d.Control(&entry.NodeUp{Node: 2, Nonce: 8})
}

// busyExactSession has deliveries, confirms, a receipt, an exclusive queue, a stream reader and an open transaction.
func busyExactSession(t *testing.T) *coretest.Driver {
	d := newExactSession(t, core.New)
	transacted := entry.Ref{Session: ref.Session, Epoch: ref.Epoch, Channel: 2}
	d.Batch(1, &entry.Advance{Ref: ref, Number: 1, Progress: []byte("first")}, &entry.ConfirmSelect{Ref: ref},
		&entry.QueueDeclare{Ref: ref, Name: "own", Exclusive: true}, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"},
		publishTo("", "q", nil), publishTo("", "q", nil), publishTo("", "own", nil))
	d.Batch(1, &entry.Advance{Ref: ref, Number: 2, Received: 3, Progress: []byte("second")},
		&entry.Echo{Ref: ref, Data: "echo", Status: true}, &entry.ChannelOpen{Ref: transacted}, &entry.TxSelect{Ref: transacted},
		&entry.Publish{Ref: transacted, Record: coretest.Record("", "q", nil, "x")})
	d.Batch(1, readRareStream(ref)...)
	return d
}

// resumeAndClose tries a resume. A client that has received more than the cluster has sent is recovering.
func resumeAndClose(d *coretest.Driver, received uint64, recovering bool) {
	attach := attachExact("e", 2, received)
	attach.HasAllInput = true
	attach.Group = d.Machine.Group()
	attach.Session = ref.Session
	for _, e := range only(d.Batch(2, attach), core.EffectAttached) {
		r := entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
		d.Batch(2, &entry.Advance{Ref: r, Number: 1, Received: 5, Recovering: recovering}, &entry.Settle{Ref: r, First: 1, Last: 1},
			&entry.TxCommit{Ref: entry.Ref{Session: r.Session, Epoch: r.Epoch, Channel: 2}},
			&entry.Publish{Ref: r, Record: coretest.Record("none", "q", nil, "x")},
			&entry.Publish{Ref: r, Record: coretest.Record("", "q", nil, "x")})
		d.Batch(2, &entry.End{Ref: r})
	}
}

func TestLivesOfExactSessions(t *testing.T) {
	for _, lose := range exactLosses {
		for _, absence := range []int64{4900, 5100, 29_900, 30_100} {
			for _, received := range []uint64{4, 100} {
				d := busyExactSession(t)
				lose(d)
				passTime(d, absence)
				d.Control(&entry.Tick{})
				resumeAndClose(d, received, received == 100)
				passTime(d, 60_000)
			}
		}
	}
}
