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
