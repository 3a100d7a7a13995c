package simulation

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
)

func TestThePrimaryRefusesToRejoinItsStandbyOrItsFencedPredecessor(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := newDisaster(w, repertoire{sizes: smallPairs[:1], manual: 100})
		former, promoted := d.Sites[0], d.Sites[1]
		refuses := func(s *Site) {
			for _, seed := range []bool{false, true} {
				d.observeAll()
				if err := d.rejoinOffline(s, seed); !errors.Is(err, standby.ErrNoPrimary) {
					d.Errorf("the rejoin of the primary %s with --seed=%v returns %v", s.Name, seed, err)
				}
				d.Await("the primary is ready", func() error { return d.Operator.Ready(s.Nodes...) })
			}
		}
		refuses(former)
		d.Await("the standby is promoted", func() error { return d.say(promoted.Nodes[0], "standby promote --force") })
		d.Await("the former primary is fenced", func() error {
			if l, _ := d.observe(former.Nodes[0]); !l.Fenced { // a node that does not answer is asked again
				return errors.New("it is not fenced")
			}
			return nil
		})
		refuses(promoted)
	})
}
