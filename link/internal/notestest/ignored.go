package notestest

import (
	"context"

	"github.com/understudy-mq/understudy/link/wire"
)

// Ignored belongs to a node that reaches all its peers, retains no log, and has no confirms waiting.
type Ignored struct{}

func (Ignored) Done(string)                                                  {}
func (Ignored) Returned(string)                                              {}
func (Ignored) Held(string) *wire.Hold                                       { return nil }
func (Ignored) Hurried(uint64) bool                                          { return false }
func (Ignored) CatchingUp(string)                                            {}
func (Ignored) BackedUp(int64)                                               {}
func (Ignored) JobReported(*wire.Beat)                                       {}
func (Ignored) Called(string)                                                {}
func (Ignored) Reachable(uint64) bool                                        { return true }
func (Ignored) Diverged(context.Context, string, wire.Divergence, bool) bool { return false }
