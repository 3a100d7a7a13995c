package sidecartest

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
)

var (
	programs  = flag.Uint64("programs", 8, "the number of random programs")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first program")
)

func undisturbed(_ int, write func()) { write() }

func (s *site) compare(name string, seed uint64, got, want []string) {
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			s.Errorf("%s, with -seed %d -programs 1:\n%s\nthrough the sidecar: %s\ndirectly: %s",
				name, seed, strings.Join(want[:i], ""), got[i], want[i])
			return
		}
	}
}

// sessions counts the sessions that have a connection or a lease.
func (s *site) sessions() (count int) {
	home, _ := s.n.VhostHome("/")
	replica, _ := s.n.Groups().Local(home.Group)
	replica.State.View(func(m *core.View) {
		for _, x := range coretest.Sessions(m, "/") {
			if time.Until(time.UnixMilli(x.ExpiresAt)) < 10*time.Minute {
				count++
			}
		}
	})
	return count
}

func (s *site) awaitSessions(count int) {
	nodetest.Eventually(s.T, "the sessions have ended", func() bool { return s.sessions() <= count })
}

func TestAProgramNoticesNoCut(t *testing.T) {
	const programsOfASite = 25
	rules := map[string]func(*rand.Rand) rule{"input": everyInputFrame, "output": everyOutputFrame, "random frames": randomFrames}
	var resumes uint64
	end := *firstSeed + *programs
	for first := *firstSeed; first < end; first += programsOfASite {
		withSite(t, func(s *site) {
			for seed := first; seed < min(first+programsOfASite, end); seed++ {
				want := s.play(s.direct(), seed, undisturbed)
				for name, newRule := range rules {
					s.relay.set(newRule(rand.New(rand.NewPCG(seed, 2))))
					s.compare("cuts of "+name, seed, s.play(s.address, seed, undisturbed), want)
				}
			}
			resumes += s.sidecar.Stats().Resumes
		})
	}
	t.Logf("%d resumes", resumes)
	if resumes < 2*moves**programs {
		t.Error("too few connections were cut")
	}
}

func TestAProgramNoticesNoChangeOfItsNode(t *testing.T) { noticesNoChange(t, (*site).play) }

func noticesNoChange(t *testing.T, play func(s *site, address string, seed uint64, around func(move int, write func())) []string) {
	withoutOutput := func(s *site, write, operation func()) {
		s.relay.set(unheard)
		write()
		time.Sleep(20 * time.Millisecond)
		operation()
	}
	for name, disturb := range map[string]func(s *site, write func()){
		"restart":    func(s *site, write func()) { withoutOutput(s, write, s.restart) },
		"move":       func(s *site, write func()) { withoutOutput(s, write, s.move) },
		"switchover": func(s *site, write func()) { withoutOutput(s, write, s.switchOver) },
		"failover": func(s *site, write func()) {
			s.failOver(func() {
				write()
				time.Sleep(time.Second)
			})
		},
		"lost declaration": func(s *site, write func()) {
			time.Sleep(lag) // the standby gets the earlier moves
			s.loseTail(write, func() {})
		},
	} {
		for i := range max(*programs/8, 1) {
			seed := *firstSeed + i
			if name == "move" {
				// Such a program has no stream, which cannot move, and one message group, because a move deals new turns.
				seed *= 2
			}
			t.Run(name, func(t *testing.T) {
				withSite(t, func(s *site) {
					once := name == "switchover" || name == "failover"
					loses := name == "lost declaration"
					s.routesAll = loses // afterwards, an unroutable message would close its connection
					if once || loses {  // first, because a named session learns the standby's address
						s.addStandby(name == "failover")
					}
					want := play(s, s.direct(), seed, undisturbed)
					got := play(s, s.address, seed, func(move int, write func()) {
						due := move%10 == int(seed%10) && (!once || move/10 == 2)
						if loses {
							due = move == declaringMove
						}
						if !due || s.alarm.Load() {
							write()
							return
						}
						disturb(s, write)
						s.relay.set(nil)
					})
					if name == "failover" || loses { // it makes a stream's offsets jump
						got, want = withoutOffsets(got), withoutOffsets(want)
					}
					s.compare(name, seed, got, want)
				})
			})
		}
	}
}

var streamOffset = regexp.MustCompile(`\{x-stream-offset [\d*]+}`)

func withoutOffsets(transcript []string) (rest []string) {
	for _, move := range transcript {
		rest = append(rest, streamOffset.ReplaceAllString(move, ""))
	}
	return rest
}
