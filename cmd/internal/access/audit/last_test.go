package audit

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestTheLastLinesComeFromAllFilesTheNewestFirst(t *testing.T) {
	l, err := Open("", Options{FS: vfs.NewMem(), FileBytesMax: 300, Files: 3, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for i := range 10 {
		l.Keep(Event{Event: []string{"login", "user_put"}[i%2], Text: fmt.Sprint(i)})
	}
	got := ""
	events, err := l.Last(3, time.Time{}, func(e *Event) bool { return e.Event == "user_put" })
	for _, e := range events {
		got += e.Text
	}
	if err != nil || got != "975" {
		t.Errorf("the last changes are %q, %v; want 975", got, err)
	}
}

func TestASearchFindsEachLineBeforeATimeWhateverItsLength(t *testing.T) {
	const lines = 300
	var now int64
	clock := func() time.Time { return time.Unix(now, now%2) }
	l, err := Open("", Options{FS: vfs.NewMem(), FileBytesMax: 9 * blockSize, Now: clock, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for now = 1; now <= lines; now++ {
		e := Event{Event: "user_put", Text: strings.Repeat("x", 3*int(now))}
		if now%100 == 0 { // escapes make this line longer than two blocks
			e.Messages = slices.Repeat([]string{strings.Repeat("<", textBytesMax)}, MessagesMax)
		}
		l.Keep(e)
	}
	for _, before := range []int64{2, 101, 200, lines + 1} {
		events, err := l.Last(lines, time.Unix(before, 0), (*Event).IsChange)
		if err != nil || int64(len(events)) != before-1 {
			t.Fatalf("there are %d lines before second %d (%v)", len(events), before, err)
		}
		for i, e := range events {
			if want := before - 1 - int64(i); e.Time.Unix() != want {
				t.Fatalf("got the line of second %d instead of %d", e.Time.Unix(), want)
			}
		}
	}
}
