package sidecartest

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

func appendMove(dst []byte, address string) []byte {
	b := binary.BigEndian.AppendUint32(wire.Begin(dst, wire.FrameMethod, 0), uint32(idMove))
	return wire.End(append(append(b, byte(len(address))), address...), len(dst))
}

// startTwinSidecar starts a sidecar that takes two addresses of the node for two nodes.
func (s *site) startTwinSidecar() {
	twins := map[string]string{"one:5672": "other:5672", "other:5672": "one:5672"}
	s.startSidecar(sidecar.Options{
		URLs:        []string{"one:5672", "other:5672"},
		NoDiscovery: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			nc, err := s.relay.dial(ctx, network, s.settings.AMQP)
			nc.(*link).twin = twins[address]
			return nc, err
		},
	})
}

// suggestingMoves adds suggestions at random places of the output to a rule.
func suggestingMoves(r *rand.Rand, other rule) rule {
	return func(l *link, f *wire.Frame, up bool) verdict {
		if l.open && !up && fromApplication(f) && r.IntN(4) == 0 {
			return suggestMove
		}
		return other(l, f, up)
	}
}

func passAll(*link, *wire.Frame, bool) verdict { return pass }

func TestAProgramNoticesNoMoveToAnotherNode(t *testing.T) {
	withSite(t, func(s *site) {
		s.startTwinSidecar()
		var moves uint64 // a single program may have none, because the sidecar avoids a node after a move that was cut
		for seed := *firstSeed; seed < *firstSeed+max(*programs/2, 1); seed++ {
			want := s.play(s.direct(), seed, undisturbed)
			random := rand.New(rand.NewPCG(seed, 3))
			before := s.sidecar.Stats()
			s.relay.set(suggestingMoves(random, passAll))
			s.compare("moves", seed, s.play(s.address, seed, undisturbed), want)
			after := s.sidecar.Stats()
			moves += after.Resumes - before.Resumes
			if after.Failovers != before.Failovers {
				s.Errorf("moves must not count as failovers: %+v, then %+v", before, after)
			}
			s.relay.set(suggestingMoves(random, randomFrames(random)))
			s.compare("moves and cuts", seed, s.play(s.address, seed, undisturbed), want)
		}
		if moves == 0 {
			s.Errorf("no move has counted as a resume")
		}
	})
}

func TestAConnectionOutlastsAMoveThatFails(t *testing.T) {
	at := func(id wire.ID, v verdict) rule {
		return func(_ *link, f *wire.Frame, _ bool) verdict {
			if methodOf(f) == id {
				return v
			}
			return pass
		}
	}
	for name, c := range map[string]struct {
		newLink rule
		resumes uint64
	}{
		"no greeting":          {at(wire.IDConnectionStart, discard), 0},
		"no answer to a login": {at(wire.IDConnectionTune, discard), 0},
		"a lost hello":         {at(idHello, cutBefore), 0},
		"a lost answer":        {at(idResumed, cutBefore), 1}, // the other node has taken the session
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.startTwinSidecar()
				a := s.application().declare("jobs")
				s.must(a.Confirm(false))
				time.Sleep(time.Second)
				var first, second *link
				s.relay.set(func(l *link, f *wire.Frame, up bool) verdict {
					if first == nil {
						first = l
					} else if l != first && second == nil {
						second = l
					}
					switch {
					case l == first && !up && fromApplication(f):
						return suggestMove
					case l == second:
						return c.newLink(l, f, up)
					}
					return pass
				})
				began := time.Now()
				a.publish("jobs", 0, 20)
				if took, got := time.Since(began), s.sidecar.Stats().Resumes; took > 1500*time.Millisecond || got != c.resumes {
					s.Errorf("the publishes took %v and %d resumes", took, got)
				}
				s.wantNumbers("jobs", 0, 20)
			})
		})
	}
}
