package timeline

import (
	"context"
	"testing"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestOnlyAnAdministratorInterruptsAndOnlyOtherUsers(t *testing.T) {
	for _, first := range []bool{false, true} {
		for _, second := range []bool{false, true} {
			replay.Test(t, func(t *testing.T) {
				searches := newTurn()
				ctx, leave, _ := searches.take(t.Context(), first)
				context.AfterFunc(ctx, leave)
				if _, _, err := searches.take(t.Context(), second); (err == nil) != (second && !first) {
					t.Errorf("with the administrators %v and %v, the second search gets %v", first, second, err)
				}
			})
		}
	}
}
