package entry

import "fmt"

// Level is the newest feature level that this code reads. A level stands for what a group's log may
// hold behind the LevelRaise that names it; 0 for what it may hold before the first.
const Level = 4

// LevelStreams is the one from which on there are streams.
const LevelStreams = 2

// LevelGuards is the level from which commands have a work budget.
const LevelGuards = 3

// LevelReports is the level from which only the broker puts messages into the exchanges of its
// reports. Every command, row field and change of behaviour in apply that is newer than LevelGuards
// depends on this level.
const LevelReports = 4

// LevelRaise says that what follows in the group's log may need a feature level to be read. It is a
// control command, proposed once every member of the cluster, and of its standbys, reads that
// level. The present level or a lower one does nothing.
type LevelRaise struct{ Level uint8 }

// Kind implements Command.
func (*LevelRaise) Kind() Kind { return KindLevelRaise }

func (x *LevelRaise) code(c *coder) { c.u8(&x.Level) }

// Readable says whether who reads level can go on behind x.
func (x *LevelRaise) Readable(level uint64) error {
	if uint64(x.Level) <= level {
		return nil
	}
	return fmt.Errorf("%w: it needs feature level %d, but this version supports only %d", ErrUnknown, x.Level, level)
}
