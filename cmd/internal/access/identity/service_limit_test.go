package identity

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session/auth"
)

func TestALoginThatWaitsForTheDirectoryIsReported(t *testing.T) {
	var tally limits.Tally
	s := New(Options{Host: Host{Local: auth.Static{}.User, Logger: tally.Recording(slog.New(slog.DiscardHandler))}})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range directoryLoginsMax {
		if err := s.awaitDirectoryTurn(ctx, nil); err != nil || len(tally.Reached()) > 0 {
			t.Fatalf("below the limit: error %v, reported %v", err, tally.Reached())
		}
	}
	_, err := s.loginByDirectory(ctx, Secret{User: "u", Password: "p"}, nil)
	if !errors.As(err, new(Unavailable)) || err.Error() != limits.DirectoryLogins.Reason() ||
		tally.Reached()[limits.DirectoryLogins].Count != 1 {
		t.Errorf("beyond the limit: error %v, reported %v", err, tally.Reached())
	}
}
