package positions

import "github.com/cespare/xxhash/v2"

const (
	// stuckMillis is the time after which an active reader's position is not merely waiting for its node's report.
	stuckMillis = 10_000
	// missedMillis is how long missed messages stay a problem after the reader has continued.
	missedMillis = 24 * 3600_000
)

// Info describes a position of a stream.
type Info struct {
	Vhost, Stream string
	Row
	Lag        uint64 // the messages from Offset on that the stream has
	Readers    int    // including those that wait for their turn
	Connection string // of the reader that has the turn, or ""
	Overtaken  bool   // it has missed messages recently, or will at its reader's return
}

// Describe begins the description of a position at a stamp. first and gap are as for Behind.
func (p *Row) Describe(first, gap uint64, stamp int64) Info {
	x := Info{Row: *p}
	if p.Active == 0 || stamp-p.Moved >= stuckMillis {
		x.Overtake(first, p.Behind(first, gap), stamp)
	}
	x.Overtaken = x.Missed > 0 && stamp-x.MissedAt < missedMillis
	return x
}

// IsChosen reports whether a client or an operator has named the position.
func (x *Info) IsChosen() bool { return x.Reader == Reader{} }

// IsOf reports whether the position belongs to a session of a local user.
func (x *Info) IsOf(user string) bool { return x.User == xxhash.Sum64String(user) }
