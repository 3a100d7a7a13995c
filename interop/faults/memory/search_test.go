package memory

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	long     = flag.Bool("long", false, "run all cases of the search, each with a backlog up to the memory alarm")
	seed     = flag.Uint64("seed", 1, "chooses which activities meet which kind of message and cluster")
	limitMiB = flag.Int64("limit", 160, "each node's memory in the search, in MiB")
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(harness.Main(m))
}

// activity has one of its two functions.
type activity struct {
	name    string
	keeps   func(*site) error      // leaves the backlog in place
	empties func(*site, int) error // takes all messages of a queue
}

var activities = []activity{
	{name: "restart", keeps: (*site).restart},
	{name: "backup", keeps: (*site).backUp},
	{name: "replica", keeps: (*site).addReplica},
	{name: "standby", keeps: (*site).addStandby},
	{name: "traffic", keeps: (*site).passTraffic},
	{name: "policy", keeps: (*site).setPolicy},
	{name: "drain", empties: (*site).consume},
	{name: "dead-letter", empties: (*site).deadLetter},
	{name: "purge", empties: (*site).purge},
}

// step has activities that run at the same time.
type step []activity

func (s step) String() string {
	var names []string
	for _, a := range s {
		names = append(names, a.name)
	}
	return strings.Join(names, "+")
}

// steps returns each activity alone and in each pair, in a random order.
func steps() (keeping, emptying []step) {
	var all []step
	for i, a := range activities {
		all = append(all, step{a})
		for _, b := range activities[i+1:] {
			all = append(all, step{a, b})
		}
	}
	for _, i := range rand.New(rand.NewPCG(*seed, 0)).Perm(len(all)) {
		if slices.ContainsFunc(all[i], func(a activity) bool { return a.empties != nil }) {
			emptying = append(emptying, all[i])
		} else {
			keeping = append(keeping, all[i])
		}
	}
	return keeping, emptying
}

// run runs a step. Two activities that empty queues take half of them each.
func (s *site) run(x step) {
	var work []func() error
	var empty []func(*site, int) error
	for _, a := range x {
		switch {
		case a.empties != nil:
			empty = append(empty, a.empties)
		case a.name == "restart" && len(x) > 1:
			work = append(work, func() error {
				<-time.After(2 * time.Second) // into the other activity
				return s.restart()
			})
		default:
			work = append(work, func() error { return a.keeps(s) })
		}
	}
	if empty != nil {
		work = append(work, func() error { return eachQueue(func(q int) error { return empty[q%len(empty)](s, q) }) })
	}
	begin := time.Now()
	err := together(work...)
	s.t.Logf("%v: %d MiB, %.0f s", x, s.checkPeak(x.String()), time.Since(begin).Seconds())
	must(s.t, err)
}

type layout struct {
	name    string
	members int
	standby bool
}

var layouts = []layout{{"one-node", 1, false}, {"three-nodes", 3, false}, {"with-standby", 1, true}}

// Each case fills a cluster once, and then takes two steps. Together the cases have every step, and
// every kind of message in every layout.
func TestANodeHandlesWhateverItHasAdmitted(t *testing.T) {
	if !*long {
		runCase(t, withDeadLetters, layouts[0], 20*keys, activities[:1], activities[1:6], activities[6:])
		return
	}
	keeping, emptying := steps()
	for i := range max(len(keeping), len(emptying), len(kinds)*len(layouts)) {
		k, l := kinds[i%len(kinds)], layouts[i/len(kinds)%len(layouts)]
		first, second := keeping[i%len(keeping)], emptying[i%len(emptying)]
		t.Run(fmt.Sprint(l.name, ",", k.name, ",", first, ",", second), func(t *testing.T) {
			runCase(t, k, l, math.MaxInt, first, second)
		})
	}
}

func runCase(t *testing.T, k kind, l layout, messages int, steps ...step) {
	s := startSite(t, k, l.members, *limitMiB<<20)
	if l.members > 1 {
		must(t, s.pair.Source.StopBalancing(t.Context()))
	}
	if l.standby {
		must(t, s.addStandby())
	}
	must(t, s.fill(messages))
	t.Logf("%d messages: %d MiB", s.confirmed, s.checkPeak("fill"))
	for _, x := range steps {
		s.run(x)
	}
	must(t, s.pair.Source.Fingerprints(harness.Timeout))
	if s.pair.Standby.Node(1).Running() {
		must(t, s.pair.WaitEqual(timeout))
	}
	s.checkPeak("catching up")
}
