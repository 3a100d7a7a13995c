//go:build interop

package stacks

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

var (
	only     = flag.String("only", "", "run only these stacks, such as spring,aiopika")
	replicas = flag.Int("replicas", 1, "the number of processes in each role")
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOrdinaryApplicationsLoseAndRepeatNothingInPlannedFaults(t *testing.T) {
	d := deployment{replicas: *replicas, callSeconds: 5, route: throughBalancer}
	selected := install(t)
	columns := map[string][]cell{}
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			columns[f.name] = d.meet(t, f, selected)
			for i, c := range columns[f.name] {
				killed := cell{crashes: c.crashes} // if -run leaves the kill out
				if column := columns[killFault]; column != nil {
					killed = column[i]
				}
				if found := violations(selected[i].excuse(c), killed); f.planned && len(found) > 0 {
					t.Errorf("%s %s. Its output:\n%s", selected[i].name, strings.Join(found, ", and "), c.output)
				} else if c.stuck != nil {
					t.Logf("%s does not recover: %v. Its output:\n%s", selected[i].name, c.stuck, c.output)
				}
			}
		})
	}
	t.Log(table(selected, columns))
}

// throughBalancer connects a process to HAProxy, through a logging proxy if frames are to be logged.
func throughBalancer(t *testing.T, s *sites) string {
	if os.Getenv("INTEROP_FRAMES") != "" {
		return programs.Forward(t, "127.0.0.1:0", s.balancer)
	}
	return s.balancer
}

func install(t *testing.T) (selected []installed) {
	for _, s := range stacks {
		if *only == "" || slices.Contains(strings.Split(*only, ","), s.id) {
			selected = append(selected, installed{s, s.install(t)})
		}
	}
	if len(selected) == 0 {
		t.Fatalf("-only=%s names no stack: use the ids in catalog_test.go", *only)
	}
	return selected
}

// meet takes the stacks through a fault, and returns a cell for each.
func (d deployment) meet(t *testing.T, f fault, selected []installed) []cell {
	s := startSites(t)
	apps := d.startAll(t, s, selected)
	if f.slow {
		s.holdDelivery(t)
	}
	beginCounting(t, apps, s.serving)
	f.cause(s, t)
	return settleAll(apps, s.serving)
}

func (d deployment) startAll(t *testing.T, s *sites, selected []installed) (apps []*application) {
	for _, stack := range selected {
		a := d.start(t, s, stack)
		apps = append(apps, a)
		if err := a.awaitProgress(); err != nil { // starting all at once would overload a small host
			t.Fatalf("%s does not start: %v. Its output:\n%s", a.name, err, a.ledger.count(nil).output)
		}
	}
	return apps
}

// beginCounting checks that the applications work, and forgets the errors of their start.
func beginCounting(t *testing.T, apps []*application, n *harness.Node) {
	for i, c := range settleAll(apps, n) {
		if found := violations(c, cell{}); len(found) > 0 {
			t.Fatalf("before the fault, %s %s. Its output:\n%s", apps[i].name, strings.Join(found, ", and "), c.output)
		}
		apps[i].ledger.begin()
	}
}

// excuse removes the loss that the manual admits. A publisher with php-amqplib never reads the broker's close, and
// continues until a write fails. It would lose 30 jobs if the broker did not read on for three seconds.
func (s stack) excuse(c cell) cell {
	const lastJobs = 15
	if s.id == "php" && len(c.lost) <= *replicas*lastJobs {
		c.lost = nil
	}
	return c
}

// violations describes what a planned fault must not do to a stack, given the stack's cell for a kill.
func violations(c, killed cell) (found []string) {
	if c.stuck == nil && len(c.lost) > 0 {
		found = append(found, fmt.Sprint("lost the jobs ", c.lost))
	}
	if len(c.repeated) > 0 {
		found = append(found, fmt.Sprint("repeated the jobs ", c.repeated))
	}
	if c.stuck != nil && killed.stuck == nil {
		found = append(found, fmt.Sprint("is stuck: ", c.stuck))
	}
	if c.crashes > 0 && killed.crashes == 0 {
		found = append(found, "crashed")
	}
	return found
}

// table returns the cells in Markdown.
func table(selected []installed, columns map[string][]cell) string {
	rows := []string{"| Stack |", "|---|"}
	for _, s := range selected {
		rows = append(rows, "| "+s.name+" |")
	}
	for _, f := range faults {
		if columns[f.name] == nil {
			continue
		}
		rows[0] += " " + f.name + " |"
		rows[1] += "---|"
		for i, c := range columns[f.name] {
			rows[2+i] += " " + c.String() + " |"
		}
	}
	return "crashes / exceptions / lost jobs / repeated jobs / RPC timeouts\n" + strings.Join(rows, "\n")
}
