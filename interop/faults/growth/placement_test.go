//go:build interop

package growth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// paced returns the arguments for a number of groups. Without -long, lost nodes are replaced and
// leaders move again after seconds.
func paced(groups int) []string {
	args := []string{"--groups", fmt.Sprint(groups)}
	if !*long {
		args = append(args, "--replace-after-seconds", "4")
	}
	return args
}

// shared checks that nodes 1 to n have their shares of the replicas and the leaders, within 1.
func shared(n int) func([]harness.Group) error {
	return func(groups []harness.Group) error {
		var ids []int
		replicas, leaders := map[int]float64{}, map[int]float64{}
		for _, g := range groups {
			for _, id := range g.Voters {
				replicas[id]++
			}
			leaders[int(g.Leader)]++
		}
		share := float64(len(groups)) / float64(n)
		for id := 1; id <= n; id++ {
			if ids = append(ids, id); math.Abs(replicas[id]-3*share) > 1 || math.Abs(leaders[id]-share) > 1 {
				return fmt.Errorf("by node, the replicas are %v and the leaders %v", replicas, leaders)
			}
		}
		return threeAmong(ids...)(groups)
	}
}

func TestGrowthCase07DataOf096b463MovesOnlyWhenAskedAndNotWhileAMemberIsOld(t *testing.T) {
	all := upgrade.Releases(t)
	old := all[slices.IndexFunc(all, func(r upgrade.Release) bool { return r.Version == "0.2.0" })].Binary(t)
	c := harness.Start(t, harness.Options{Nodes: 5, Spare: 1, Direct: true, Binary: old, Args: []string{"--groups", "5"}})
	o, proxy := operator{t, c.Node(1)}, c.Node(6)
	loads := loadVhosts(t, 3, c.Members()...)
	staysPut := func() {
		t.Helper()
		for end := time.Now().Add(4 * time.Second); time.Now().Before(end); loads.advance() { // the planner runs each second
			groups, err := o.node.Groups(t.Context())
			must(t, err)
			for _, g := range groups {
				if len(g.Voters) != 5 || len(g.Learners) > 0 {
					t.Fatalf("group %d has the voters %v and the learners %v", g.Group, g.Voters, g.Learners)
				}
			}
		}
	}
	proxy.SetBinary(harness.Binary(t))
	for _, n := range c.Members()[:4] {
		must(t, n.Replace(t.Context(), harness.Binary(t)))
	}
	for _, command := range []string{"groups balance on", "groups add", "groups move 1 --from 2", "members drain 2"} {
		o.isRefused(command, "upgrade finish")
	}
	o.isRefused("upgrade finish", "node 5")
	if err := c.JoinProxy(t.Context(), 6); err == nil || !strings.Contains(proxy.LogTail(2000), "upgrade finish") {
		t.Fatalf("a proxy joins while a member is old: %v", err)
	}
	staysPut()

	must(t, c.Node(5).Replace(t.Context(), harness.Binary(t)))
	must(t, harness.Await(harness.Patience, func(context.Context) error { _, err := o.try("upgrade finish"); return err }))
	staysPut()
	if plan := o.run("groups plan"); !strings.Contains(plan, "balancing is off") || !strings.Contains(plan, "remove the replica") {
		t.Errorf("the plan is:\n%s", plan)
	}
	o.run("groups balance on")
	o.settle(3*harness.Patience, shared(5))
	loads.finish()
}

func TestGrowthCase08TwoNodesJoinThreeUnderLoadAndGetTheirShares(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Spare: 2, Direct: true, Args: paced(10)})
	loads := loadVhosts(t, 10, c.Members()...)
	must(t, errors.Join(c.Join(t.Context(), 4), c.Join(t.Context(), 5)))
	operator{t, c.Node(1)}.settle(3*harness.Patience, shared(5))
	if breaks := loads.finish(); breaks > 0 {
		t.Errorf("%d connections ended", breaks)
	}
}

