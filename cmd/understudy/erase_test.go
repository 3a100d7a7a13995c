package main

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestAnErasureThatLeavesHeldMessagesFails(t *testing.T) {
	e := api.Erasure{Requested: time.Unix(1, 0), Remaining: []string{"Queue q has expired messages."}}
	var out strings.Builder
	if err := printErasure(&out, e); err != nil || !strings.Contains(out.String(), e.Remaining[0]) || leftByErasure(e) == nil {
		t.Errorf("the erasure succeeds, or does not name the queue: %v, %s", err, &out)
	}
}
