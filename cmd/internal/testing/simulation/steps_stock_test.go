package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication"
)

// stock is a site whose queue and stream have numbered messages, which nobody consumes. Some bodies are in the store,
// and the others in several segments of the log.
type stock struct {
	*Site
	vhosts    []string
	count     int // of each queue and stream
	recovered int // the number of recoveries

	poweredOff []*Node // just before the fault
}

// stockQueues are the names and the types of a stock's queues.
var stockQueues = []string{"quorum", "stream"}

// stocked names a message of a stock.
type stocked struct {
	vhost, queue string
	number       int
}

// stockBody returns an incompressible message that begins with its number.
func stockBody(number int) string {
	b := make([]byte, 3000)
	_, _ = rand.NewChaCha8([32]byte{byte(number)}).Read(b)
	b[0] = byte(number)
	return string(b)
}

// newStock prepares a site. With shortLog, the nodes drop their old segments.
func newStock(w *World, nodes int, encrypted, shortLog bool) *stock {
	s := &stock{Site: w.AddSite("a", nodes), vhosts: []string{""}}
	if encrypted {
		s.keyFile = filepath.Join(w.t.TempDir(), "keys")
		w.Must("write the key", os.WriteFile(s.keyFile, []byte(keyring.Encode(atrest.NewKey())), 0o600))
	}
	for _, n := range s.Nodes {
		n.Config.Groups = 1
		n.Config.EncryptionKeyFile = s.keyFile
		n.reads = new(diskfault.Reads)
		n.TuneRaft = func(o *replication.Options) {
			o.SegmentBytes = 64 << 10
			if shortLog {
				o.LogBytesMax = o.SegmentBytes
			}
		}
	}
	return s
}

// fill starts the site, and stores the first messages.
func (s *stock) fill() *stock {
	s.Start()
	s.world.AwaitReady()
	s.add(s.Nodes[0], 12)
	time.Sleep(pollInterval)
	for _, n := range s.Nodes {
		n.evacuate(1)
	}
	s.add(s.Nodes[0], 18)
	time.Sleep(2 * time.Second)
	return s
}

func (n *Node) evacuate(group uint64) {
	r := n.process.started.Load().Groups().Replica(group)
	done := make(chan error, 1)
	n.world.Must("reach the state", r.Raft().BetweenEntries(context.Background(), func() {
		applied, _ := r.State.Applied()
		r.State.Evacuate(0, applied+1, func(err error) { done <- err })
	}))
	n.world.Must("move the bodies to the store", <-done)
}

func (s *stock) add(at *Node, messages int) {
	for _, vhost := range s.vhosts {
		c := at.openClient(vhost)
		for _, queue := range stockQueues {
			c.declare(queue, queue)
		}
		for i := range 2 * messages {
			c.store(stockQueues[i%2], stockBody(s.count+i/2))
		}
		hangUp(c.conn)
	}
	s.count += messages
}

// missingAt returns the messages that a node does not deliver.
func (s *stock) missingAt(n *Node) (missing []stocked) {
	for _, vhost := range s.vhosts {
		for _, queue := range stockQueues {
			got := s.receive(n, vhost, queue, 0)
			for number := range s.count {
				if !got[number] && queue == "stream" { // a gap ends a consumer
					maps.Copy(got, s.receive(n, vhost, queue, number))
				}
				if !got[number] {
					missing = append(missing, stocked{vhost, queue, number})
				}
			}
		}
	}
	return missing
}

// receive returns the numbers of the messages that one consumer gets. It acknowledges none.
func (s *stock) receive(n *Node, vhost, queue string, offset int) map[int]bool {
	got := map[int]bool{}
	conn, err := n.dialAMQP(vhost, nil)
	if err != nil {
		return got
	}
	defer hangUp(conn)
	ch, err := conn.Channel()
	if err != nil || ch.Qos(s.count, 0, false) != nil {
		return got
	}
	arguments := map[string]amqp.Table{"stream": {"x-stream-offset": offset}}[queue]
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	for last := -1; err == nil && last < s.count-1; {
		select {
		case d, open := <-deliveries:
			if !open {
				return got
			}
			if len(d.Body) == 0 || int(d.Body[0]) <= last || string(d.Body) != stockBody(int(d.Body[0])) {
				s.world.Errorf("%s delivers a wrong message of %s after number %d", n.Name, queue, last)
				return got
			}
			last = int(d.Body[0])
			got[last] = true
		case <-time.After(time.Second):
			return got
		}
	}
	return got
}

// awaitAll waits until each of the nodes delivers every message.
func (s *stock) awaitAll(nodes ...*Node) {
	for _, n := range nodes {
		s.world.Await(n.Name+" delivers every message", func() error {
			if err := s.world.Operator.Ready(n); err != nil {
				return err
			}
			if missing := s.missingAt(n); missing != nil {
				time.Sleep(10 * time.Second) // more attempts would reach the queue's delivery limit
				return fmt.Errorf("it lacks %v", missing)
			}
			return nil
		})
	}
}

// recovery is the result of "understudy recover" on a copy of a volume.
type recovery struct {
	missing []stocked
	report  salvage.Report
	refusal error
}

// recoverCopy recovers a copy of a stopped node's volume on another machine, and reads the messages there.
func (s *stock) recoverCopy(of *Node, disk *pagecache.Disk) (r recovery) {
	w := s.world
	s.recovered++
	n := w.AddSite(fmt.Sprint("copy", s.recovered, "-"), 1).Nodes[0]
	w.Sites = w.Sites[:len(w.Sites)-1]
	n.Config = of.Config
	n.Config.Cluster = ""
	n.Config.Peer = "127.0.0.1" + peerPort
	n.TuneRaft = of.TuneRaft
	n.reads = new(diskfault.Reads)
	n.disk = disk.Restart()
	_, err := node.ForceNewCluster(context.Background(), node.Options{
		Config: n.Config, Version: "simulated", Logger: slog.New(slog.DiscardHandler), Network: w.Network.Host(n.Name),
		FS: n.reads.On(n.disk), Gauges: n.gauges, TuneRaft: n.TuneRaft,
		Fatal:    func(err error) { w.Errorf("the recovery has a fatal error: %v", err) },
		Salvaged: func(report salvage.Report) { r.report = report },
	}, true)
	r.refusal = err
	if err == nil {
		n.Start()
		defer n.Stop()
		w.Await(n.Name+" is ready", func() error { return w.Operator.Ready(n) })
	} else {
		w.Eventf("the recovery exits: %v", err)
	}
	r.missing = s.missingAt(n)
	if n.timesLogged("cannot read a message") > 0 {
		w.Errorf("a recovery of %s has left a message without its body", of.Name)
	}
	w.Eventf("a recovery of %s loses %d messages, and reports %+v", of.Name, len(r.missing), r.report)
	return r
}
