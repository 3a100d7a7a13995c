package durable

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/facts"
)

// pairWith returns a file system on which "file" was written as "abc", and has then been changed.
func pairWith(t *testing.T, situation string) vfs.FS {
	fs := vfs.NewMem()
	must(t, ReplaceWithCopy(fs, "file", []byte("abc")))
	for word, v := range facts.Words(situation) {
		name := map[string]string{"file": "file", "copy": "file" + CopySuffix, "next": "file" + nextSuffix}[word]
		switch {
		case word == "required":
		case v == "missing":
			must(t, fs.Remove(name))
		case v == "unreadable", v == "read-only":
			return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				fails := (v == "unreadable" && op.Path == name) || (v == "read-only" && op.Kind == errorfs.OpCreate)
				return map[bool]error{true: errorfs.ErrInjected}[fails]
			}))
		default:
			must(t, Replace(fs, name, []byte(v)))
		}
	}
	return fs
}

func TestADamagedFileIsRestoredButAnEditedOneIsKept(t *testing.T) {
	facts.Table{
		"":                         "abc",
		"file=abb":                 "repaired abc", // one bit
		"file=ab":                  "repaired abc",
		"file=\x00bc":              "repaired abc",
		"file=\xffbcd":             "repaired abc",
		"file=xyz":                 "xyz",
		"file=abcd":                "abcd",
		"file=missing":             "",
		"file=missing required":    "repaired abc",
		"file=abb next=abc":        "abc",
		"file=abb next=xyz":        "repaired abc",
		"file=ab copy=abc00000000": "ab",
		"file=abb copy=missing":    "abb",
		"file=abb file=read-only":  "error abb",
		"file=unreadable":          "error",
		"file=abb copy=unreadable": "error abb",
	}.Check(t, func(situation string) string {
		fs := pairWith(t, situation)
		repaired, err := Restore(fs, "file", 100, strings.Contains(situation, "required"))
		text, _ := Read(fs, "file", 100)
		return facts.Result(facts.If(repaired, "repaired"), facts.If(err != nil, "error"), string(text))
	})
}

func TestACopyFollowsItsFileUnlessThatIsNoText(t *testing.T) {
	facts.Table{
		"file=read-only":             "equal has-copy",
		"file=xyz":                   "equal has-copy",
		"copy=missing":               "equal has-copy",
		"copy=abc00000000":           "repaired equal has-copy",
		"copy=x copy=read-only":      "error has-copy",
		"file=\x00":                  "has-copy",
		"file=missing":               "",
		"file=missing copy=00000000": "",
		"file=missing copy=missing":  "",
		"file=unreadable":            "error has-copy",
	}.Check(t, func(situation string) string {
		fs := pairWith(t, situation)
		repaired, err := RenewCopy(fs, "file", 100)
		_, missing := fs.Stat("file" + CopySuffix)
		return facts.Result(facts.If(repaired, "repaired"), facts.If(err != nil, "error"),
			facts.If(EqualsCopy(fs, "file", 100), "equal"), facts.If(missing == nil, "has-copy"))
	})
}
