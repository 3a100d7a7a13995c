package entry

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The kinds of command for replication between clusters. Each names the cluster that it is for.
// Another cluster that replays the command does not change its own replication state.
const (
	KindLinkAttach Kind = iota + 96
	KindLinkAccept
	KindLinkCancel
	KindLinkPromote
	KindLinkDrain
	KindLinkFence
	KindLinkFenceCancel
	KindLinkFenced
	KindLinkGate
	KindLinkGuard    // needs feature.AutomaticFailover
	KindLinkRegister // needs feature.AutomaticFailover
	KindLinkRevive   // needs feature.Revive
	kindLinkEnd
)

// Position is a place in a group's log: an entry's index and term, and the rolling hash of the log up
// to it.
type Position struct{ Index, Term, Hash uint64 }

func (p *Position) code(c *coder) {
	c.u64(&p.Index)
	c.u64(&p.Term)
	c.u64(&p.Hash)
}

// Origin returns the position of every group's first entry: the initial membership, which is the
// same on all founding members.
func Origin() Position { return Position{1, 1, Hash(1, 1, nil)} }

// Next is the position after one more entry; data is nil for raft's own entries (empty ones,
// membership).
func (p Position) Next(term uint64, data []byte) Position {
	return Position{p.Index + 1, term, p.Hash + Hash(p.Index+1, term, data)}
}

// Hash returns an entry's contribution to the log's rolling hash. That hash is the wrapping sum
// over all entries up to a position, so it can be computed forwards and backwards. data is nil for
// Raft's own entries.
func Hash(index, term uint64, data []byte) uint64 {
	// Every node hashes every entry, even without a standby, so this uses the cheapest checksum that
	// covers all bytes.
	return HashOf(index, term, crc32.Checksum(data, castagnoli), len(data))
}

// HashOf is Hash for data of which the CRC32C and the length are known.
func HashOf(index, term uint64, crc uint32, bytes int) uint64 {
	const a, b = 0x9e3779b97f4a7c15, 0xc2b2ae3d27d4eb4f
	sum := uint64(crc)<<32 | uint64(uint32(bytes))
	high, low := bits.Mul64(index^a, term^b)
	high, low = bits.Mul64(sum^a, high^low^b)
	return high ^ low
}

// Generation identifies a promotion. Number counts the promotions so far. Cluster, the UUID of the
// promoted cluster, breaks ties between equal numbers.
type Generation struct {
	Number  uint64
	Cluster string
}

func (g *Generation) code(c *coder) {
	c.u64(&g.Number)
	c.str(&g.Cluster)
}

// Over reports whether g supersedes o.
func (g Generation) Over(o Generation) bool {
	return g.Number > o.Number || (g.Number == o.Number && g.Cluster > o.Cluster)
}

type (
	// LinkAttach makes a cluster the standby of the primary Source, from a position in the primary's
	// log. It takes effect only if the group is neither a standby nor promoted, and its state has the
	// given Fingerprint: that of an empty group, or of the initial snapshot.
	LinkAttach struct {
		Cluster, Source string
		Generation      Generation // the primary's generation
		Position        Position
		Fingerprint     uint64
		// Rewound means that the state is the one from which the primary was promoted. The promotion is
		// the next entry after Position, and must be applied.
		Rewound bool
	}
	// LinkAccept records that the standby will promote itself once it has received all fences of the
	// switchover with the UUID Switch.
	LinkAccept struct{ Cluster, Switch string }
	// LinkCancel records that the standby will never promote itself for this switchover, so the
	// primary may lift its fences.
	LinkCancel struct{ Cluster, Switch string }
	// LinkPromote promotes a standby's group at its current position. It does nothing if it is
	// repeated, or if its switchover was cancelled.
	LinkPromote struct {
		Cluster    string
		Generation Generation // the new generation
		Switch     string     // "" for a promotion that is forced; a data group can also have PromotionPlanned or PromotionGuarded
	}
	// LinkDrain stops deliveries for Millis (from its entry's stamp) at most; a second one can only
	// shorten that.
	LinkDrain struct {
		Cluster, Switch string
		Millis          int64
	}
	// LinkFence stops a group of the primary: later commands are ignored, except for node
	// registrations and replication commands such as LinkFenceCancel. Hosts lists the addresses that
	// clients should use instead, separated by commas.
	LinkFence struct{ Cluster, Switch, Hosts string }
	// LinkFenceCancel lifts the drain and the fence of a switchover.
	LinkFenceCancel struct{ Cluster, Switch string }
	// LinkFenced is a permanent LinkFence: another cluster was promoted at position Cut of this
	// group's log.
	LinkFenced struct {
		Cluster    string
		Generation Generation
		Cut        Position
		Hosts      string
	}
	// LinkGate records how confirms wait for the standby Standby from now on.
	LinkGate struct {
		Cluster, Standby string
		State            GateState
		Text             string // the reason for the change
	}
)

