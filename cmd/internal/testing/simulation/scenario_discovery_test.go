package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/lastbackup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/replication/durable"
)

func TestNodesThatDiscoverEachOtherFormOneCluster(t *testing.T) {
	sources := []source{byList, byOrdinals, byDNS, byConsul, byList, byOrdinalsAlone, byDNSAndSize}
	RunVariants(t, len(sources), func(w *World) {
		random := w.Random("scenario")
		by := sources[w.seed%uint64(len(sources))]
		s := w.addDiscoveringSite(Pick(random, []int{2, 3, 3, 3, 3, 3, 4, 5}), by)
		s.disturb(random, 2*len(s.Nodes)+random.IntN(6))
		s.awaitOneCluster()
		if len(s.Nodes) < 3 {
			return
		}
		Pick(random, s.Nodes).storeWork(3)
		lost := Pick(random, []*Node{s.Nodes[0], Pick(random, s.Nodes)})
		lost.PowerOff()
		// Without a size, a first node that reaches no other for long must assume that it is the only one.
		if by.name != byOrdinalsAlone.name {
			lost.replaceDisk()
			heal := w.Network.Partition([]string{lost.Name}, Names(s.without(lost)))
			lost.Start()
			time.Sleep(Between(random, 0, 30*time.Second))
			heal()
			s.disturb(random, random.IntN(3))
			s.awaitOneCluster()
			lost = Pick(random, s.without(lost))
			lost.PowerOff()
		}
		s.without(lost)[0].awaitWork(3)
		s.wantOneClusterServed()
	})
}

// disturb starts, crashes and separates the nodes at random. In the end all run and reach each other.
func (s *Site) disturb(random *rand.Rand, events int) {
	pauses := []time.Duration{10 * time.Millisecond, 300 * time.Millisecond, time.Second, 8 * time.Second, 40 * time.Second}
	heal := func() {}
	for range events {
		switch n := Pick(random, s.Nodes); {
		case random.IntN(4) == 0:
			heal()
			other := Pick(random, s.Nodes)
			side := slices.Compact([]*Node{n, other})
			s.world.Eventf("%v are separated from the other nodes", Names(side))
			heal = s.world.Network.Partition(Names(side), Names(s.without(side...)))
		case !n.Running():
			n.Start()
		default:
			Pick(random, []func(){n.Kill, n.Crash, n.PowerOff, n.Stop})()
			if random.IntN(2) == 0 {
				n.Start()
			}
		}
		time.Sleep(Between(random, 0, Pick(random, pauses)))
	}
	s.world.Eventf("the nodes reach each other")
	heal()
	s.Start()
}

func (s *Site) without(nodes ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return slices.Contains(nodes, n) })
}

// awaitOneCluster waits until the nodes are ready, are the only members of one cluster, and every group
// has as many voters as it can use.
func (s *Site) awaitOneCluster() {
	s.world.Await("the nodes are one cluster with replicated groups", func() error {
		s.wantOneClusterServed()
		if err := s.world.Operator.Ready(s.Nodes...); err != nil {
			return err
		}
		for _, n := range s.Nodes {
			var cluster api.Cluster
			var groups []api.Group
			operator := s.world.Operator
			if err := errors.Join(operator.Get(n, "/api/cluster", &cluster), operator.Get(n, "/api/groups", &groups)); err != nil {
				return err
			}
			if len(cluster.Members) != len(s.Nodes) || !cluster.ReachedTargetSize() {
				return fmt.Errorf("%s reports %+v", n.Name, cluster)
			}
			if i := slices.IndexFunc(groups, func(g api.Group) bool { return len(g.Voters) < min(len(s.Nodes), 3) }); i >= 0 {
				return fmt.Errorf("%s reports the group %+v", n.Name, groups[i])
			}
		}
		return nil
	})
}

// wantOneClusterServed ends the run if two clusters have ever admitted clients. Nodes that join by a
// script begin as separate brokers.
func (s *Site) wantOneClusterServed() {
	var clusters []any
	for id := range s.served.Range {
		clusters = append(clusters, id)
	}
	if plan := s.Nodes[0].Config.RabbitMQ.Formation(); len(clusters) > 1 && (plan == nil || plan.Size != 1) {
		s.world.Must("one cluster serves", fmt.Errorf("the clusters %v have admitted clients", clusters))
	}
}

