package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/founding"
)

// harmedSite is a cluster with the same messages in a queue and a stream, whose volumes are harmed at once.
type harmedSite struct {
	*Site
	confirmed []string
}

func (s *harmedSite) store() {
	c := s.contact().openClient("")
	defer hangUp(c.conn)
	c.declare("quorum", "work")
	c.declare("stream", "events")
	for range 10 {
		body := fmt.Sprint(len(s.confirmed), strings.Repeat(".", 1000))
		c.store("work", body)
		c.store("events", body)
		s.confirmed = append(s.confirmed, body)
	}
}

// strike harms the volumes of the victims. The first one keeps some of its data if no other node does,
// because a cluster cannot know that all its volumes are empty or older.
func (s *harmedSite) strike(victims []*Node, random *rand.Rand) {
	var changes []func()
	for i, n := range victims {
		harms := slices.Concat(volumeHarms, []volumeHarm{emptiedVolume, olderVolume})
		if i == 0 && len(victims) == len(s.Nodes) {
			harms = fileHarms
		}
		changes = append(changes, Pick(random, harms)(n, random))
	}
	s.store()
	time.Sleep(3 * time.Second) // docs/guarantees.md excepts the last second
	if len(victims) == len(s.Nodes) {
		time.Sleep(time.Minute) // the nodes save each other's positions
	}
	for i, n := range victims {
		Pick(random, []func(){n.Stop, n.Kill, n.PowerOff})()
		changes[i]()
		n.MayRefuse = true
	}
	s.Start()
	time.Sleep(2 * founding.Timeout)
}

// deliversAll reports whether a node delivers exactly the confirmed messages. It acknowledges none.
func (s *harmedSite) deliversAll(n *Node) bool {
	return s.world.Operator.Ready(n) == nil && slices.Equal(n.browse("work", nil), s.confirmed) &&
		slices.Equal(n.browse("events", amqp.Table{"x-stream-offset": "first"}), s.confirmed)
}

// browse returns the bodies that a consumer receives until an error or a pause.
func (n *Node) browse(queue string, arguments amqp.Table) (bodies []string) {
	conn, err := n.dialAMQP("", nil)
	if err != nil {
		return nil
	}
	defer time.AfterFunc(noticeTime, func() { hangUp(conn) }).Stop()
	defer hangUp(conn)
	channel, err := conn.Channel()
	if err != nil || channel.Qos(1000, 0, false) != nil {
		return nil
	}
	deliveries, err := channel.Consume(queue, "", false, false, false, false, arguments)
	if err != nil {
		return nil
	}
	for d := range deliveries {
		bodies = append(bodies, string(d.Body))
	}
	return bodies
}

// firstComplaint returns the error with which a node has exited or refuses requests, or its first problem.
func (n *Node) firstComplaint() string {
	if n.process.abandoned.Load() {
		return *n.process.advice.Load()
	}
	var problems []api.Problem
	if err := n.world.Operator.Get(n, "/api/problems", &problems); err != nil {
		return err.Error()
	}
	for _, p := range problems {
		if p.Severity == api.Critical || p.ID == api.ProblemWritesLost {
			return fmt.Sprint(p)
		}
	}
	return ""
}

func TestWrongVolumesOnAMajorityLoseNothingSilently(t *testing.T) {
	Run(t, 6, func(w *World) {
		random := w.Random("volumes")
		s := harmedSite{Site: startSiteOfGroups(w, 3, 1)}
		s.store()
		nodes := slices.Clone(s.Nodes)
		random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		victims := nodes[:2+random.IntN(2)]
		s.strike(victims, random)
		var advised *Node
		healed := true
		for _, n := range nodes {
			if s.deliversAll(n) {
				continue
			}
			healed = false
			complaint := n.firstComplaint()
			w.Eventf("%s says: %s", n.Name, complaint)
			if complaint == "" {
				w.Errorf("%s does not deliver the confirmed messages, and reports nothing", n.Name)
			}
			if advised == nil && strings.Contains(complaint, "--force-new-cluster") {
				advised = n
			}
		}
		if !healed && len(victims) < len(nodes) {
			s.recoverAt(advised)
		}
	})
}

// recoverAt follows the first advice to recover, which must keep everything while an intact copy exists.
func (s *harmedSite) recoverAt(n *Node) {
	if n == nil {
		s.world.Errorf("an intact copy exists, but no node advises a recovery")
		return
	}
	stopAll(s.Nodes...)
	_, err := node.ForceNewCluster(context.Background(), n.stoppedOptions(), false)
	s.world.Must("recover "+n.Name, err)
	n.Start()
	s.world.Await(n.Name+" admits clients", n.admitsClient)
	if !s.deliversAll(n) {
		s.world.Errorf("the advice of %s has lost messages", n.Name)
	}
}

// loseTables stops a node, and removes the tables of its store.
func (n *Node) loseTables() {
	n.Stop()
	names, _ := n.disk.List(dataDir + "/" + datadir.StoreDir)
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			n.world.Must("remove a table", n.disk.Remove(dataDir+"/"+datadir.StoreDir+"/"+name))
		}
	}
}

func TestADamagedNodeKeepsItsDataBesideAMajorityOfOlderCopies(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := harmedSite{Site: startSiteOfGroups(w, 3, 1)}
		random := w.Random("volumes")
		goBack := inTurn(olderVolume(s.Nodes[1], random), olderVolume(s.Nodes[2], random))
		s.store()
		time.Sleep(time.Minute + noticeTime) // the nodes save each other's positions
		current := s.Nodes[0]
		current.loseTables()
		stopAll(s.Nodes[1:]...)
		goBack()
		s.Start()
		time.Sleep(2 * founding.Timeout)
		w.Must("the node waits", current.shows("/health/ready", false, "no other replica is complete", "--force-new-cluster"))
		for _, n := range s.Nodes[1:] {
			n.awaitText("/api/problems", "node 1 has committed entries that the cluster's leader lacks")
		}
	})
}

func TestADamagedNodeAdvisesNoRecoveryOfItsOwnBesideAnIntactNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := harmedSite{Site: startSiteOfGroups(w, 3, 1)}
		s.store()
		damaged := s.Nodes[0]
		damaged.loseTables()
		s.Nodes[1].Stop()
		damaged.Start()
		time.Sleep(noticeTime)
		w.Must("the node names the other", damaged.shows("/health/ready", false, "Node 3 reports no damage", "--dry-run"))
	})
}

func TestANodeThatSetsItsDataAsideStillRecognizesOlderCopies(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := harmedSite{Site: startSiteOfGroups(w, 3, 1)}
		random := w.Random("volumes")
		goBack := inTurn(olderVolume(s.Nodes[1], random), olderVolume(s.Nodes[2], random))
		s.store()
		time.Sleep(noticeTime)
		stopAll(s.Nodes...)
		goBack()
		current := s.Nodes[0]
		current.WriteFile(dataDir[1:]+"/set-aside", "")
		s.Start()
		time.Sleep(2 * founding.Timeout)
		for _, n := range s.Nodes {
			w.Must("the node waits", n.shows("/health/ready", false))
		}
		if current.bytesBelow(dataDir+"/"+datadir.DamagedDir) == 0 {
			w.Errorf("the only current copy was deleted")
		}
	})
}
