package positions

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
)

func TestAReaderTakesNoPositionFromWhichAnotherWouldSkipMessages(t *testing.T) {
	const prefix, connection = "session:k#", 7
	reader := func(user string, start any, tag string) Reader {
		return ReaderOf(user, message.Table{{Key: ArgumentOffset, Value: start}}, tag)
	}
	filtered := message.Table{{Key: ArgumentOffset, Value: "next"}, {Key: "x-stream-filter", Value: "a"}}
	last := reader("ann", "next", "a")
	for name, c := range map[string]struct {
		stored    Row
		reader    Reader
		want      string
		continues bool
	}{
		"the same reader":             {Row{Reader: last}, last, "1", true},
		"a new tag":                   {Row{Reader: last}, reader("ann", "next", "b"), "1", true},
		"a reader beside it":          {Row{Reader: last, Active: 1}, last, "2", false},
		"a start on its connection":   {Row{Reader: last, EndedBy: connection}, last, "1", false},
		"another user":                {Row{Reader: last}, reader("bob", "next", "a"), "2", true},
		"another filter":              {Row{Reader: ReaderOf("ann", filtered, "a")}, last, "2", true},
		"another start":               {Row{Reader: last}, reader("ann", "last", "a"), "2", false},
		"an offset of another reader": {Row{Reader: last}, reader("ann", int64(5), "b"), "2", false},
		"an offset of its own":        {Row{Reader: last}, reader("ann", int64(5), "a"), "1", false},
		"an offset of another link":   {Row{Reader: reader("ann", "next", "")}, reader("ann", int64(5), ""), "2", false},
		"an offset after an offset":   {Row{Reader: reader("ann", "first", "a")}, reader("ann", int64(5), "b"), "1", false},
		"an offset from the end":      {Row{Reader: reader("ann", int64(-5), "a")}, reader("ann", int64(5), "b"), "2", false},
	} {
		c.stored.Name = prefix + "1"
		longer := &Row{Name: prefix + "1#9", Reader: c.reader}
		got := Choose(prefix, []*Row{&c.stored, longer}, c.reader, connection)
		if got.Slot.Name("k", nil, "") != prefix+c.want || (len(got.Alike)+len(got.Related) > 0) != c.continues {
			t.Errorf("%s gets %+v", name, got)
		}
	}
}

func TestANameMustBeAShortText(t *testing.T) {
	longest := strings.Repeat("x", NameBytes)
	for name, valid := range map[string]bool{longest: true, longest + "x": false, "": false, "a\nb": false, "\xff": false, "ü /": true} {
		if wrong := CheckName(name); (wrong == "") != valid {
			t.Errorf("%q: %q", name, wrong)
		}
	}
}
