package panics

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/invariant"
)

func TestAPanicIsLoggedWithItsStackAndCountedOnce(t *testing.T) {
	var out strings.Builder
	log := Recording(slog.New(slog.NewTextHandler(&out, nil))).With("connection", "a -> b")
	err := Try(log, Connection, func() error { panic(strings.Repeat("x", 5000)) })
	if e := (*Error)(nil); !errors.As(err, &e) || len(e.Value) != valueRunesMax {
		t.Fatalf("Try returned %v", err)
	}
	log.Error("the caller logs the same error", "error", err)
	if got := Recorded(log); len(got) != 1 || got[Connection].Count != 1 {
		t.Errorf("recorded %+v", got)
	}
	for _, want := range []string{"a -> b", "scope=connection", "panics_test.go"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %q: %s", want, &out)
		}
	}
}

func TestAPanicInTheCleanupIsRecoveredToo(t *testing.T) {
	log := Recording(slog.New(slog.DiscardHandler))
	func() {
		defer Recover(log, Peer, func() { panic("second") })
		panic("first")
	}()
	if got := Recorded(log)[Peer]; got.Count != 2 || got.Value != "second" {
		t.Errorf("recorded %+v", got)
	}
}

func TestABrokenAssertionIsNotRecoveredFrom(t *testing.T) {
	defer func() {
		if _, ok := recover().(invariant.Violation); !ok {
			t.Error("the panic has ended")
		}
	}()
	_ = Try(nil, Connection, func() error { panic(invariant.Violation{}) })
}
