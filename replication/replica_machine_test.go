package replication

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"
)

var errScripted = errors.New("scripted failure")

// scriptedMachine is the state machine of a replica. It notes each command that it applies.
type scriptedMachine struct {
	note func(name string, values ...any)

	index, term, durable uint64
	conf, stagedConf     []byte
	nodes                map[uint64]registered
	stamp, deadline      int64
	standby, relaxes     bool
	position, since      uint64
	bodies               []uint64 // the entries that have live bodies
	evacuationTakes      time.Duration
	failing              string // the name of the method that fails
}

func (m *scriptedMachine) attempt(method string, do func()) error {
	if m.failing == method {
		return errScripted
	}
	do()
	return nil
}

func (m *scriptedMachine) Apply(index, term uint64, data []byte) error {
	return m.attempt("Apply", func() {
		m.index, m.term = index, term
		for command := range strings.FieldsSeq(string(data)) {
			m.note(command)
		}
	})
}

func (m *scriptedMachine) replace(method string, index, term uint64, conf []byte) error {
	return m.attempt(method, func() { m.index, m.term, m.durable, m.conf = index, term, index, conf })
}

func (m *scriptedMachine) ApplyConf(index, term uint64, conf []byte) error {
	return m.replace("ApplyConf", index, term, conf)
}
func (m *scriptedMachine) Install(index, term uint64) error {
	return m.replace("Install", index, term, m.stagedConf)
}
func (m *scriptedMachine) Vacate(index, term uint64) error {
	return m.replace("Vacate", index, term, nil)
}

func (m *scriptedMachine) Round()                             {}
func (m *scriptedMachine) Applied() (index, term uint64)      { return m.index, m.term }
func (m *scriptedMachine) Durable() (index, term uint64)      { return m.durable, m.term }
func (m *scriptedMachine) Conf() []byte                       { return m.conf }
func (m *scriptedMachine) Stamp() int64                       { return m.stamp }
func (m *scriptedMachine) NextDeadline() int64                { return m.deadline }
func (m *scriptedMachine) Fingerprint() uint64                { return m.index }
func (m *scriptedMachine) Standing() (bool, uint64, uint64)   { return m.standby, m.position, m.since }
func (m *scriptedMachine) RollingHash() (index, hash uint64)  { return m.index, m.index }
func (m *scriptedMachine) Relaxes() (class, now bool)         { return m.relaxes, false }
func (m *scriptedMachine) Gather([]uint64)                    {}
func (m *scriptedMachine) Gathered() []uint64                 { return nil }
func (m *scriptedMachine) Effects(uint64, bool) (_, _ []byte) { return nil, nil }
func (m *scriptedMachine) PrepareCheckpoint() bool            { return false }
func (m *scriptedMachine) MovedBytes() int64                  { return 0 }
func (m *scriptedMachine) Replaces(_, _ uint64) bool          { return true }
func (m *scriptedMachine) HasIntactStreams() bool             { return true }
func (m *scriptedMachine) Mute(bool)                          {}

func (m *scriptedMachine) Sharing(context.Context) (float64, error) { return 1, nil }

func (m *scriptedMachine) Deliver(effects, _ []byte) error {
	return m.attempt("Deliver", func() { m.note("delivered", effects) })
}

func (m *scriptedMachine) Incarnation(node uint64) (incarnation, nonce, seq uint64) {
	return m.nodes[node].incarnation, m.nodes[node].nonce, 0
}

func (m *scriptedMachine) Checkpoint(done func(error)) bool {
	m.note("checkpoint")
	done(m.attempt("Checkpoint", func() { m.durable = m.index }))
	return true
}

func (m *scriptedMachine) outside(from, to uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(m.bodies), func(index uint64) bool { return from <= index && index < to })
}

func (m *scriptedMachine) Live(from, to uint64) (references int, size int64) {
	references = len(m.bodies) - len(m.outside(from, to))
	return references, int64(references) << 10
}

func (m *scriptedMachine) Evacuate(from, to uint64, done func(error)) {
	time.Sleep(m.evacuationTakes)
	done(m.attempt("Evacuate", func() { m.bodies = m.outside(from, to) }))
}

func (m *scriptedMachine) Snapshot() (s Snapshot, err error) {
	m.note("snapshot")
	err = m.attempt("Snapshot", func() { s = scriptedSnapshot{m.index, m.term, m.conf, m.failing == "WriteTo"} })
	return s, err
}

func (m *scriptedMachine) Stage(_ context.Context, from io.Reader) (index, term uint64, conf []byte, err error) {
	text, err := io.ReadAll(from)
	r := reader{b: text}
	index, term, m.stagedConf = r.uvarint(), r.uvarint(), r.bytes()
	return index, term, m.stagedConf, errors.Join(err, r.end(), m.attempt("Stage", func() {}))
}

type scriptedSnapshot struct {
	index, term uint64
	conf        []byte
	unreadable  bool
}

func (s scriptedSnapshot) Index() uint64                         { return s.index }
func (s scriptedSnapshot) Term() uint64                          { return s.term }
func (s scriptedSnapshot) Conf() []byte                          { return s.conf }
func (s scriptedSnapshot) Retained() int64                       { return 0 }
func (s scriptedSnapshot) Close() error                          { return nil }
func (s scriptedSnapshot) WriteWhole(w io.Writer) (int64, error) { return s.WriteTo(w) }

func (s scriptedSnapshot) WriteTo(w io.Writer) (int64, error) {
	if s.unreadable {
		return 0, errScripted
	}
	return bytes.NewReader(appendBytes(appendNumbers(nil, s.index, s.term), s.conf)).WriteTo(w)
}