func TestGrowthCase09EachNodeAppliesAndLogsThreeNthsOfTheTotal(t *testing.T) {
	const messages, size = 200, 8 << 10
	for _, n := range []int{3, 5, 7} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: n, Direct: true, Args: paced(n)})
			operator{t, c.Node(1)}.settle(3*harness.Patience, shared(n))
			var publishers []func(count int)
			for i := range n {
				publishers = append(publishers, confirming(t, c.Node(i+1), i, size))
			}
			// counters returns the entries that each node has applied and the bytes that it has
			// logged.
			counters := func() (applied, logged []float64, total float64) {
				must(t, c.Fingerprints(harness.Patience))
				for _, node := range c.Members() {
					groups, err := node.Groups(t.Context())
					metrics, metricsErr := node.Metrics(t.Context())
					must(t, errors.Join(err, metricsErr))
					own := 0.0
					total = 0
					for id, g := range groups {
						if id > 0 && g.Role != "remote" {
							own += metrics[fmt.Sprintf(`understudy_group_applied{group="%d"}`, id)]
						}
						if id > 0 {
							total += float64(g.Applied)
						}
					}
					applied, logged = append(applied, own), append(logged, metrics["understudy_log_written_bytes_total"])
				}
				return applied, logged, total
			}
			appliedBefore, loggedBefore, totalBefore := counters()
			for _, publish := range publishers {
				publish(messages)
			}
			applied, logged, total := counters()
			for i := range n {
				entries, bytes := (applied[i]-appliedBefore[i])/(total-totalBefore), (logged[i]-loggedBefore[i])/float64(n*messages*size)
				t.Logf("node %d applied %.3f of the entries and logged %.3f of the bytes", i+1, entries, bytes)
				if want := 3 / float64(n); math.Abs(entries/want-1) > 0.05 || math.Abs(bytes/want-1) > 0.05 {
					t.Errorf("node %d is more than 5 %% from %.3f", i+1, want)
				}
			}
		})
	}
}

// confirming connects to the i-th vhost, "/" being the first. The result publishes messages to a
// queue there, one at a time.
func confirming(t *testing.T, node *harness.Node, i, size int) (publish func(count int)) {
	t.Helper()
	vhost := ""
	if i > 0 {
		vhost = fmt.Sprint("v", i)
		must(t, harness.MakeVhost("http://"+node.Admin, vhost))
	}
	client, err := amqp.Dial(node.URL() + vhost)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	channel, err := client.Channel()
	must(t, err)
	_, err = channel.QueueDeclare("counted", true, false, false, false, nil)
	must(t, errors.Join(err, channel.Confirm(false)))
	return func(count int) {
		t.Helper()
		for range count {
			confirm, err := channel.PublishWithDeferredConfirm("", "counted", false, false, amqp.Publishing{Body: make([]byte, size)})
			if err != nil || !confirm.Wait() {
				t.Fatalf("a message to vhost %d is not confirmed: %v", i, err)
			}
		}
	}
}

// With -long the lost nodes are replaced after the default five minutes.
func TestGrowthCase10ALostZoneIsReplacedAndItsLeadersReturn(t *testing.T) {
	zones := []string{"a", "b", "c"}
	c := harness.Start(t, harness.Options{Nodes: 6, Direct: true, Zones: zones, Args: paced(6)})
	o, zoneA := operator{t, c.Node(2)}, []*harness.Node{c.Node(1), c.Node(4)}
	must(t, o.node.Put(t.Context(), "/api/global-parameters/placement", `{"value":{"default":{"leaders":["a"]}}}`))
	spread := func(groups []harness.Group) error {
		for _, g := range groups {
			in := map[string]bool{}
			for _, id := range g.Voters {
				in[zones[(id-1)%3]] = true
			}
			if len(in) != 3 || g.Leader%3 != 1 {
				return fmt.Errorf("group %d has the voters %v and the leader %d", g.Group, g.Voters, g.Leader)
			}
		}
		return threeAmong(1, 2, 3, 4, 5, 6)(groups)
	}
	o.settle(3*harness.Patience, spread)
	var publishers []func(count int)
	for i := range 6 {
		publishers = append(publishers, confirming(t, c.Node([]int{2, 3, 5, 6}[i%4]), i, 16))
	}
	loads := loadVhosts(t, 6, c.Node(2), c.Node(3), c.Node(5), c.Node(6))

	lost := time.Now()
	for _, n := range zoneA {
		n.Kill9()
	}
	for _, publish := range publishers {
		publish(1)
	}
	if t.Logf("every group served again after %v", time.Since(lost)); *long && time.Since(lost) > 3*time.Second {
		t.Error("that is more than 3 s")
	}
	o.settle(6*time.Minute-time.Since(lost), threeAmong(2, 3, 5, 6))
	t.Logf("every group had three replicas again after %v", time.Since(lost))
	loads.advance()

	for _, n := range zoneA {
		must(t, n.Start())
	}
	o.settle(3*harness.Patience, spread)
	loads.finish()
}

