package stomp

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// mainChannel carries everything but transactions, which use the following numbers.
	mainChannel = 1
	// idBytesMax limits the ids of receipts and transactions, and the short properties of a message.
	idBytesMax = 255
)

var onMain = entry.Ref{Channel: mainChannel}

// phase is a connection's stage.
type phase uint8

const (
	running       phase = iota
	committing          // frames wait for the result of a COMMIT
	disconnecting       // DISCONNECT waits for the replies to earlier frames; input is discarded
	failing             // a fatal error waits for those replies; input is discarded
	finished
)

// shared is the state that both the receiver and the sender use.
type shared struct {
	conn      *endpoint.Conn
	opts      *endpoint.Options
	replies   replies
	delivered atomic.Uint64 // deliveries sent that the client is to settle
	returned  atomic.Uint64 // SENDs to a /queue destination that have found no queue
}

// receiver turns the client's frames into commands. It belongs to the reading goroutine.
type receiver struct {
	*shared
	parser parser
	phase  phase
	left   bool // the connection has ended, in any phase

	session     *endpoint.Commands // nil before the login
	sessionID   string             // the middle of each message-id; a named session has the same on every connection
	user, vhost string

	look          endpoint.Look
	declared      map[string]*declaredQueue // the queues of /queue destinations, by name
	subscriptions map[string]*subscription  // by consumer tag
	transactions  map[string]*transaction

	intake   session.Intake
	withheld []*frame // frames that wait for a commit, or while publishers are blocked
}

// New returns the STOMP Protocol for a connection of which nothing has been read.
func New(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
	r := &receiver{
		shared:        &shared{conn: c, opts: opts},
		intake:        session.NewIntake(opts.Flow, opts.MaxMessageBytes),
		look:          c.Look(),
		declared:      map[string]*declaredQueue{},
		subscriptions: map[string]*subscription{},
		transactions:  map[string]*transaction{},
	}
	r.parser.admit = r.admit
	r.parser.checkBody = r.checkBody
	return endpoint.Protocol{
		Name:     "STOMP",
		Receiver: r,
		Intake:   &r.intake,
		Sender: &sender{
			shared: r.shared, call: r.call, traced: c.Traced(), subscriptions: map[string]*subscription{},
			reports: endpoint.Reports{Socket: c},
		},
		Close: func(e *session.Error) any { return refusal(e.Code, "%s", e.Text) },

		AnswersByClosing: true,
		EndsByEOF:        true,
	}
}

// call schedules f on the reading goroutine, unless the connection ends first.
func (r *receiver) call(f func(*receiver)) {
	r.conn.Call(func() {
		if r.phase != finished && !r.left {
			f(r)
		}
	})
}

// Start does nothing, because the client speaks first.
func (r *receiver) Start() {}

// FrameSize implements endpoint.Receiver. Only an incomplete head remains in b, and it needs at
// least one more byte.
func (r *receiver) FrameSize(b []byte) (octets, limit int) { return len(b) + 1, headBytesMax }

// MayHoldSecret implements endpoint.Receiver.
func (r *receiver) MayHoldSecret([]byte) bool { return r.session == nil }

// Finished implements endpoint.Receiver.
func (r *receiver) Finished() bool { return r.phase == finished }

// Flush implements endpoint.Receiver.
func (r *receiver) Flush() error {
	if r.session == nil {
		return nil
	}
	return r.session.Flush()
}

// Input implements endpoint.Receiver.
func (r *receiver) Input(b []byte) (taken int) {
	for r.phase <= committing && !r.conn.Ending() {
		f, n, err := r.parser.next(b[taken:])
		taken += n
		switch {
		case err != nil:
			r.report(err)
		case f == nil:
			return taken
		case r.mustWait(f) || len(r.withheld) > 0:
			f.body = bytes.Clone(f.body)
			r.withheld = append(r.withheld, f)
			r.intake.Withhold(f.footprint())
			if r.admits(f) {
				r.intake.Admit(r.release)
			}
		default:
			r.process(f)
		}
	}
	return len(b)
}

// footprint estimates the memory of a parsed frame.
func (f *frame) footprint() int { return f.size + 32*cap(f.headers) + 100 }

// admits reports whether a frame takes the withheld ones before it along, if the Intake has room.
// Acknowledgements do so because they free space. At the end of a drain, so do the frames that the
// client would not repeat.
func (r *receiver) admits(f *frame) bool {
	switch {
	case r.phase != running || (f.has("transaction") && f.command != "COMMIT"):
		return false
	case f.command == "SEND" || f.command == "COMMIT":
		return r.intake.Closing() && !f.has("receipt")
	case f.command == "DISCONNECT": // it returns the client's deliveries
		return len(r.subscriptions) > 0 && !r.intake.Closing()
	}
	return f.command == "ACK" || f.command == "NACK"
}

