package bench

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	shapeTurn  = flag.Duration("turn", 150*time.Millisecond, "how long one broker runs a shape in each round")
	shapeClass = flag.String("class", "confirmed", "the durability class that runs the shapes beside the default one; empty for none")
	atFollower = flag.Bool("at-follower", false, "connect the shapes' clients to a follower of Understudy instead of the leader")
)

// shapeTarget is one column of the comparison: a broker and a type of queue.
type shapeTarget struct {
	name, url string
	arguments amqp.Table // nil except for quorum queues
	null      bool       // it has no declarations
	stores    bool       // it is the minimal broker
}

const (
	classicColumn = "RabbitMQ, classic"
	quorumColumn  = "RabbitMQ, quorum"
	minimalColumn = "Minimal broker"
	durableColumn = "Understudy, `durable`"
)

// shapeRatios are the columns that are compared, if a table has both.
var shapeRatios = []struct{ title, of, to string }{
	{"`durable` ÷ quorum", durableColumn, quorumColumn},
	{"`confirmed` ÷ classic", "Understudy, `confirmed`", classicColumn},
	{"`durable` ÷ minimal", durableColumn, minimalColumn},
}

func minimalTarget(t *testing.T, size int, wrap []string) shapeTarget {
	return shapeTarget{name: minimalColumn, url: startMinimal(t, size, 0, wrap).urls[0], null: true, stores: true}
}

// TestShapes prints a Markdown table of the everyday workloads for each cluster size and disk.
// Without -measure it is a smoke test on one node, without RabbitMQ and Celery.
func TestShapes(t *testing.T) {
	if !*measuring {
		chosen := slices.DeleteFunc(slices.Clone(shapes), func(s shape) bool { return s.name == "celery" })
		t.Log("\n" + shapeTable(t, chosen, []shapeTarget{understudyTarget(t, 1, nil, "durable"), minimalTarget(t, 1, nil)}))
		return
	}
	if !wanted("shapes") {
		return
	}
	var report strings.Builder
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", size), func(t *testing.T) { compareShapes(t, size, &report) })
	}
	fmt.Println(report.String()) // t.Log would indent the tables
}

// compareShapes adds the tables for one cluster size to the report.
func compareShapes(t *testing.T, size int, report *strings.Builder) {
	var rabbits []*harness.RabbitMQ
	if *withRabbit {
		rabbits = harness.StartRabbitMQs(t, size)
	}
	for _, disk := range []struct {
		name, title string
		wrap        []string
	}{
		{"plain", "plain disk", nil},
		{"slow", "syncs 2 ms slower", harness.Delaying("fsync,fdatasync", 2*time.Millisecond)},
	} {
		t.Run(disk.name, func(t *testing.T) {
			others := append(rabbitTargets(rabbits, disk.wrap), minimalTarget(t, size, disk.wrap))
			targets := []shapeTarget{understudyTarget(t, size, disk.wrap, "durable")}
			if *shapeClass != "" {
				targets = append(targets, understudyTarget(t, size, disk.wrap, *shapeClass))
			}
			table := shapeTable(t, shapes, append(targets, others...))
			fmt.Fprintf(report, "\n%d-node cluster, %s; ms per step, medians of %d rounds:\n\n%s", size, disk.title, *rounds, table)
		})
	}
}

// rabbitTargets returns RabbitMQ's columns, after a restart under the wrapper if there is one.
func rabbitTargets(rabbits []*harness.RabbitMQ, wrap []string) []shapeTarget {
	if len(rabbits) == 0 {
		return nil
	}
	for _, r := range rabbits {
		if r.Wrap = wrap; wrap != nil {
			r.Kill9()
			r.Start()
		}
	}
	return []shapeTarget{
		{name: classicColumn, url: rabbits[0].URL},
		{name: quorumColumn, url: rabbits[0].URL, arguments: quorum},
	}
}

// understudyTarget starts a cluster whose default vhost has the durability class.
func understudyTarget(t *testing.T, size int, wrap []string, class string) shapeTarget {
	c := harness.Start(t, harness.Options{Nodes: size, Direct: true, Wrap: always(wrap), FrontEnds: true})
	if class != "durable" {
		must(t, c.Node(1).Put(t.Context(), "/api/global-parameters/placement", fmt.Sprintf(`{"value":{"default":{"sync":%q}}}`, class)))
	}
	harness.Eventually(t, func(ctx context.Context) error {
		list, err := c.Node(1).Command(ctx, "vhosts", "list")
		if err == nil && !strings.Contains(list, class) {
			err = fmt.Errorf("the vhost is not in the class %s:\n%s", class, list)
		}
		return err
	})
	id, _, err := c.WaitLeader(1, harness.Timeout)
	must(t, err)
	if *atFollower {
		id = id%size + 1
	}
	addIdleSessions(t, c.Node(id))
	return shapeTarget{name: "Understudy, `" + class + "`", url: c.Node(id).URL()}
}

