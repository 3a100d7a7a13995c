package core_test

import (
	"math"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// A node that gains a replica applies entries whose effects it has already taken from its feed.
func TestAMutedReplicaDoesNotRepeatAFedConfirm(t *testing.T) {
	d := newFragment(t)
	d.Batch(1, &entry.ConfirmSelect{Ref: ref})
	d.Checkpoint()
	muted := d.Loaded()
	fed := d.Batch(1, publish("once"))

	fx := &core.Effects{Node: math.MaxUint64, Voters: []uint64{2}, List: fed}
	feeds := core.Feeds{Self: 1}
	feeds.Begin(fx)
	if err := muted.Apply(d.Index, d.Data, fx); err != nil {
		t.Fatal(err)
	}
	feeds.Separate(muted, d.Index, fx)
	if len(fx.List) != 1 || fx.List[0].Kind != core.EffectConfirmed || fx.List[0].Count != 1 {
		t.Fatalf("one publish has the effects %+v", fx.List)
	}
}
