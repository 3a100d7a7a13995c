package peer

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// twoNodes delivers requests to node 2. Every other node is silent.
type twoNodes struct{ second *Router }

func (n twoNodes) Ask(ctx context.Context, node uint64, request []byte) ([]byte, error) {
	if node != 2 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.second.Answer(1, request), nil
}

func routers() (first, second *Router) {
	log := slog.New(slog.DiscardHandler)
	first = NewRouter(1, log)
	second = NewRouter(2, log)
	first.Connect(twoNodes{second})
	return first, second
}

type words struct{ List []string }

func TestCallAllSeparatesResponsesFromTimeouts(t *testing.T) {
	for _, prefixed := range []bool{false, true} {
		replay.Test(t, func(t *testing.T) {
			first, second := routers()
			echo := Method[words, []string]{Name: "echo", Prefixed: prefixed}
			for _, r := range []*Router{first, second} {
				echo.Serve(r, func(q words) []string { return q.List })
			}
			for _, list := range [][]string{nil, {"a", "b"}} {
				began := time.Now()
				got, failed := echo.CallAll(t.Context(), first, []uint64{1, 2, 3, 4}, words{list})
				if !reflect.DeepEqual(got, map[uint64][]string{1: list, 2: list}) ||
					len(failed) != 2 || time.Since(began) != DefaultTimeout {
					t.Errorf("after %v: responses %v, errors %v", time.Since(began), got, failed)
				}
			}
		})
	}
}

func TestAMethodThatOnlyBeginsLikeAServedOneIsUnknown(t *testing.T) {
	first, second := routers()
	Method[None, bool]{Name: "close"}.Serve(second, func(None) bool { return true })
	for _, m := range []Method[None, bool]{{Name: "close-user"}, {Name: "clos"}, {Name: "close", Prefixed: true}} {
		if _, err := m.Call(t.Context(), first, 2, None{}); !errors.Is(err, ErrUnknownMethod) {
			t.Errorf("%+v: %v", m, err)
		}
	}
}

func TestAHandlerThatFailsOrPanicsCausesAnError(t *testing.T) {
	first, second := routers()
	m := Method[None, int]{Name: "count"}
	m.Serve(first, func(None) int { panic("planted") })
	m.ServeFrom(second, func(uint64, None) (int, error) { return 0, errors.New("planted") })
	if got, failed := m.CallAll(t.Context(), first, []uint64{1, 2}, None{}); len(got) != 0 || len(failed) != 2 {
		t.Errorf("responses %v, errors %v", got, failed)
	}
}
