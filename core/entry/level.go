package entry

import "fmt"

// Level is the newest feature level that this code supports. A group's level determines which
// commands its log may contain. It starts at 0, and LevelRaise raises it.
const Level = 8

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
