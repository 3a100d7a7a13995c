package console

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// Bytes formats a size with a binary unit.
func Bytes(n int64) string { return units.FormatSize(n) }

// Counted returns a number with its noun: "1 policy", "2 policies".
func Counted(n int, noun string) string {
	if stem, y := strings.CutSuffix(noun, "y"); n != 1 && y {
		noun = stem + "ies"
	} else if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// Cell formats a value, and replaces control characters so that a name cannot control the terminal.
func Cell(v any) string {
	text := fmt.Sprint(v)
	return strings.Map(func(r rune) rune {
		if safetext.Unsafe(r) {
			return '.'
		}
		return r
	}, text)
}

// Time formats a Unix time in milliseconds as RFC 3339, in UTC.
func Time(millis int64) string {
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}

// Joined returns numbers with commas between them.
func Joined(ids []uint64) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.FormatUint(id, 10)
	}
	return strings.Join(texts, ",")
}
