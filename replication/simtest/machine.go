package simtest

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/replication"
)

// Machine is a replication.Machine for tests. It records the values that it applies, and only its
// last checkpoint survives Crash.
type Machine struct {
	mu      sync.Mutex
	state   state
	disk    state  // the newest checkpoint
	staged  *state // the staged snapshot, which also survives Crash
	rounds  int
	Keep    bool  // remember every value; off for benchmarks
	Refuse  error // if set, Apply returns this error
	applied chan struct{}
	// Evacuated counts calls of Evacuate.
	Evacuated int
	// Installed counts the snapshots that were installed.
	Installed int
	// ConfWrites counts membership changes forced to disk.
	ConfWrites int
}

var _ replication.Machine = (*Machine)(nil)

type state struct {
	Index, Term uint64
	Conf        []byte
	Stamp       int64
	Nodes       map[uint64]standing
	Values      []uint64
	Count       uint64
	Hash        uint64
	Live        map[uint64]int64 // bytes of live content by entry
	LeaderTerm  uint64
	Deadline    int64
	Ticks       int
	Rolling     uint64
	Standby     bool
	Position    uint64
	Since       uint64
	Own         int // counts the commands and timestamps that a standby originated, which it must not
	OutOfTurn   int // counts the batches of a current incarnation that arrived out of sequence
}

type standing struct {
	Incarnation, Nonce, Seq uint64
	Down                    bool
}

func (s *state) clone() state {
	c := *s
	c.Nodes = maps.Clone(s.Nodes)
	c.Live = maps.Clone(s.Live)
	c.Values = slices.Clone(s.Values)
	c.Conf = slices.Clone(s.Conf)
	return c
}

// NewMachine returns an empty state machine that records every value.
func NewMachine() *Machine {
	empty := state{Nodes: map[uint64]standing{}, Live: map[uint64]int64{}}
	return &Machine{state: empty, disk: empty.clone(), Keep: true, applied: make(chan struct{}, 1)}
}

// Crash resets the state to the last checkpoint.
func (m *Machine) Crash() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = m.disk.clone()
}

// Apply applies an entry in the encoding of Codec.
func (m *Machine) Apply(index, term uint64, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Refuse != nil {
		return m.Refuse
	}
	if index != m.state.Index+1 {
		return fmt.Errorf("entry %d applied after %d", index, m.state.Index)
	}
	m.state.Index = index
	m.state.Term = term
	m.state.Rolling += hashEntry(index, term, data)
	if len(data) == 0 {
		return nil
	}
	return m.state.applyEntry(index, data, m.Keep)
}

// applyEntry applies one of the cluster's own entries, or unwraps and applies a replayed entry of
// its primary.
func (s *state) applyEntry(index uint64, data []byte, keep bool) error {
	if data[0] != replayMark {
		return s.apply(index, data, keep)
	}
	if len(data) < 9 {
		return errMalformed
	}
	position := binary.BigEndian.Uint64(data[1:])
	inner := data[9:]
	if !s.Standby || position != s.Position+1 {
		return nil
	}
	// Apply the wrapped entry as a primary would.
	s.Position = position
	s.Standby = false
	defer func() { s.Standby = true }()
	if len(inner) == 0 {
		return nil
	}
	return s.apply(index, inner, keep)
}

// mute applies a standby's own commands. Only attach and promote are allowed; others are counted as
// violations, which Own returns.
func (s *state) mute(index uint64, commands []byte) error {
	d := decoder{b: commands}
	for len(d.b) > 0 && d.err == nil {
		switch d.kind() {
		case cmdAttach:
			d.uvarint()
		case cmdPromote:
			s.Standby = false
			s.Since = index
			clear(s.Nodes)
		default:
			s.Own++
			return nil
		}
	}
	return d.err
}

func (s *state) apply(index uint64, data []byte, keep bool) error {
	if len(data) < 8 {
		return errMalformed
	}
	if stamp := int64(binary.BigEndian.Uint64(data)); !s.Standby {
		s.Stamp = max(s.Stamp, stamp)
	} else if stamp > s.Stamp {
		s.Own++ // a standby's time may advance only through its primary's entries
	}
	d := decoder{b: data[8:]}
	for len(d.b) > 0 && d.err == nil {
		node := d.uvarint()
		incarnation := d.uvarint()
		seq := d.uvarint()
		commands := d.take(d.uvarint())
		if s.Standby {
			if err := s.mute(index, commands); err != nil {
				return err
			}
			continue
		}
		if incarnation != 0 {
			n := s.Nodes[node]
			if n.Incarnation != incarnation || n.Seq+1 != seq {
				if n.Incarnation == incarnation {
					s.OutOfTurn++
				}
				continue
			}
			n.Seq = seq
			s.Nodes[node] = n
		}
		if err := s.run(index, commands, keep); err != nil {
			return err
		}
	}
	return d.err
}

