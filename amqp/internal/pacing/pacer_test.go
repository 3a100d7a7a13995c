package pacing

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

var epoch = time.Unix(1, 0)

// Whatever a client did before, it may stop sending at any moment. After one read timeout, all its
// bytes must be read and all its commands submitted. No delay may exceed those listed in doc.go.
func TestOneTimeoutReleasesEverythingAfterAnyTraffic(t *testing.T) {
	var lingered, marked, paused bool
	for seed := range uint64(200) {
		r, s := rand.New(rand.NewPCG(seed, 0)), newSocket(true)
		size := 1 << (6 + r.IntN(10))
		gap := time.Microsecond << r.IntN(10)
		window := uint64(1) << r.IntN(11)
		backlog := uint32(r.IntN(2) * r.IntN(throttleBacklogMax))
		for range 1 + r.IntN(5000) {
			s.now = s.now.Add(time.Duration(r.Int64N(int64(2 * gap))))
			s.Published()
			s.EndBurst(s.now)
			pause := s.read(Read{Bytes: size}).Pause
			if s.linger.published-s.linger.answered.Load() >= window {
				n := s.linger.submitted - s.linger.answered.Load()
				s.Observe([]session.Event{{Kind: core.EffectConfirmed, Count: uint32(n), Messages: backlog}})
			}
			wait := s.BeforeRead()
			if pause > 24*time.Millisecond || wait > 1750*time.Microsecond {
				t.Fatalf("seed %d: a pause of %v and a timeout of %v", seed, pause, wait)
			}
			if wait == 0 && (s.mark > 1 || s.linger.waiting()) {
				t.Fatalf("seed %d: no timeout with a mark of %d, or while publishes linger", seed, s.mark)
			}
			s.now, paused = s.now.Add(pause), paused || pause > 0
		}
		lingered, marked = lingered || s.linger.waiting(), marked || s.mark > 1
		if s.read(Read{TimedOut: true}).EndBurst {
			s.EndBurst(s.now)
		}
		if s.mark != 1 || s.linger.waiting() || s.BeforeRead() != 0 {
			t.Fatalf("seed %d: after a timeout the mark is %d, lingering: %v", seed, s.mark, s.linger.waiting())
		}
	}
	if !lingered || !marked || !paused {
		t.Errorf("the traffic misses a heuristic: linger %v, lowWater %v, throttle %v", lingered, marked, paused)
	}
}

func TestTimeIsPassedInAndAllDelaysAreInOneFile(t *testing.T) {
	clock := regexp.MustCompile(`time\.(Now|Since|Until|Sleep|After|NewTimer|NewTicker)`)
	delay := regexp.MustCompile(`time\.((Nano|Micro|Milli)second|Minute)|[=*] time\.Second`)
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no sources: %v", err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		switch {
		case err != nil:
			t.Fatal(err)
		case strings.HasSuffix(name, "_test.go"):
		case clock.Match(text):
			t.Errorf("%s uses %s", name, clock.Find(text))
		case delay.Match(text) != (name == "tuning.go"):
			t.Errorf("%s: delays belong in tuning.go and nowhere else", name)
		}
	}
}
