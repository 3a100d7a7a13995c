package entry

// KindRelax needs feature.ConfirmedDurability.
const KindRelax Kind = 200

// Relax is the control command that sets whether a group has the durability class "confirmed". Its
// leader may then mark entries as relaxed: they are committed before they are synced to disk.
type Relax struct{ On bool }

// Kind implements Command.
func (*Relax) Kind() Kind { return KindRelax }

func (x *Relax) code(c *coder) { c.boolean(&x.On) }

// KindSyncPoint needs feature.SyncPoints.
const KindSyncPoint Kind = 244

// SyncPoint changes nothing. A node submits it in an entry that is not relaxed, and learns from the
// answer that all earlier entries are synced.
type SyncPoint struct{}

// Kind implements Command.
func (*SyncPoint) Kind() Kind { return KindSyncPoint }

func (*SyncPoint) code(*coder) {}

// PossibleLoss returns the command with which a new leader reports that relaxed entries may have
// been lost. It is a NodeDown of no node, which all versions can read and older ones ignore.
func PossibleLoss() *NodeDown { return &NodeDown{} }

// relaxedMark is an empty control batch of no node, with sequence number 1. It has no effect.
const relaxedMark = "\x00\x00\x01\x00"

// AppendRelaxedHeader is AppendHeader for a relaxed entry.
func AppendRelaxedHeader(dst []byte, stamp int64) []byte {
	return append(AppendHeader(dst, stamp), relaxedMark...)
}

// IsRelaxed reports whether an entry begins with the header of AppendRelaxedHeader.
func IsRelaxed(data []byte) bool {
	const end = headerBytes + len(relaxedMark)
	return len(data) >= end && data[0] == Version && string(data[headerBytes:end]) == relaxedMark
}