// mustWait reports whether a frame cannot be processed yet.
func (r *receiver) mustWait(f *frame) bool {
	switch {
	case r.phase == committing:
		return true
	case f.command == "COMMIT":
		return r.intake.Closing() && r.intake.Withholds(f.has("receipt"))
	case f.command != "SEND" || r.session == nil:
		return false
	}
	waits := r.intake.Withholds(r.intake.Closing() && f.has("receipt"))
	r.conn.Status().Blocked.Store(waits)
	if waits && !f.has("receipt") {
		r.conn.Status().NoteUnconfirmed()
	}
	return waits
}

// Full implements endpoint.Receiver. While frames wait for a commit, or end with a DISCONNECT,
// reading pauses at once, so that they are processed even if the client has already closed its socket.
func (r *receiver) Full() bool {
	if r.replies.full() || (len(r.withheld) > 0 && r.phase == committing) || r.withholdsDisconnect() {
		return true
	}
	return r.intake.FullWith(r.parser.buffered()) && (len(r.withheld) > 0 || r.mustWait(r.parser.current))
}

// withholdsDisconnect reports whether the client has finished, and only a block keeps its frames waiting.
func (r *receiver) withholdsDisconnect() bool {
	n := len(r.withheld)
	return n > 0 && r.withheld[n-1].command == "DISCONNECT" && !r.intake.Closing()
}

// FlowChanged processes the withheld frames that need not wait any longer.
func (r *receiver) FlowChanged() {
	r.release()
	if slices.ContainsFunc(r.withheld, r.admits) {
		r.intake.Admit(r.release)
	}
}

// release processes the withheld frames up to the first that must wait.
func (r *receiver) release() {
	for len(r.withheld) > 0 && r.phase == running && !r.conn.Ending() && !r.mustWait(r.withheld[0]) {
		f := r.withheld[0]
		r.withheld[0] = nil
		r.withheld = r.withheld[1:]
		r.intake.Release(f.footprint())
		r.process(f)
	}
}

// Leave implements endpoint.Receiver.
func (r *receiver) Leave() {
	if r.withholdsDisconnect() { // a heartbeat has found the socket closed
		r.intake.Admit(func() {
			for i := 0; i < len(r.withheld) && r.phase == running; i++ {
				r.process(r.withheld[i])
			}
		})
	}
	if r.phase == disconnecting { // the client has not waited for the broker
		r.closeSession()
	}
	r.intake.Release(r.intake.Withheld())
	r.withheld = nil
	r.left = true
}

// process handles a frame, and reports its error to the client.
func (r *receiver) process(f *frame) {
	f.bound("receipt", idBytesMax)
	f.bound("transaction", idBytesMax)
	err := f.invalid
	if err == nil {
		err = r.dispatch(f)
	}
	if err == nil {
		return
	}
	if id, ok := f.lookup("receipt"); ok && len(id) <= idBytesMax {
		err.about = header{"receipt-id", strings.Clone(id)}
	}
	if t, _ := r.transactionOf(f); t != nil {
		t.failure = cmp.Or(t.failure, err.text)
	}
	r.report(err)
}

func (r *receiver) dispatch(f *frame) *fault {
	switch {
	case f.connects():
		return r.connect(f)
	case r.session == nil:
		return fatal("Illegal command", "the first frame must be CONNECT, not %.32q", f.command)
	case r.conn.Status().Parting.Load() && (f.command == "SUBSCRIBE" || f.command == "UNSUBSCRIBE" || f.command == "DISCONNECT"):
		return nil // a library's cleanup after the broker's ERROR must not end a named session
	}
	switch f.command {
	case "SEND":
		return r.send(f)
	case "ACK", "NACK":
		return r.acknowledge(f)
	case "SUBSCRIBE":
		return r.subscribe(f)
	case "UNSUBSCRIBE":
		return r.unsubscribe(f)
	case "BEGIN":
		return r.begin(f)
	case "COMMIT", "ABORT":
		return r.endTransaction(f)
	case "DISCONNECT":
		r.disconnect(f)
		return nil
	}
	return skipped("Bad command", "%.32q is not a STOMP command", f.command)
}

// report sends an error after the replies to all earlier frames.
func (r *receiver) report(err *fault) {
	if err.fatal {
		r.phase = failing
	}
	if r.session == nil {
		r.conn.Outbox().Notify(err)
		return
	}
	if err.fatal {
		r.conn.Log().Info("closing a connection after a client error", "user", r.user, "error", err.text)
	}
	r.inOrder(err)
}

// inOrder sends o, unless it is nil, once all earlier commands have succeeded. A repeated
// ConfirmSelect marks that point, because it has a reply and changes nothing.
func (r *receiver) inOrder(o output) {
	if o != nil {
		r.replies.expect(applied, o)
		r.session.Do(&entry.ConfirmSelect{Ref: onMain})
	}
}
