package entry

import "fmt"

// Level is the newest feature level that this code supports. A group's level determines which
// commands its log may contain. It starts at 0, and LevelRaise raises it.
const Level = 5

// LevelStreams is the feature level that introduced streams.
const LevelStreams = 2

// LevelGuards is the level from which commands have a work budget.
const LevelGuards = 3

// LevelReports is the feature level from which only the broker can put messages into the event, log
// and firehose exchanges. It also introduced subscriber sessions and the moving of vhosts.
const LevelReports = 4

// LevelFleets is the feature level that follows release 0.4.0. Every command, row field and change
// of behaviour in apply that is newer than LevelReports depends on this level.
const LevelFleets = 5

// LevelRaise raises a group's feature level, which later entries may then require. This control
// command is proposed once all members of the cluster and of its standbys support the level. It
// never lowers the level.
type LevelRaise struct{ Level uint8 }

// Kind implements Command.
func (*LevelRaise) Kind() Kind { return KindLevelRaise }

func (x *LevelRaise) code(c *coder) { c.u8(&x.Level) }

// Readable returns an error if a node that supports only level cannot apply the log after x.
func (x *LevelRaise) Readable(level uint64) error {
	if uint64(x.Level) <= level {
		return nil
	}
	return fmt.Errorf("%w: it needs feature level %d, but this version supports only %d", ErrUnknown, x.Level, level)
}
