package rawlink

import (
	"errors"
	"fmt"
	"slices"
)

// Descriptors of transactions, and of a body that is a value.
const coordinator, declare, discharge, declared, transactional, value = 0x30, 0x31, 0x32, 0x33, 0x34, 0x77

// Worker moves messages between queues, in one transaction at a time. Only one goroutine may use
// it, and it must send fewer messages than a link's initial credit.
type Worker struct {
	conn        *Conn
	handles     uint32            // the next link handle; 0 is the coordinator's
	to          map[string]uint32 // handles by queue
	from        map[uint32]string // queues by handle
	sent        uint32
	transaction []byte            // the encoded id of the current transaction
	came        []Received        // deliveries that Next has not returned yet
	outcomes    map[uint32][]byte // outcomes of sent messages, by delivery id
}

// Received is a delivery to a Worker.
type Received struct {
	ID          uint32 // the delivery id within the session
	Queue, Body string
}

// Worker attaches a link to the transaction coordinator, and returns a client that runs
// transactions over it.
func (c *Conn) Worker() (*Worker, error) {
	w := &Worker{conn: c, to: map[string]uint32{}, from: map[uint32]string{}, outcomes: map[uint32][]byte{}}
	return w, w.attach("coordinator", false, composite(nil, source), composite(nil, coordinator))
}

func (w *Worker) attach(name string, receives bool, from, to []byte) error {
	w.conn.send(0, composite(nil, attach, text(name), uint32Of(w.handles), boolean(receives),
		ubyte(2), ubyte(0), from, to, null, null, uint32Of(0)))
	w.handles++
	if receives {
		return w.until(attach)
	}
	return w.until(flow) // the broker grants credit after its attach
}

// SendsTo attaches a link to a queue.
func (w *Worker) SendsTo(queue string) error {
	w.to[queue] = w.handles
	return w.attach("to "+queue, false, composite(nil, source), composite(nil, target, text("/queues/"+queue)))
}

// ReceivesFrom attaches a receiving link with a fixed total credit. Its unsettled deliveries
// outlive the connection by the given number of seconds.
func (w *Worker) ReceivesFrom(queue string, credit, seconds uint32) error {
	handle := w.handles
	w.from[handle] = queue
	from := composite(nil, source, text("/queues/"+queue), null, null, uint32Of(seconds))
	if err := w.attach("from "+queue, true, from, composite(nil, target)); err != nil {
		return err
	}
	w.conn.send(0, composite(nil, flow, uint32Of(0), uint32Of(windowMax), uint32Of(w.sent),
		uint32Of(windowMax), uint32Of(handle), uint32Of(0), uint32Of(credit)))
	return w.conn.Flush()
}

// until sends what is buffered, and reads frames up to one of a kind.
func (w *Worker) until(want byte) error {
	if err := w.conn.Flush(); err != nil {
		return err
	}
	for {
		got, f, payload, err := w.conn.frame()
		if err != nil {
			return err
		}
		switch got {
		case transfer:
			err = w.receive(f, payload)
		case disposition:
			w.hear(f)
		}
		if err != nil || got == want {
			return err
		}
	}
}

func (w *Worker) receive(f fields, payload []byte) error {
	handle, _ := f.number()
	id, _ := f.number()
	for len(payload) > 0 {
		section, f, rest, err := fieldsOf(payload)
		if err != nil {
			return err
		}
		if section == data {
			w.came = append(w.came, Received{id, w.from[handle], string(f.rest)})
			return nil
		}
		payload = rest
	}
	return errors.New("a message without data")
}

func (w *Worker) hear(f fields) {
	f.skip(1)
	first, _ := f.number()
	last, many := f.number()
	if !many {
		last = first
	}
	f.skip(1)
	_, state := f.next()
	for id := first; id <= last; id++ {
		w.outcomes[id] = append([]byte{0}, state...)
	}
}

// Next reads a delivery of any of the links.
func (w *Worker) Next() (d Received, err error) {
	for len(w.came) == 0 {
		if err := w.until(transfer); err != nil {
			return d, err
		}
	}
	d = w.came[0]
	w.came = w.came[1:]
	return d, nil
}

func (w *Worker) send(handle uint32, state, payload []byte) (id uint32) {
	id = w.sent
	w.sent++
	w.conn.send(0, append(composite(nil, transfer, uint32Of(handle), uint32Of(id), binaryOf(fmt.Sprint(id)),
		uint32Of(0), boolean(false), boolean(false), null, state), payload...))
	return id
}

// outcome waits for the outcome of a sent message.
func (w *Worker) outcome(id uint32) (state byte, f fields, err error) {
	for w.outcomes[id] == nil {
		if err := w.until(disposition); err != nil {
			return 0, f, err
		}
	}
	state, f, _, err = fieldsOf(w.outcomes[id])
	return state, f, err
}

// Begin declares a transaction.
func (w *Worker) Begin() error {
	state, f, err := w.outcome(w.send(0, null, composite([]byte{0x00, 0x53, value}, declare)))
	if err != nil || state != declared {
		return errors.Join(err, fmt.Errorf("declare is answered with state %#x", state))
	}
	_, id := f.next()
	w.transaction = binaryOf(string(id))
	return nil
}

// Send sends a durable message to a queue in the transaction, and waits until it is taken.
func (w *Worker) Send(queue, body string) error {
	payload := composite(nil, header, boolean(true))
	payload = append(append(payload, 0x00, 0x53, data), binaryOf(body)...)
	state, _, err := w.outcome(w.send(w.to[queue], composite(nil, transactional, w.transaction), payload))
	if err != nil || state != transactional {
		return errors.Join(err, fmt.Errorf("a message of a transaction is answered with state %#x", state))
	}
	return nil
}

// Accept buffers that a delivery is accepted in the transaction.
func (w *Worker) Accept(d Received) {
	w.conn.send(0, composite(nil, disposition, boolean(true), uint32Of(d.ID), null, boolean(true),
		composite(nil, transactional, w.transaction, composite(nil, accepted))))
}

// End requests a commit of the transaction, or a rollback if its argument is true.
func (w *Worker) End(nothing bool) (request uint32, err error) {
	request = w.send(0, null, composite([]byte{0x00, 0x53, value}, discharge, slices.Clone(w.transaction), boolean(nothing)))
	return request, w.conn.Flush()
}

// Ended waits for the reply to a commit or rollback, and reports whether it was done as asked.
func (w *Worker) Ended(request uint32) (done bool, err error) {
	state, _, err := w.outcome(request)
	return state == accepted, err
}
