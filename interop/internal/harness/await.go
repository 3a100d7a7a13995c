package harness

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// Timeout is the timeout for events that must happen. It is generous, because the host may be busy
// with other work.
const Timeout = 2 * time.Minute

// Await polls until the condition holds, or returns its last error after the timeout.
func Await(timeout time.Duration, condition func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		began := time.Now()
		err := condition(ctx)
		if err == nil {
			return nil
		}
		// A costly condition, such as one that starts a command, must not keep a processor busy.
		pause := min(max(4*time.Since(began), 20*time.Millisecond), 200*time.Millisecond)
		if !task.Sleep(ctx, pause) {
			return errors.Join(fmt.Errorf("not within %v", timeout), err)
		}
	}
}

// Eventually polls a condition for up to Timeout. It ends the test if the condition never holds.
func Eventually(t testing.TB, condition func(ctx context.Context) error) {
	t.Helper()
	if err := Await(Timeout, condition); err != nil {
		t.Fatal(err)
	}
}