// GateState says whether confirms wait for a standby.
type GateState uint8

// The states of the confirm gate. GateOff is the default, until a standby has caught up under the
// current policy.
const (
	GateOff      GateState = iota
	GateUp                 // confirms wait for the standby as the policies require
	GateDegraded           // the standby was absent too long; confirms do not wait until it has caught up
)

func (*LinkAttach) Kind() Kind      { return KindLinkAttach }
func (*LinkAccept) Kind() Kind      { return KindLinkAccept }
func (*LinkCancel) Kind() Kind      { return KindLinkCancel }
func (*LinkPromote) Kind() Kind     { return KindLinkPromote }
func (*LinkDrain) Kind() Kind       { return KindLinkDrain }
func (*LinkFence) Kind() Kind       { return KindLinkFence }
func (*LinkFenceCancel) Kind() Kind { return KindLinkFenceCancel }
func (*LinkFenced) Kind() Kind      { return KindLinkFenced }
func (*LinkGate) Kind() Kind        { return KindLinkGate }

func (x *LinkAttach) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Source)
	x.Generation.code(c)
	x.Position.code(c)
	c.u64(&x.Fingerprint)
	c.boolean(&x.Rewound)
}
func (x *LinkAccept) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Switch)
}
func (x *LinkCancel) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Switch)
}
func (x *LinkPromote) code(c *coder) {
	c.str(&x.Cluster)
	x.Generation.code(c)
	c.str(&x.Switch)
}
func (x *LinkDrain) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Switch)
	c.i64(&x.Millis)
}
func (x *LinkFence) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Switch)
	c.str(&x.Hosts)
}
func (x *LinkFenceCancel) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Switch)
}
func (x *LinkFenced) code(c *coder) {
	c.str(&x.Cluster)
	x.Generation.code(c)
	x.Cut.code(c)
	c.str(&x.Hosts)
}
func (x *LinkGate) code(c *coder) {
	c.str(&x.Cluster)
	c.str(&x.Standby)
	c.u8((*uint8)(&x.State))
	c.str(&x.Text)
}

// replayVersion is the first byte of a standby's entry that wraps an entry of the primary.
const replayVersion = Version | 1<<7

// Replay is a standby's entry that carries an unchanged entry of its primary.
type Replay struct {
	Source     string     // cluster UUID
	Generation Generation // the primary's generation
	Group      uint64
	Position   Position // the position in the primary's log after the inner entry
	// Fingerprint is the primary's fingerprint after the inner entry, or 0 if it was not sent.
	Fingerprint uint64
	// Inner is the primary's entry, verbatim. It is empty for Raft's own entries, which only advance
	// the position.
	Inner []byte
}

func (x *Replay) code(c *coder) {
	c.str(&x.Source)
	x.Generation.code(c)
	c.u64(&x.Group)
	x.Position.code(c)
	c.u64(&x.Fingerprint)
}

// AppendReplay encodes a standby's entry.
func AppendReplay(dst []byte, x *Replay) []byte {
	c := coder{buf: append(dst, replayVersion), encoding: true}
	x.code(&c)
	return append(c.buf, x.Inner...)
}

// IsReplay reports whether an entry is of the form that AppendReplay writes.
func IsReplay(data []byte) bool { return len(data) > 0 && data[0] == replayVersion }

// ReadReplay reads what AppendReplay wrote. Inner is a view of data's end: it begins at
// len(data)-len(Inner). Errors: ErrMalformed, wrapped.
func ReadReplay(data []byte) (x Replay, err error) {
	if !IsReplay(data) {
		return x, fmt.Errorf("%w: not a replayed entry", ErrMalformed)
	}
	c := coder{buf: data[1:]}
	x.code(&c)
	x.Inner = c.buf
	return x, c.err
}

// Stamp returns an entry's timestamp (Unix ms), or 0 if it has none. For a Replay it returns that
// of the inner entry.
func Stamp(data []byte) int64 {
	if IsReplay(data) {
		x, err := ReadReplay(data)
		if err != nil {
			return 0
		}
		data = x.Inner
	}
	if len(data) < headerBytes || data[0] != Version {
		return 0
	}
	return int64(binary.BigEndian.Uint64(data[1:]))
}

// These values of LinkPromote.Switch say which vhosts of a data group have lost nothing that a client has seen.
const (
	PromotionPlanned = "planned" // all, because the primary was fenced first
	PromotionGuarded = "guarded" // the synchronous ones, because the witness has allowed the promotion
)
