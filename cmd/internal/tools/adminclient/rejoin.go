package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	rejoinPoll = 250 * time.Millisecond
	// rejoinRepeat is the time after which an unchanged step of a rejoin is printed again.
	rejoinRepeat = 10 * time.Second
	// blockedFor is how long a rejoin must be blocked before that is an error. The state may predate a
	// repair.
	blockedFor = 3 * time.Second
	// unansweredFor is how long the former primary's first answer is waited for.
	unansweredFor = time.Minute
)

// Rejoin asks the new primary to make its former primary a standby, and waits for it.
func (c *Client) Rejoin(ctx context.Context) (*api.Rejoin, error) {
	if err := c.Post("/api/link/rejoin", nil); err != nil {
		return nil, err
	}
	ctx, stop := console.Interruptible(ctx)
	defer stop()
	return awaitRejoin(ctx, c.Progress, func() (r api.Rejoin, err error) {
		err = c.Fetch("/api/link/rejoin", &r)
		return r, err
	})
}

// awaitRejoin polls a rejoin until it is done, and prints what it waits for. It returns an error if
// the rejoin needs the operator.
func awaitRejoin(ctx context.Context, progress io.Writer, poll func() (api.Rejoin, error)) (*api.Rejoin, error) {
	var last api.Rejoin
	var shown time.Time
	began := time.Now()
	entered := began // when the present state began
	for {
		r, err := poll()
		if err != nil {
			return nil, fmt.Errorf("%w; the rejoin continues: run this command again to see its progress", err)
		}
		if r.State != last.State {
			entered = time.Now()
		}
		switch lasted := time.Since(entered); {
		case r.State == api.RejoinDone:
			return &r, nil
		case r.State == api.RejoinBlocked && lasted > blockedFor:
			return nil, fmt.Errorf("the rejoin is blocked, and continues by itself once this is fixed: %s", r.Reason)
		case r.State != api.RejoinRunning && lasted > unansweredFor:
			return nil, fmt.Errorf("the rejoin has not begun in %v, and begins by itself once the former primary answers: %s", unansweredFor, r.Reason)
		case r.State == api.RejoinBlocked:
		case r.Reason != last.Reason && r.Reason != "":
			shown = time.Now()
			fmt.Fprintln(progress, r.Reason)
		case time.Since(cmp.Or(shown, began)) >= rejoinRepeat:
			shown = time.Now()
			fmt.Fprintf(progress, "%s ... (%v)\n", cmp.Or(r.Reason, "waiting for the former primary"), time.Since(began).Round(time.Second))
		}
		last = r
		if !task.Sleep(ctx, rejoinPoll) {
			return nil, errors.New("interrupted: the rejoin continues; run this command again to see its progress")
		}
	}
}