// awaitWork waits until the node has the messages of storeWork.
func (n *Node) awaitWork(messages int) {
	n.awaitText("/api/queues/%2F/work", fmt.Sprintf(`"messages":%d,`, messages))
}

func TestAFirstNodeWithoutPeersPassesHealthChecksButIsNotReady(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(3, byList)
		first := s.Nodes[0]
		first.Start()
		for range 2 {
			w.Await("the node answers", func() error { return first.shows("/api/healthchecks/node", true) })
			time.Sleep(30 * time.Second)
			w.Must("readiness", first.shows("/health/ready", false, "should have peers", "nodes found: 1 of 3", "a2:7400"))
			w.Must("the problem", first.shows("/api/problems", true, api.ProblemAlone))
			cluster := mustGet[api.Cluster](first, "/api/cluster")
			if _, served := s.served.Load(cluster.ID); served || cluster.ReachedTargetSize() {
				w.Errorf("a node without peers serves: %+v", cluster)
			}
			first.Crash()
			first.Start()
		}
		s.Nodes[1].Start()
		w.Await("a majority serves", func() error { return w.Operator.Ready(s.Nodes[:2]...) })
		w.Must("the operator's probe", first.shows("/api/health/checks/reached-target-cluster-size", false, "2 of 3 nodes"))
		s.Start()
		s.awaitOneCluster()
	})
}

func TestANodeWithMessagesKeepsThemWhenDiscoveryFindsAnotherCluster(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(3, byList)
		single := s.Nodes[2]
		plan := single.Config.RabbitMQ.Formation()
		listed := *plan
		plan.Nodes = nil
		plan.Size = 1
		single.Start()
		w.Await("the single node serves", func() error { return w.Operator.Ready(single) })
		single.storeWork(2)
		single.Stop()
		*plan = listed
		s.Nodes[0].Start()
		s.Nodes[1].Start()
		w.Await("the others serve", func() error { return w.Operator.Ready(s.Nodes[:2]...) })
		single.Start()
		w.Await("the node reports the others", func() error { return single.shows("/health/ready", false, "another cluster") })
		single.awaitWork(2)
	})
}

// control sends a request to the node's socket, as rabbitmqctl does. It repeats the request while the
// node is unavailable.
func (n *Node) control(method, path string, to api.Joining) (err error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return n.process.host.DialContext(ctx, "unix", dataDir+"/"+datadir.SocketFile)
	}
	web := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	body, _ := json.Marshal(to) // it has only a text
	for end := time.Now().Add(Timeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		r, _ := http.NewRequest(method, "http://localhost"+path, bytes.NewReader(body)) // the URL is valid
		r.Header.Set("Content-Type", "application/json")
		answer, text, failure := adminclient.Send(web, r)
		switch {
		case failure != nil:
			err = failure
		case answer.StatusCode/100 == 2:
			return nil
		case answer.StatusCode == http.StatusConflict:
			return fmt.Errorf("%s", text)
		default:
			err = fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
		}
	}
	return err
}

// runJoinScript runs stop_app, optionally reset, join_cluster and start_app.
func (n *Node) runJoinScript(first *Node, reset bool) error {
	n.world.Eventf("%s runs the script that joins %s", n.Name, first.Name)
	to := api.Joining{Node: first.rabbitName()}
	err := errors.Join(n.control(http.MethodPost, api.StopPath, to), n.control(http.MethodGet, api.StopPath, to))
	if reset {
		err = errors.Join(err, n.control(http.MethodPost, api.ResetPath, to))
	}
	return errors.Join(err, n.control(http.MethodPost, api.JoinPath, to), n.control(http.MethodPost, api.StartPath, to))
}

