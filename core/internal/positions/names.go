package positions

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/message"
)

// The consumer arguments that concern positions.
const (
	ArgumentSelection = "x-selection" // stands for the filter expressions of a link, which its node applies
	ArgumentOffset    = "x-stream-offset"
	ArgumentName      = "x-stream-consumer-name"
	ArgumentTracking  = "x-stream-automatic-offset-tracking" // LavinMQ's; the consumer's tag is the name
)

// NameOf returns the name that a consumer has chosen, or "".
func NameOf(arguments message.Table, tag string) string {
	if name := arguments.Text(ArgumentName); name != "" {
		return name
	}
	if tracks, _ := arguments.Get(ArgumentTracking); tracks == true || tracks == "true" {
		return tag
	}
	return ""
}

// CheckArgument returns what is wrong with ArgumentName or ArgumentTracking, or "".
func CheckArgument(key string, value any, tag string) string {
	if key == ArgumentName {
		name, _ := value.(string)
		return CheckName(name)
	}
	switch {
	case value == false || value == "false":
		return ""
	case value == true || value == "true":
		if strings.HasPrefix(tag, "amq.ctag-") {
			return "a generated consumer tag cannot name a position: choose a tag, or use " + ArgumentName
		}
		return CheckName(tag)
	}
	return "it must be a boolean"
}

// CheckName returns what is wrong with a chosen name, or "".
func CheckName(name string) string {
	if name == "" || len(name) > NameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Sprintf("the name of a position must be a text of 1 to %d bytes, without control characters", NameBytes)
	}
	return ""
}

// Prefix begins the names of a session's positions. A number follows it.
// The session of a link has a no-break space in its name, which nobody could type.
func Prefix(session string) string {
	return "session:" + strings.ReplaceAll(session, "\u00a0", " ") + "#"
}

// Reader identifies a reader of a named session by digests.
type Reader struct {
	User, Start, Filter, Tag uint64
	Fixed                    bool // its start is an offset, a time or "first", from which it can repeat messages, but skip none
	Counts                   bool // its start is an offset, which its client may be tracking
}

// noTag is the digest of the tag of a consumer that has none of its own.
var noTag = xxhash.Sum64String("")

// ReaderOf returns the Reader of a consumer. tag is "" if the protocol gives all consumers the same.
func ReaderOf(user string, arguments message.Table, tag string) Reader {
	start, _ := arguments.Get(ArgumentOffset)
	offset, isOffset := message.Integer(start)
	counts := isOffset && offset >= 0
	_, isTime := start.(message.Timestamp)
	var filter message.Table
	for _, key := range []string{"x-stream-filter", "x-stream-match-unfiltered", ArgumentSelection} {
		value, _ := arguments.Get(key)
		filter = append(filter, message.Field{Value: value})
	}
	return Reader{
		Filter: xxhash.Sum64(message.AppendTable(nil, filter)),
		User:   xxhash.Sum64String(user),
		Start:  xxhash.Sum64(message.AppendTable(nil, message.Table{{Value: start}})),
		Tag:    xxhash.Sum64String(tag),
		Fixed:  isTime || start == "first" || counts,
		Counts: counts,
	}
}

// Slot says which position a consumer has. It spares every consumer the memory of a name.
type Slot uint32

// Any other slot is the number of a position of the consumer's session.
const (
	None   Slot = 0
	Chosen Slot = math.MaxUint32 // its arguments name the position
)

// Name returns the name of a consumer's position, or "".
func (s Slot) Name(session string, arguments []byte, tag string) string {
	switch s {
	case None:
		return ""
	case Chosen:
		return NameOf(message.TableOf(arguments), tag)
	}
	return Prefix(session) + strconv.Itoa(int(s))
}

// Choice is the position for a new reader.
type Choice struct {
	Slot Slot
	From *Row // the reader continues at its place; nil if it begins at its offset argument
}

// Choose returns the position for a reader at a connection. own has the positions whose names begin with the session's prefix.
func Choose(prefix string, own []*Row, r Reader, connection uint64) Choice {
	var best *Row
	rank, lowest, last := fitsNot, 0, 0
	for _, p := range own {
		number, err := strconv.Atoi(p.Name[len(prefix):])
		if err != nil || number < 1 || number > 1<<30 || p.Name != prefix+strconv.Itoa(number) { // no reader of this session has made it
			continue
		}
		last = max(last, number)
		if is := p.fit(r); is > rank || (is == rank && number < lowest) {
			best, rank, lowest = p, is, number
		}
	}
	unused := Slot(last + 1)
	switch {
	case rank == fitsNot:
		return Choice{Slot: unused}
	case rank == ofOtherUser || rank == ofOtherFilter: // another reader may still need it
		return Choice{unused, best}
	case rank == replaceable || best.EndedBy == connection: // a client starts again by ending its reader
		return Choice{Slot: Slot(lowest)}
	}
	return Choice{Slot(lowest), best}
}

// fit says how well a position suits a reader.
type fit uint8

const (
	fitsNot       fit = iota
	ofOtherUser       // the application may have changed its user
	ofOtherFilter     // or its filter
	replaceable       // a client that tracks its offset itself would otherwise leave a position at each start
	sameStart
	sameTag
)

func (p *Row) fit(r Reader) fit {
	switch {
	case p.Start == r.Start && p.Filter == r.Filter && p.User != r.User && p.Active == 0:
		return ofOtherUser
	case p.Active != 0 || p.User != r.User:
		return fitsNot
	case p.Start == r.Start && p.Filter != r.Filter:
		return ofOtherFilter
	case p.Start == r.Start && p.Tag == r.Tag:
		return sameTag
	case p.Start == r.Start:
		return sameStart
	case r.Fixed && p.Fixed, r.Counts && p.Tag == r.Tag && r.Tag != noTag:
		return replaceable
	}
	return fitsNot
}
