package policies_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	confirm = policies.KeyConfirm
	maxLag  = policies.KeyMaxLag
	onLoss  = policies.KeyOnLoss
)

func mode(fields ...any) (t message.Table) {
	for i := 0; i < len(fields); i += 2 {
		t = t.With(fields[i].(string), fields[i+1])
	}
	return t
}

func TestEachKeyOfAModeComesFromTheFirstDefinitionThatHasIt(t *testing.T) {
	for _, c := range []struct {
		sources        policies.ModeSources
		plain, guarded string // mode, lag and time until it degrades
	}{
		{nil, "async 5000 -1", "sync 5000 0"},
		{policies.ModeSources{mode(confirm, "async")}, "async 5000 -1", "bounded 5000 0"},
		{policies.ModeSources{mode(onLoss, "degrade(2m)")}, "async 5000 120000", "sync 5000 120000"},
		{policies.ModeSources{mode(confirm, "sync"), mode(confirm, "async", maxLag, "7ms")}, "sync 7 -1", "sync 7 -1"},
		{policies.ModeSources{mode(confirm, "bounded", maxLag, int32(9), onLoss, "block")}, "bounded 9 -1", "bounded 9 -1"},
	} {
		text := func(x policies.Confirm) string { return fmt.Sprint(x.Mode, x.MaxLag, x.Degrade) }
		if plain, guarded := text(c.sources.Confirm("")), text(c.sources.GuardedConfirm("")); plain != c.plain || guarded != c.guarded {
			t.Errorf("%v: %s, and with automatic failover %s; want %s, and %s", c.sources, plain, guarded, c.plain, c.guarded)
		}
	}
}

func TestAnInvalidModeIsRefused(t *testing.T) {
	if err := policies.CheckConfirm(mode(confirm, "sync", maxLag, "1s", onLoss, "degrade(1s)")); err != nil {
		t.Error(err)
	}
	for _, bad := range []message.Table{
		mode(confirm, "always"), mode(maxLag, "0s"), mode(maxLag, "5h"), mode(maxLag, int32(0)),
		mode(onLoss, "degrade(1s"), mode(onLoss, "1s)"), mode(onLoss, "degrade(soon)"),
	} {
		if policies.CheckConfirm(bad) == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}