// Each round kills the origin, the target or the system group's leader at some point of a move.
func TestAMoveEndsOrIsCancelledWhicheverNodeIsKilled(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 4, Direct: true, Args: []string{"--groups", "1", "--replace-after-seconds", "4"}})
	operator{t, c.Node(1)}.settle(harness.Patience, threeAmong(1, 2, 3, 4))
	operator{t, c.Node(1)}.run("groups balance off")
	loads, random := loadVhosts(t, 1, c.Members()...), rand.New(rand.NewPCG(*seed, 0))
	for round := range cmp.Or(*runs, 12) {
		groups, err := c.Node(1).Groups(t.Context())
		must(t, err)
		voters := groups[1].Voters
		from, to := voters[random.IntN(3)], 10-voters[0]-voters[1]-voters[2]
		victim := c.Node([]int{from, to, max(int(groups[0].Leader), 1)}[round%3])
		o := operator{t, c.Node(victim.ID%4 + 1)}
		must(t, harness.Await(harness.Patience, func(context.Context) error {
			_, err := o.try(fmt.Sprintf("groups move 1 %d %d --no-wait", from, to))
			return err
		}))
		time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond) // chooses the step
		victim.Kill9()
		if round%6 >= 3 { // the move must end without the node
			o.settle(harness.Patience, func([]harness.Group) error { return nil })
		}
		loads.advance()
		must(t, errors.Join(victim.Start(), c.WaitReady(harness.Patience)))
		o.settle(harness.Patience, func([]harness.Group) error { return nil })
		if after, _ := o.node.Groups(t.Context()); victim.ID == to && slices.Contains(after[1].Voters, to) && slices.Contains(after[1].Learners, from) {
			o.run("groups move 1 --from %d", from) // it was kept while the new voter was lost
		}
		o.settle(harness.Patience, threeAmong(1, 2, 3, 4))
		must(t, harness.Await(harness.Patience, func(ctx context.Context) error { // node 1 chooses the next move
			mine, err := c.Node(1).Groups(ctx)
			theirs, theirsErr := o.node.Groups(ctx)
			if !slices.Equal(mine[1].Voters, theirs[1].Voters) {
				return errors.New("the nodes disagree about the voters")
			}
			return errors.Join(err, theirsErr)
		}))
	}
	loads.finish()
}

func TestReplaceTakesADeadNodesPlaceWithEitherSettingOfBalancing(t *testing.T) {
	for _, balance := range []string{"on", "off"} {
		t.Run(balance, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 3, Spare: 1, Direct: true, Args: []string{"--groups", "2"}})
			o, loads := operator{t, c.Node(1)}, loadVhosts(t, 2, c.Node(1))
			o.run("groups balance %s", balance)
			c.Node(2).Kill9()
			o.isRefused("members remove 3", "no quorum")
			replaced := make(chan error, 1)
			command := "members replace 2 4=" + c.Node(4).Peer
			go func() { _, err := o.try(command); replaced <- err }()
			must(t, errors.Join(c.Join(t.Context(), 4), <-replaced))
			o.run("%s", command)
			o.settle(harness.Patience, threeAmong(1, 3, 4))
			c.Node(3).Kill9()
			loads.finish()
		})
	}
}

func TestAddedGroupsReachANodeThatWasDownAndAStandby(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, Direct: true, Args: []string{"--groups", "1"}})
	o, down := operator{t, p.Source.Node(1)}, []*harness.Node{p.Source.Node(3), p.Standby.Node(2)}
	for _, n := range down {
		n.Kill9()
	}
	o.run("groups add 2")
	o.run("groups add --total 3")
	operator{t, p.Standby.Node(1)}.isRefused("groups add", "standby")
	loads := loadVhosts(t, 3, p.Source.Node(1), p.Source.Node(2))
	for _, n := range down {
		must(t, errors.Join(n.Start(), harness.Await(harness.Patience, n.WaitReady)))
	}
	loads.finish()
	for _, n := range down {
		operator{t, n}.settle(harness.Patience, func(groups []harness.Group) error {
			if len(groups) != 3 || slices.ContainsFunc(groups, func(g harness.Group) bool { return g.Role == "remote" }) {
				return fmt.Errorf("node %d has the groups %+v", n.ID, groups)
			}
			return threeAmong(1, 2, 3)(groups)
		})
	}
	must(t, p.WaitCaughtUp(harness.Patience))
}
