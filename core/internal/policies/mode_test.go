package policies

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
)

func mode(fields ...any) (t message.Table) {
	for i := 0; i < len(fields); i += 2 {
		t = t.With(fields[i].(string), fields[i+1])
	}
	return t
}

func TestEachKeyOfAModeComesFromTheFirstDefinitionThatHasIt(t *testing.T) {
	for _, c := range []struct {
		sources        ModeSources
		plain, guarded string // mode, lag and time until it degrades
	}{
		{nil, "async 5000 -1", "sync 5000 0"},
		{ModeSources{mode(KeyConfirm, "async")}, "async 5000 -1", "bounded 5000 0"},
		{ModeSources{mode(KeyOnLoss, "degrade(2m)")}, "async 5000 120000", "sync 5000 120000"},
		{ModeSources{mode(KeyConfirm, "sync"), mode(KeyConfirm, "async", KeyMaxLag, "7ms")}, "sync 7 -1", "sync 7 -1"},
		{ModeSources{mode(KeyConfirm, "bounded", KeyMaxLag, int32(9), KeyOnLoss, "block")}, "bounded 9 -1", "bounded 9 -1"},
	} {
		text := func(x Confirm) string { return fmt.Sprint(x.Mode, x.MaxLag, x.Degrade) }
		if plain, guarded := text(c.sources.Confirm("")), text(c.sources.GuardedConfirm("")); plain != c.plain || guarded != c.guarded {
			t.Errorf("%v: %s, and with automatic failover %s; want %s, and %s", c.sources, plain, guarded, c.plain, c.guarded)
		}
	}
}

func TestAnInvalidModeIsRefused(t *testing.T) {
	if err := CheckConfirm(mode(KeyConfirm, "sync", KeyMaxLag, "1s", KeyOnLoss, "degrade(1s)")); err != nil {
		t.Error(err)
	}
	for _, bad := range []message.Table{
		mode(KeyConfirm, "always"), mode(KeyMaxLag, "0s"), mode(KeyMaxLag, "5h"), mode(KeyMaxLag, int32(0)),
		mode(KeyOnLoss, "degrade(1s"), mode(KeyOnLoss, "1s)"), mode(KeyOnLoss, "degrade(soon)"),
	} {
		if CheckConfirm(bad) == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}
