package replication

import "github.com/understudy-mq/understudy/internal/diskspace"

const (
	// A segment is sparse if less than 1/sparseShare of it is live. Moving its bodies out is then
	// cheaper than keeping the file.
	sparseShare = 8
	// The log may exceed LogBytesMax by liveFactor times its live bytes.
	liveFactor = 2
	// entriesMax limits the number of entries in the log, whose index takes 24 bytes of memory for
	// each.
	entriesMax = 4 << 20
	// A backlog is copied to free 1/garbageShare of its size. For less, the disk must be nearly full.
	garbageShare = 32
)

// usage is how much of a segment is in use.
type usage struct {
	bytes      int64 // the segment's size
	references int
	live       int64 // referenced bytes; a body counts once for each reference
	distinct   int64 // live, divided by the average number of references in the whole log
	entries    uint64
}

// worthEvacuating reports whether to move the live bodies out of the oldest segment, segments[0].
// extent is the log's size, and limit the size that is always allowed. Moving costs a read, a write
// and Pebble's compactions, so above the limit it is done in only two cases.
//
//   - The log has too many entries, or exceeds the limit by more than twice its live bytes. Below
//     that, a long queue is cheapest where it is.
//   - The segment is sparse and is not being consumed. If the next segment is still mostly live,
//     consumers are presumably about to empty this one.
func worthEvacuating(segments []usage, extent, limit int64) bool {
	if extent <= limit {
		return false
	}
	var live int64
	var entries uint64
	for _, s := range segments {
		live += min(s.live, s.bytes)
		entries += s.entries
	}
	if extent > limit+liveFactor*live || entries > entriesMax {
		return true
	}
	oldest := segments[0]
	consumed := len(segments) == 1 || segments[1].live < segments[1].bytes/2
	return consumed && oldest.live < oldest.bytes/sparseShare
}

// pressure is the state of the disk, and the usage in percent at which log retention ends.
type pressure struct {
	diskspace.Reading
	holdPercent int
}

// presses reports whether the disk needs the log's dead bytes enough to copy its live ones. That is
// so when they exceed the room that is left, either before the alarm or before log retention ends.
func (p pressure) presses(dead, live int64) bool {
	if p.Critical() && dead > min(p.Floor/8, 2*p.Unit()) {
		return true // acknowledgements are using up the space below the alarm
	}
	room := p.Room()
	if left := p.Free + p.Borrowed - p.Total/100*int64(100-p.holdPercent); left+dead > 0 {
		room = min(room, left)
	}
	return dead > max(room, live/garbageShare)
}
