package session

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/core"
)

// levelLook is the time between looks whether a feature level has been raised.
const levelLook = 50 * time.Millisecond

// awaitLevel waits until a group has the feature level that an endpoint's commands need. Where it
// is not raised soon, the client is told why.
func (b *Broker) awaitLevel(ctx context.Context, group, level uint64) error {
	if level == 0 || b.level == nil {
		return nil
	}
	for {
		has, held := b.level(group)
		switch {
		case has >= level:
			return nil
		case held != "":
			return notYet(held)
		}
		select {
		case <-time.After(levelLook):
		case <-ctx.Done():
			return notYet("the cluster's upgrade is not finished")
		}
	}
}

func notYet(why string) error {
	return &Error{Code: core.CodeConnectionForced, Text: "this protocol is not available yet: " + why}
}
