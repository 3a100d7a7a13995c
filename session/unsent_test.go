package session

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A node of the previous release would stop at the command.
func TestUnsentIsLoggedOnlyFromItsFeatureLevelOn(t *testing.T) {
	for _, level := range []uint64{feature.Floor, uint64(feature.UnsentDeliveriesReturn)} {
		f := &fakeGroup{}
		b := newBroker(f)
		b.o.Level = func(uint64) uint64 { return level }
		attach(t, b, f, &fakeEndpoint{}, 9).Unsent(2, 5)
		if _, logged := f.commands[len(f.commands)-1].(*entry.Unsent); logged != (level > feature.Floor) {
			t.Errorf("at level %d, it is logged: %v", level, logged)
		}
	}
}
