package core

import (
	"math"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Work that is too large for one command, and must not be seen half done, becomes a task. The
// command is answered as usual, and leaves the task in its vhost's teardown line (deferred.go).
// Ticks run the tasks in order, one slice at a time, but fan-outs last. Until the line is empty, the
// vhost's other commands wait and its queues deliver nothing. A task belongs to no connection: it
// always finishes.

// teardownLine is the id of the line in which a vhost's unfinished teardowns wait. It sorts last,
// and no session has it.
const teardownLine = math.MaxUint64

// stepsItem estimates the work of removing a binding, consumer or queue, or a delivery, which may
// become a delayed message.
const stepsItem = stepsObject + stepsRow

// taskKind is a kind of work that is spread over several entries. It is stored in rows: never
// renumber it.
type taskKind uint8

// The kinds of deferred work. The comment on each kind gives the meaning of task.Subject for it.
const (
	taskNone           taskKind = iota
	taskCloseChannel            // a session id
	taskFailChannel             // a session id
	taskFailSession             // a session id
	taskEndSession              // a session id
	taskGiveUp                  // a session id
	taskFindLate                // a session id
	taskSettle                  // no Subject; the row's Command has the settlements
	taskDeleteQueue             // a queue id
	taskPurgeQueue              // a queue id
	taskDeleteExchange          // no Subject; the row's Command is the name

	// These kinds of deferred work visit all sessions of a vhost.
	passNodeRestarted  // a node id
	passNodeDown       // a node id
	passFenceCancelled // no Subject
	passDisown         // no Subject
	passVhostDeleted   // no Subject
	passShortenTimeout // the new timeout in milliseconds
	passPromote        // the new generation
	passRestartExpiry  // no Subject

	// These kinds of deferred work visit all queues of a vhost, and do not use task.Subject.
	passSpare // restarts the expiry of unused queues
	passDoubt // starts the expiry of transient queues after a node's restart
	passWake  // restarts deliveries

	passVhostMoves // visits all sessions, and has no Subject

	taskFanOut       // the message's number; the row's Command is a fanOut
	taskReturnUnsent // a session id
	taskRelease      // a session id

	taskKinds
)

// task is the part of a deferredRow that describes unfinished work.
type task struct {
	Ending  ending // how the channel or session ends
	Kind    taskKind
	Subject uint64
	Channel uint16
	Cursor  uint64 // the id or tag at which the next slice starts
	Begun   bool   // a slice has run
}

// code encodes or decodes the task. more says that further fields follow.
func (t *task) code(c *codec.Coder, more bool) {
	c.U8((*uint8)(&t.Ending))
	if !c.Tail(*t != task{Ending: t.Ending} || more) {
		return
	}
	c.U8((*uint8)(&t.Kind))
	c.U64(&t.Subject)
	c.U16(&t.Channel)
	c.U64(&t.Cursor)
	c.Bool(&t.Begun)
}

func (v *vhost) tearingDown() bool {
	return len(v.deferred) > 0 && v.deferred[len(v.deferred)-1] == teardownLine
}

// inTask reports whether the state machine is running deferred teardown work.
func (m *Machine) inTask() bool { return m.resumed != nil && m.resumed.Session == teardownLine }

// teardownRoom returns the work, in steps, that the current command may still spend on a teardown.
// It is negative if the vhost has unfinished teardowns, because new work must not overtake them.
func (m *Machine) teardownRoom(v *vhost) int {
	switch {
	case !m.has(feature.WorkBudget):
		return math.MaxInt
	case v.tearingDown() && !m.inTask():
		return -1
	}
	return m.budget.teardown - m.steps
}

// addTask queues teardown work for later Ticks. data is its input, which is stored as
// deferredRow.Command.
func (m *Machine) addTask(v *vhost, t task, data []byte) {
	m.deferCommand(v, deferredRow{Session: teardownLine, task: t, Command: data})
}

// resumeTask runs the next part of a deferred teardown, and reports whether it is finished. The
// object concerned may be gone already, but nothing can have replaced it, because declares and
// attaches wait.
func (m *Machine) resumeTask(x *deferredCommand) (done bool) {
	m.begin()
	v, t := x.vhost, &x.task
	m.payer = v
	switch {
	case t.Kind == taskFanOut:
		done = m.fanOutSlice(x)
	case t.Kind == taskReturnUnsent:
		done = m.returnUnsent(t)
	case t.Kind == taskRelease:
		s := m.session[t.Subject]
		done = s == nil || m.releaseSlice(s, t)
	case t.Kind.visitsQueues():
		done = m.visitQueues(v, t)
	case t.Kind >= passNodeRestarted:
		done = m.visitSessions(v, t)
	case t.Kind == taskDeleteExchange:
		e := v.exchange[string(x.Command)]
		done = e == nil || m.deleteExchangeSlice(v, e, t)
	case t.Kind >= taskDeleteQueue:
		q := v.queue[uint32(t.Subject)]
		done = q == nil || m.resumeQueueTask(q, t)
	case t.Kind == taskSettle:
		done = m.settleSlice(x)
	default:
		s := m.session[t.Subject]
		done = s == nil || m.resumeSessionTask(s, t)
	}
	t.Begun = true
	m.touch(x)
	return done
}

// endTeardown lets a vhost's queues deliver again once its last deferred teardown is finished.
func (m *Machine) endTeardown(v *vhost) {
	if v.unbinding = nil; v.tearingDown() {
		return
	}
	m.steps += v.queues.len()
	var stalled []*queue
	for q := range v.queues.all() {
		if q.stalled() {
			stalled = append(stalled, q)
		}
	}
	if len(stalled)*stepsRow > m.budget.slice/2 { // too many queues to serve in this entry
		m.addTask(v, task{Kind: passWake}, nil)
		return
	}
	for _, q := range stalled {
		q.wait(&m.context)
	}
	m.serve()
}

// stalled reports whether a queue has a delivery to make, and no Tick is due to make it.
func (q *queue) stalled() bool { return q.first != nil && q.ready.Len() > 0 && !q.Behind }