// addIdleSessions connects a shovel and a persistent MQTT client, which must not slow the shapes.
func addIdleSessions(t *testing.T, n *harness.Node) {
	const shovel = `{"value":{"src-uri":"amqp://","src-queue":"idle.from","dest-uri":"amqp://","dest-queue":"idle.to"}}`
	must(t, n.Put(t.Context(), "/api/parameters/shovel/%2F/idle", shovel))
	harness.Eventually(t, func(ctx context.Context) error {
		list, err := n.Command(ctx, "shovels", "list")
		if err == nil && !strings.Contains(list, "running") {
			err = fmt.Errorf("the shovel is not running:\n%s", list)
		}
		return err
	})
	_, err := mqttSession{id: "idle", receiveMaximum: 10}.open(t, n.MQTT, "idle")
	must(t, err)
}

// shapeTable measures the shapes on the targets and on a null broker, and returns a Markdown table.
func shapeTable(t *testing.T, chosen []shape, targets []shapeTarget) string {
	var table strings.Builder
	table.WriteString("| Workload | One step |")
	for _, target := range targets {
		fmt.Fprintf(&table, " %s |", target.name)
	}
	table.WriteString(" Null broker |")
	for _, ratio := range shapeRatios {
		fmt.Fprintf(&table, " %s |", ratio.title)
	}
	fmt.Fprintf(&table, "\n|---|---|%s---|\n", strings.Repeat("---|", len(targets)+len(shapeRatios)))
	for _, s := range chosen {
		t.Run(s.name, func(t *testing.T) {
			// A null broker never forgets a consumer, so each shape needs a new one.
			null := shapeTarget{name: "the null broker", url: startNull(t, "0-9-1").urls[0], null: true}
			times := s.measure(t, append(slices.Clone(targets), null))
			fmt.Fprintf(&table, "| %s | %s |", s.name, s.step)
			for _, column := range times {
				fmt.Fprintf(&table, " %s |", medianCell(column))
			}
			byName := map[string][]time.Duration{}
			for i, target := range targets {
				byName[target.name] = times[i]
			}
			for _, ratio := range shapeRatios {
				fmt.Fprintf(&table, " %s |", ratioCell(byName[ratio.of], byName[ratio.to]))
			}
			table.WriteString("\n")
		})
	}
	return table.String()
}

// measure returns, for each target, the median step time of each round. A target that cannot run
// the shape has no rounds.
func (s shape) measure(t *testing.T, targets []shapeTarget) [][]time.Duration {
	timeout := time.NewTimer(harness.Timeout)
	defer timeout.Stop()
	steps := make([]func(), len(targets))
	for i, target := range targets {
		prepare := s.prepare
		if target.stores {
			prepare = s.stored
		} else if target.null {
			prepare = s.floor
		}
		if prepare != nil && (target.arguments == nil || !s.noQuorum) {
			steps[i] = prepare(shapeClient{target, t, timeout.C})
		}
	}
	last := 1
	var turn time.Duration
	if *measuring {
		last = *rounds
		turn = *shapeTurn
	}
	times := make([][]time.Duration, len(targets))
	for round := range last + 1 { // round 0 is the warm-up
		for _, i := range rand.Perm(len(steps)) {
			if steps[i] == nil {
				continue
			}
			timeout.Reset(turn + harness.Timeout)
			if took := timeSteps(steps[i], turn); round > 0 {
				times[i] = append(times[i], took)
			}
		}
	}
	return times
}

// timeSteps repeats a step for the length of a turn, at least once, and returns its median time.
func timeSteps(step func(), turn time.Duration) time.Duration {
	var times []time.Duration
	for began := time.Now(); len(times) == 0 || time.Since(began) < turn; {
		at := time.Now()
		step()
		times = append(times, time.Since(at))
	}
	return medianTime(times)
}

func medianTime(times []time.Duration) time.Duration {
	slices.Sort(times)
	return (times[(len(times)-1)/2] + times[len(times)/2]) / 2
}

func ratioCell(of, to []time.Duration) string {
	if len(of) == 0 || len(to) == 0 {
		return "n/a"
	}
	return fmt.Sprintf("%.2f", float64(medianTime(of))/float64(medianTime(to)))
}

// medianCell formats the median in milliseconds, with at least two significant digits.
func medianCell(times []time.Duration) string {
	if len(times) == 0 {
		return "n/a"
	}
	ms := medianTime(times).Seconds() * 1000
	return fmt.Sprintf("%.*f", max(0, 1-int(math.Floor(math.Log10(ms)))), ms)
}
