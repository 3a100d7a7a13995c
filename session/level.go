package session

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// levelPollInterval is how often awaitLevel checks the feature level.
const levelPollInterval = 50 * time.Millisecond

// awaitLevel waits until a group has the feature level that an endpoint's commands need. If the
// level will not rise soon, it returns an error with the reason.
func (b *Broker) awaitLevel(ctx context.Context, group, level uint64) error {
	if level == 0 || b.o.Level == nil {
		return nil
	}
	for {
		has, held := b.o.Level(group)
		switch {
		case has >= level:
			return nil
		case held != "":
			return notYet(held)
		}
		if !task.Sleep(ctx, levelPollInterval) {
			return notYet("the cluster's upgrade is not finished")
		}
	}
}

func notYet(why string) error {
	return &Error{Code: core.CodeConnectionForced, Text: "this protocol is not available yet: " + why}
}
