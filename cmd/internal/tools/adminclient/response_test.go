package adminclient

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// slowNode sends a body of one byte a second, without end.
type slowNode struct{ ctx context.Context }

func (slowNode) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(slowNode{r.Context()})}, nil
}

func (n slowNode) Read([]byte) (int, error) {
	select {
	case <-time.After(time.Second):
		return 1, nil
	case <-n.ctx.Done():
		return 0, context.Cause(n.ctx)
	}
}

func TestOnlyWaitsForTheNodeCountTowardsTheTimeLimit(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://node", nil)
		x, err := await(&http.Client{Transport: slowNode{}}, r, 3500*time.Millisecond)
		reads := 0
		for ; err == nil; reads++ {
			time.Sleep(time.Hour)
			_, err = x.Read(make([]byte, 1))
		}
		if reads != 4 || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("read %d fails with %v; want the time limit in the fourth", reads, err)
		}
	})
}