func TestScriptsWithJoinClusterFormOneClusterAtEveryStart(t *testing.T) {
	RunVariants(t, 2, func(w *World) {
		random := w.Random("scenario")
		s := w.addDiscoveringSite(3, byScript)
		first := s.Nodes[0]
		startAll := func() {
			s.Start()
			var scripts sync.WaitGroup
			for _, n := range s.without(first) {
				delay := Between(random, 0, Pick(random, []time.Duration{time.Millisecond, 2 * time.Second}))
				scripts.Go(func() {
					time.Sleep(delay)
					if err := n.runJoinScript(first, w.seed%2 == 0); err != nil {
						w.Errorf("the script of %s: %v", n.Name, err)
					}
				})
			}
			scripts.Wait()
			s.awaitOneCluster()
		}
		first.Start()
		w.Await("the first node serves", func() error { return w.Operator.Ready(first) })
		first.storeWork(3)
		startAll()
		for _, n := range s.Nodes {
			Pick(random, []func(){n.Kill, n.Stop})()
		}
		startAll()
		for _, lost := range []*Node{s.Nodes[2], first} { // the first node runs no script, so the members must find it
			lost.PowerOff()
			s.Nodes[1].awaitWork(3)
			lost.replaceDisk()
			lost.Start()
			if lost != first {
				w.Must("the script", lost.runJoinScript(first, true))
			}
			s.awaitOneCluster()
		}
		first.awaitWork(3)
	})
}

func TestTheAuditLogRecordsOnceThatANodeHasLeftItsCluster(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(2, byScript)
		s.Start()
		w.AwaitReady()
		first := s.Nodes[0]
		joiner := s.Nodes[1]
		for range 2 { // the second time, the node stays in its cluster
			w.Must("the script", joiner.runJoinScript(first, true))
			s.awaitOneCluster()
			events := mustGet[[]api.AuditLine](joiner, "/api/audit")
			var departures []string
			for _, e := range events {
				if e.Event == "cluster_left" {
					departures = append(departures, e.Text)
				}
			}
			if !slices.Equal(departures, []string{"to join: " + first.Config.Peer}) {
				w.Errorf("the audit log has %+v", events)
			}
		}
	})
}

func TestAJoiningNodeDoesNotPassOnTheBackupTimeOfItsFormerCluster(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(2, byScript)
		s.Start()
		w.AwaitReady()
		joiner := s.Nodes[1]
		joiner.Stop()
		record := fmt.Appendf(nil, `{"until":%d}`, time.Now().UnixMilli())
		w.Must("record a backup", durable.Replace(joiner.disk, dataDir+"/"+lastbackup.File, record))
		joiner.Start()
		joiner.awaitText("/api/cluster", "backup_age_seconds")
		w.Must("the script", joiner.runJoinScript(s.Nodes[0], false))
		s.awaitOneCluster()
		for _, n := range s.Nodes {
			if age := mustGet[api.Cluster](n, "/api/cluster").BackupAge; age != nil {
				w.Errorf("%s reports a backup from %v seconds ago, but its cluster has none", n.Name, *age)
			}
		}
	})
}

func TestANodeWithAMessageIsNeitherResetNorJoined(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(2, byScript)
		s.Start()
		w.AwaitReady()
		holder := s.Nodes[1]
		for _, queueType := range []string{"classic", "stream"} {
			client := holder.openClient("")
			client.declare(queueType, "work")
			client.store("work", "the only copy")
			holder.Kill()
			holder.Start() // the script does not wait until the node has read its log
			if err := holder.runJoinScript(s.Nodes[0], true); strings.Count(fmt.Sprint(err), "holds messages") != 2 {
				w.Errorf("with a message in a %s queue, reset and join_cluster answered: %v", queueType, err)
			}
			holder.awaitWork(1)
			if err := holder.submit(http.MethodDelete, "/api/queues/%2F/work", ""); !strings.Contains(fmt.Sprint(err), "503") {
				w.Errorf("a node that is still starting has answered: %v", err)
			}
			holder.awaitSubmit(http.MethodDelete, "/api/queues/%2F/work", "")
		}
		w.Must("the script on the emptied node", holder.runJoinScript(s.Nodes[0], true))
		s.awaitOneCluster()
		if left, err := holder.disk.List(dataDir + "/" + datadir.LeftDir); len(left) != 1 {
			w.Errorf("the former data was not kept: %v, %v", left, err)
		}
	})
}