func (s *state) run(index uint64, commands []byte, keep bool) error {
	d := decoder{b: commands}
	for len(d.b) > 0 && d.err == nil {
		switch d.kind() {
		case cmdNodeUp:
			s.nodeUp(d.uvarint(), d.uvarint())
		case cmdNodeDown:
			node, incarnation := d.uvarint(), d.uvarint()
			if n := s.Nodes[node]; n.Incarnation == incarnation {
				n.Down = true
				s.Nodes[node] = n
			}
			s.mix(cmdNodeDown, node, incarnation)
		case cmdLeaderUp:
			d.uvarint()
			s.LeaderTerm = d.uvarint()
		case cmdTick:
			s.Ticks++
			if s.Deadline != 0 && s.Stamp >= s.Deadline {
				s.Deadline = 0
			}
		case cmdValue:
			v := d.uvarint()
			s.Count++
			s.mix(cmdValue, v, s.Count)
			if keep {
				s.Values = append(s.Values, v)
				s.Live[index] += valueBytes
			}
		case cmdSettle:
			limit := int64(d.uvarint())
			maps.DeleteFunc(s.Live, func(_ uint64, bytes int64) bool { return bytes >= limit })
		case cmdBytes:
			s.Count++
			size := len(d.take(d.uvarint()))
			s.mix(cmdBytes, uint64(size), 0)
			if keep {
				s.Live[index] += int64(size)
			}
		case cmdAttach:
			if at := d.uvarint(); s.Since == 0 { // as in core, a late attach command is ignored after a promotion
				s.Standby = true
				s.Position = at
			}
		case cmdPromote:
		}
	}
	return d.err
}

// nodeUp registers a node once per nonce, so that a delayed NodeUp cannot revive a node that was
// marked down since.
func (s *state) nodeUp(node, nonce uint64) {
	n := s.Nodes[node]
	if n.Nonce == nonce {
		return
	}
	s.Nodes[node] = standing{Incarnation: n.Incarnation + 1, Nonce: nonce}
	s.mix(cmdNodeUp, node, n.Incarnation+1)
}

func (s *state) mix(kind byte, a, b uint64) {
	const prime = 1099511628211
	for _, v := range [...]uint64{uint64(kind), a, b} {
		s.Hash = (s.Hash ^ v) * prime
	}
}

// ApplyConf records a membership and is durable at once.
func (m *Machine) ApplyConf(index, term uint64, conf []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > m.state.Index {
		m.state.Rolling += hashEntry(index, term, nil)
	}
	m.state.Index = index
	m.state.Term = term
	m.state.Conf = slices.Clone(conf)
	m.disk = m.state.clone()
	m.ConfWrites++
	return nil
}

// Round signals the channel that Rounds returns.
func (m *Machine) Round() {
	m.mu.Lock()
	m.rounds++
	m.mu.Unlock()
	select {
	case m.applied <- struct{}{}:
	default:
	}
}

// Rounds returns a channel that is signalled after each run of Apply calls.
func (m *Machine) Rounds() <-chan struct{} { return m.applied }

// Applied returns the last entry applied.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Index, m.state.Term
}

// Durable returns the entry of the newest checkpoint.
func (m *Machine) Durable() (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.Index, m.disk.Term
}

// Conf returns the encoded membership.
func (m *Machine) Conf() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Conf
}

// Checkpoint saves the state, and calls done before it returns.
func (m *Machine) Checkpoint(done func(error)) bool {
	m.mu.Lock()
	m.disk = m.state.clone()
	m.mu.Unlock()
	done(nil)
	return true
}

// Incarnation returns a node's registration.
func (m *Machine) Incarnation(node uint64) (incarnation, nonce, seq uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.state.Nodes[node]
	if n.Down {
		n.Nonce = 0
	}
	return n.Incarnation, n.Nonce, n.Seq
}

// Stamp returns the newest timestamp applied.
func (m *Machine) Stamp() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Stamp
}

// NextDeadline returns the time given to SetDeadline, or 0 once a Tick has passed it.
func (m *Machine) NextDeadline() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Deadline
}

// SetDeadline requests a Tick at the given timestamp.
func (m *Machine) SetDeadline(stamp int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Deadline = stamp
}

// Fingerprint returns a hash of the applied commands.
func (m *Machine) Fingerprint() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Hash
}

