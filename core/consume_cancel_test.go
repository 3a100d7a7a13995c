package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

func TestAnActiveConsumerContinuesWhenItsSuccessorIsCancelled(t *testing.T) {
	x := newTenant(t, levelGuards)
	quorumQueue(x, table("x-queue-type", "quorum", "x-single-active-consumer", true))
	inFlight(x, 1)
	x.do(&entry.Consume{Ref: ref, Queue: nth(0), Tag: "successor", Arguments: table("x-priority", int32(1))})
	publishToFirst(x, 1)
	x.wantReady(1, 0)
	x.do(&entry.Cancel{Ref: ref, Tag: "successor"})
	x.wantReady(0, 0)
}
