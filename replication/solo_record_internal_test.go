package replication

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// The only voter elects itself for term 5, while its log ends at 10. It restarts when its log ends at 100.
func TestARestartedOnlyVoterKnowsWhichEntriesALearnerCanHave(t *testing.T) {
	greets := func(peer uint64) func(*solo) error {
		return func(s *solo) error {
			_, err := s.greet(peer, 10)
			return err
		}
	}
	nothing := func(*solo) error { return nil }
	damage := func(s *solo) error { return durable.Replace(s.unheard.fs, s.unheard.path, []byte{1, 5, 2, 1}) }
	for _, c := range []struct {
		name            string
		meanwhile       func(*solo) error
		term, committed uint64
		ahead           bool
	}{
		{"the learner has other entries", nothing, 5, 11, true},
		{"the learner was down", nothing, 5, 10, false},
		{"the learner has returned", greets(2), 5, 50, false},
		{"another learner has returned", greets(3), 5, 50, true},
		{"the voter was elected again", func(s *solo) error { return s.lead(6) }, 6, 50, true},
		{"an older release has run", nothing, 6, 50, false},
		{"the group has had other voters", (*solo).stop, 5, 50, false},
		{"the file is damaged", damage, 5, 50, false},
	} {
		disk := vfs.NewMem()
		var before, after solo
		before.begin(10, loadUnheard(disk, "/", 4))
		before.elect([]uint64{2, 3}, true)
		if err := before.lead(5); err != nil {
			t.Fatal(err)
		}
		if err := c.meanwhile(&before); err != nil {
			t.Fatal(err)
		}
		after.begin(100, loadUnheard(disk, "/", c.term))
		if stage, err := after.greet(2, c.committed); err != nil || (stage != soloOff) != c.ahead {
			t.Errorf("%s: stage %d, error %v", c.name, stage, err)
		}
	}
}
