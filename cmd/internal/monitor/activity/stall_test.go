package activity

import (
	"context"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestWorkEndsOnlyWhenItsProgressStops(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		parent, cancel := WithStallTimeout(t.Context(), time.Hour)
		defer cancel()
		child := Sample(t.Context(), 10*time.Minute, func() { Note(parent, "working") })
		for range 24 * 60 {
			time.Sleep(time.Minute)
			Note(child, "working")
		}
		stopped := time.Now()
		<-parent.Done()
		if waited := time.Since(stopped); waited != time.Hour {
			t.Errorf("the context ended %v after the last progress: %v", waited, context.Cause(parent))
		}
	})
}
