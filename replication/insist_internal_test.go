package replication

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestInsistResendsLostCommandsAndReturnsOnTheirEffect(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		g, _ := bare(1)
		sent, applied := 0, new(atomic.Bool)
		lossy := func(commands []byte) error {
			sent++
			if sent < 3 || string(commands) != "x" {
				return nil // drop the commands, as a group without a leader does
			}
			go func() {
				time.Sleep(time.Millisecond)
				applied.Store(true)
				g.publish()
			}()
			return nil
		}
		began := time.Now()
		if err := g.Insist(t.Context(), lossy, []byte("x"), applied.Load); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); sent != 3 || took != 2*insistAgain+time.Millisecond {
			t.Errorf("sent %d times, answered after %v", sent, took)
		}
	})
}

func TestInsistReturnsTheCauseOfItsFailure(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		g, _ := bare(1)
		never := func() bool { return false }
		ctx, cancel := context.WithTimeout(t.Context(), 10*insistAgain)
		defer cancel()
		if err := g.Insist(ctx, func([]byte) error { return nil }, nil, never); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after its time: %v", err)
		}
		full := errors.New("the disk is full")
		if err := g.Insist(t.Context(), func([]byte) error { return full }, nil, never); !errors.Is(err, full) {
			t.Errorf("refused: %v", err)
		}
	})
}