// Standing returns whether the state machine is a standby, its replay position, and the index of
// its promotion.
func (m *Machine) Standing() (standby bool, position, since uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Standby, m.state.Position, m.state.Since
}

// RollingHash is the rolling hash of the log up to the last entry applied.
func (m *Machine) RollingHash() (index, hash uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Index, m.state.Rolling
}

// LeaderTerm returns the term of the last applied LeaderUp, the command with which a new leader
// announces itself.
func (m *Machine) LeaderTerm() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.LeaderTerm
}

// Own returns the number of entries that a standby originated by itself, which must be 0.
func (m *Machine) Own() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Own
}

// valueBytes is the number of log bytes that one recorded value is reported to keep in use.
const valueBytes = 8

// Live returns the number and the size of the values that the state machine still needs from the
// log.
func (m *Machine) Live(from, to uint64) (references int, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for index, n := range m.state.Live {
		if from <= index && index < to {
			references++
			bytes += n
		}
	}
	return references, bytes
}

// Evacuate marks the entries in [from, to) as no longer live, as if their values were copied out of
// the log.
func (m *Machine) Evacuate(from, to uint64, done func(error)) {
	m.mu.Lock()
	m.Evacuated++
	maps.DeleteFunc(m.state.Live, func(index uint64, _ int64) bool { return from <= index && index < to })
	m.mu.Unlock()
	done(nil)
}

// Values are all values applied, in order. The slice must not be changed.
func (m *Machine) Values() []uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clip(m.state.Values)
}

// Count is the number of values applied.
func (m *Machine) Count() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Count
}

// OutOfTurn counts batches that a machine had to ignore because others should have come first:
// replication must never let one into the log.
func (m *Machine) OutOfTurn() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.OutOfTurn
}

// Ticks is the number of Tick commands applied.
func (m *Machine) Ticks() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Ticks
}

// snapshot is a copy of the state.
type snapshot struct{ state }

func (s *snapshot) Index() uint64   { return s.state.Index }
func (s *snapshot) Term() uint64    { return s.state.Term }
func (s *snapshot) Conf() []byte    { return s.state.Conf }
func (s *snapshot) Close() error    { return nil }
func (s *snapshot) Retained() int64 { return 0 }

// pieceBytes is the size of the pieces in which a snapshot is written.
const pieceBytes = 64

// WriteWhole implements replication.Snapshot.
func (s *snapshot) WriteWhole(w io.Writer) (int64, error) { return s.WriteTo(w) }

// WriteTo writes the snapshot as its length, the encoded state and a CRC.
func (s *snapshot) WriteTo(w io.Writer) (int64, error) {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(s.state); err != nil {
		return 0, err
	}
	out := binary.BigEndian.AppendUint64(nil, uint64(b.Len()))
	out = append(out, b.Bytes()...)
	out = binary.BigEndian.AppendUint32(out, crc32.ChecksumIEEE(b.Bytes()))
	written := int64(0)
	for piece := range slices.Chunk(out, pieceBytes) {
		n, err := w.Write(piece)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Snapshot returns a copy of the current state.
func (m *Machine) Snapshot() (replication.Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &snapshot{m.state.clone()}, nil
}

// Stage reads and verifies a snapshot, and keeps it for Install.
func (m *Machine) Stage(_ context.Context, r io.Reader) (index, term uint64, conf []byte, err error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, 0, nil, err
	}
	body, err := io.ReadAll(io.LimitReader(r, int64(binary.BigEndian.Uint64(head[:]))))
	if err != nil {
		return 0, 0, nil, err
	}
	var sum [4]byte
	if _, err := io.ReadFull(r, sum[:]); err != nil {
		return 0, 0, nil, err
	}
	if crc32.ChecksumIEEE(body) != binary.BigEndian.Uint32(sum[:]) {
		return 0, 0, nil, errors.New("test snapshot is damaged")
	}
	s := new(state)
	if err := gob.NewDecoder(bytes.NewReader(body)).Decode(s); err != nil {
		return 0, 0, nil, err
	}
	if s.Nodes == nil {
		s.Nodes = map[uint64]standing{}
	}
	if s.Live == nil {
		s.Live = map[uint64]int64{}
	}
	m.mu.Lock()
	m.staged = s
	m.mu.Unlock()
	return s.Index, s.Term, s.Conf, nil
}

// Install makes the staged snapshot the state, and durable.
func (m *Machine) Install(index, term uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state.Index >= index {
		return nil
	}
	if m.staged == nil || m.staged.Index != index || m.staged.Term != term {
		return fmt.Errorf("no staged snapshot at %d of term %d", index, term)
	}
	m.state = m.staged.clone()
	m.disk = m.state.clone()
	m.Installed++
	return nil
}
