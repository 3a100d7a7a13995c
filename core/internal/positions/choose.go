package positions

import (
	"slices"
	"strconv"
)

// Choice is the position for a new reader.
type Choice struct {
	Slot Slot
	// Alike has the positions that the reader may have had, including that of Slot. It continues at the earliest, and the
	// others return there too. Without any, it begins at its offset argument.
	Alike []*Row
	// Related has the positions that it may have had under another user or filter. It begins there if that is earlier than
	// its offset argument, and leaves them unchanged.
	Related []*Row
}

// Earliest returns the earliest among a place and those of some positions.
func Earliest(place Place, rows []*Row) Place {
	for _, p := range rows {
		if p.Offset < place.Offset {
			place = p.Place
		}
	}
	return place
}

// Numbered returns the number of a position whose name begins with a session's prefix. It reports false for one that no
// reader of that session has made.
func (p *Row) Numbered(prefix string) (Slot, bool) {
	number, err := strconv.Atoi(p.Name[len(prefix):])
	return Slot(number), err == nil && number > 0 && number <= 1<<30 && p.Name == prefix+strconv.Itoa(number)
}

// Choose returns the position for a reader at a connection. own has the positions whose names begin with the session's prefix.
// Where it cannot tell whose a position is, its readers repeat messages rather than skip them.
func Choose(prefix string, own []*Row, r Reader, connection uint64) (c Choice) {
	var best []*Row
	rank, last := fitsNot, None
	for _, p := range own {
		number, ok := p.Numbered(prefix)
		if !ok {
			continue
		}
		last = max(last, number)
		switch is := p.fit(r, connection); {
		case is > rank:
			best, rank, c.Slot = []*Row{p}, is, number
		case is == rank:
			best, c.Slot = append(best, p), min(c.Slot, number)
		}
	}
	switch rank {
	case fitsNot:
		return Choice{Slot: last + 1}
	case related:
		return Choice{Slot: last + 1, Related: best}
	case sameStart, sameTag:
		c.Alike = slices.Clip(best)
	}
	return c
}

// fit says how well a position suits a reader.
type fit uint8

const (
	fitsNot     fit = iota
	related         // the application may have changed its user or its filter
	replaceable     // a client that tracks its offset itself would otherwise leave a position at each start
	restarted       // a client starts again by ending its reader
	sameStart
	sameTag
)

func (p *Row) fit(r Reader, connection uint64) fit {
	ownTag := p.Tag == r.Tag && r.Tag != noTag
	switch same := p.User == r.User && p.Filter == r.Filter; {
	case p.Active != 0:
		return fitsNot
	case p.Start == r.Start && !same && p.EndedBy != connection:
		return related
	case p.Start == r.Start && same && p.EndedBy == connection:
		return restarted
	case p.Start == r.Start && same && ownTag:
		return sameTag
	case p.Start == r.Start && same:
		return sameStart
	case p.Start != r.Start && p.User == r.User && ((r.Fixed && p.Fixed) || (r.Counts && ownTag)):
		return replaceable
	}
	return fitsNot
}
