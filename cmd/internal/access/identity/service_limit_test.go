package identity

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

func TestALoginThatWaitsForTheDirectoryIsReported(t *testing.T) {
	var tally limits.Tally
	s := New(Options{Host: Host{Local: auth.Static{}.User, Logger: tally.Recording(slog.New(slog.DiscardHandler))}})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range directoryLoginsMax {
		if err := s.awaitDirectoryTurn(ctx, s.directoryTurns.Ask(fair.Source{}), nil); err != nil || len(tally.Reached()) > 0 {
			t.Fatalf("below the limit: error %v, reported %v", err, tally.Reached())
		}
	}
	_, err := s.loginByDirectory(ctx, Secret{User: "u", Password: "p"}, nil)
	if !errors.As(err, new(Unavailable)) || err.Error() != limits.DirectoryLogins.Reason() ||
		tally.Reached()[limits.DirectoryLogins].Count != 1 {
		t.Errorf("beyond the limit: error %v, reported %v", err, tally.Reached())
	}
}

func TestALoginOvertakesThoseOfACrowdedAddress(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		key := newJWK("a")
		s := newSite(&directory{}, key)
		must(s.login(sign(key, nil))) // fetches the key
		peer := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
		for range 1000 { // the login ends at this limit, so the directory is not asked
			s.directoryFailures.Failed("u", peer)
		}
		x := Secret{User: "u", Password: sign(key, nil), Peer: peer}
		for turns, login := range map[*fair.Turns]func(context.Context, Secret, *Trace) (*auth.Identity, error){
			s.oauth.turns.ordinary: s.loginByToken, s.directoryTurns: s.loginByDirectory,
		} {
			var crowd []*fair.Turn
			for range turns.Capacity() + 10 {
				crowd = append(crowd, turns.Ask(fair.Source{}))
			}
			ctx, cancel := context.WithCancel(t.Context())
			result := make(chan error)
			go func() {
				_, err := login(ctx, x, nil)
				result <- err
			}()
			synctest.Wait()
			crowd[0].Release()
			synctest.Wait()
			cancel()
			if err := <-result; errors.As(err, new(Unavailable)) {
				t.Errorf("the login has got no turn: %v", err)
			}
		}
	})
}
