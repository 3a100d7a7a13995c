package audit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/replay"
)

// changedUsers returns the users of all changes, oldest first.
func changedUsers(t *testing.T, l *Log) (names []string) {
	t.Helper()
	events, err := l.Last(1000, time.Time{}, (*Event).IsChange)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range slices.Backward(events) {
		names = append(names, e.User)
	}
	return names
}

func TestOnlyNewerChangesDisplaceAChangeFromTheFiles(t *testing.T) {
	for _, flood := range readOnlyEvents {
		mem := vfs.NewCrashableMem()
		o := Options{FileBytesMax: 1000, Files: 2}
		l := open(t, mem, o)
		var want []string
		for i := range 30 {
			want = append(want, fmt.Sprint(i))
			l.Keep(Event{Event: "user_put", User: want[i]})
			for range 15 {
				l.Note(Event{Event: flood, User: "stranger"})
			}
			got := changedUsers(t, l)
			if len(got) < min(len(want), 8) || !slices.Equal(got, want[len(want)-len(got):]) {
				t.Fatalf("after %d changes between lines of %s, the log has %v", i+1, flood, got)
			}
		}
		kept := changedUsers(t, l)
		if got := changedUsers(t, open(t, afterPowerCut(mem), o)); len(kept) == len(want) || !slices.Equal(got, kept) {
			t.Errorf("the log has the changes %v, and %v after a power cut", kept, got)
		}
	}
}

func TestRefusalsLeaveRoomForChangesWhileTheDiskStalls(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		syncs := make(chan struct{})
		l := open(t, stuckFS{vfs.NewMem(), syncs}, Options{})
		l.Note(Event{Event: "login"})
		synctest.Wait()
		long := strings.Repeat("x", textBytesMax)
		for range waitingBytesMax / textBytesMax {
			l.Note(Event{Event: "login_refused", Text: long})
		}
		l.Note(Event{Event: "queue_purged", User: "noted", Text: long})
		go l.Keep(Event{Event: "user_put", User: "kept", Text: long})
		synctest.Wait()
		close(syncs)
		if got := changedUsers(t, l); !slices.Equal(got, []string{"noted", "kept"}) {
			t.Errorf("the log has the changes %v", got)
		}
	})
}

func TestOneUsersDenialsAreLimitedInEachMinute(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		l := open(t, mem, Options{})
		for range 2 * denialsMax {
			l.Note(Event{Event: denied, User: "ann", Principal: "local:ann"})
		}
		l.Note(Event{Event: denied, User: "bob", Principal: "local:bob"})
		time.Sleep(time.Minute)
		l.Note(Event{Event: denied, User: "ann", Principal: "local:ann"})
		_ = l.Close()
		got := lines(t, mem, Name)
		if len(got) != denialsMax+2 || !strings.Contains(got[denialsMax-1].Text, "omitted") {
			t.Errorf("%d lines, want %d with a mark on ann's last one of the first minute", len(got), denialsMax+2)
		}
	})
}
