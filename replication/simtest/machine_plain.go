package simtest

import "context"

// A Machine has no clients, streams or shared bodies, and its group has the durable class.

// Relaxes implements replication.Machine.
func (*Machine) Relaxes() (class, now bool) { return false, false }

// PrepareCheckpoint implements replication.Machine.
func (*Machine) PrepareCheckpoint() bool { return false }

// MovedBytes implements replication.Machine.
func (*Machine) MovedBytes() int64 { return 0 }

// Sharing implements replication.Machine.
func (*Machine) Sharing(context.Context) (float64, error) { return 1, nil }

// Replaces implements replication.Machine.
func (*Machine) Replaces(_, _ uint64) bool { return true }

// HasIntactStreams implements replication.Machine.
func (*Machine) HasIntactStreams() bool { return true }

// Gather implements replication.Machine.
func (*Machine) Gather([]uint64) {}

// Gathered implements replication.Machine.
func (*Machine) Gathered() []uint64 { return nil }

// Effects implements replication.Machine.
func (*Machine) Effects(uint64, bool) (effects, bodies []byte) { return nil, nil }

// Deliver implements replication.Machine.
func (*Machine) Deliver(_, _ []byte) error { return nil }

// Mute implements replication.Machine.
func (*Machine) Mute(bool) {}

// Vacate replaces the state by an empty one.
func (m *Machine) Vacate(index, term uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = NewMachine().state
	m.state.Index, m.state.Term = index, term
	m.disk = m.state.clone()
	m.staged = nil
	return nil
}
