package audit

import (
	"fmt"
	"log/slog"
	"testing"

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
	events, err := l.Last(3, func(e *Event) bool { return e.Event == "user_put" })
	for _, e := range events {
		got += e.Text
	}
	if err != nil || got != "975" {
		t.Errorf("the last changes are %q, %v; want 975", got, err)
	}
}
