package damage

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var long = flag.Bool("long", false, "every fault for each kind of file, instead of one")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const batch = 100 // messages that are added to the backlog at a time

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// overwrite changes bytes of a file in place, because its node may be appending to it.
func overwrite(name string, at int64, size int, change func([]byte)) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	b := make([]byte, size)
	n, _ := f.ReadAt(b, at)
	change(b[:n])
	_, err = f.WriteAt(b[:n], at)
	return errors.Join(err, f.Close())
}

var faults = []struct {
	name string
	do   func(name string, at int64) error
}{
	{"a flipped bit", func(name string, at int64) error { return overwrite(name, at, 1, func(b []byte) { b[0] ^= 1 }) }},
	{"a zeroed block", func(name string, at int64) error { return overwrite(name, at&^4095, 4096, func(b []byte) { clear(b) }) }},
	{"a truncated file", os.Truncate},
	{"a missing file", func(name string, _ int64) error { return os.Remove(name) }},
}

// site is three nodes with a backlog in a queue and in a stream.
type site struct {
	*harness.Cluster
	t     *testing.T
	count int
}

func body(number int) []byte {
	b := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(b)
	return b
}

func (s *site) withChannel(n *harness.Node, use func(*amqp.Channel)) {
	conn, err := amqp.Dial(n.URL())
	must(s.t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(s.t, err)
	use(ch)
}

func (s *site) growBacklog() {
	s.withChannel(s.Node(1), func(ch *amqp.Channel) {
		for _, kind := range []string{"classic", "stream"} {
			_, err := ch.QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind})
			must(s.t, err, ch.QueueBind(kind, "", "amq.fanout", false, nil))
		}
		must(s.t, ch.Confirm(false))
		for range batch {
			confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{Body: body(s.count)})
			s.count++
			if err != nil || (s.count%50 == 0 && !confirm.Wait()) {
				s.t.Fatal("a message is not confirmed", err)
			}
		}
	})
}

// target returns the last of a node's files that match a pattern and have at least half as much data as the
// largest, and the size of that data.
func (s *site) target(n *harness.Node, pattern string) (name string, used int64) {
	names, _ := filepath.Glob(filepath.Join(n.Data, pattern))
	for _, candidate := range names {
		data, _ := os.ReadFile(candidate)
		if size := int64(len(bytes.TrimRight(data, "\x00"))); size >= used/2 || size > batch*1000 || strings.Contains(pattern, "MANIFEST") {
			name, used = candidate, size
		}
	}
	return name, used
}

// awaitMetrics waits until a node is ready, has no damaged file, and its metrics meet a condition.
func (s *site) awaitMetrics(n *harness.Node, holds func(repaired, passes float64) bool) {
	s.t.Helper()
	must(s.t, harness.Await(20*time.Minute, func(ctx context.Context) error {
		time.Sleep(time.Second)
		m, err := n.Metrics(ctx)
		damaged, repaired := m["understudy_damaged_files"], m["understudy_repaired_files_total"]
		if err == nil && (damaged > 0 || !n.Ready(ctx) || !holds(repaired, m["understudy_scrub_passes_total"])) {
			err = fmt.Errorf("node %d has %v damaged and %v repaired files", n.ID, damaged, repaired)
		}
		return err
	}))
}

func (s *site) awaitRepair(n *harness.Node) {
	s.t.Helper()
	s.awaitMetrics(n, func(repaired, passes float64) bool { return repaired > 0 || passes > 2 }) // the bytes may be unused
}

// wantIntact restarts a node, and checks that it delivers the backlog from its own files.
func (s *site) wantIntact(n *harness.Node) {
	s.t.Helper()
	_, err := n.Terminate(s.t.Context())
	must(s.t, err, n.Start(), s.WaitReady(harness.Timeout))
	s.withChannel(n, func(ch *amqp.Channel) {
		ctx, cancel := context.WithTimeout(s.t.Context(), harness.Timeout)
		defer cancel()
		must(s.t, ch.Qos(s.count, 0, false))
		for name, arguments := range map[string]amqp.Table{"classic": nil, "stream": {"x-stream-offset": "first"}} {
			deliveries, err := ch.ConsumeWithContext(ctx, name, "", false, false, false, false, arguments)
			must(s.t, err)
			for i := range s.count {
				if d := <-deliveries; !bytes.Equal(d.Body, body(i)) {
					s.t.Fatalf("node %d does not deliver message %d of %s", n.ID, i, name)
				}
			}
		}
	})
	if m, err := n.Metrics(s.t.Context()); err != nil || m["understudy_damaged_files"]+m["understudy_repaired_files_total"] > 0 {
		s.t.Fatalf("node %d was still damaged (%v)", n.ID, err)
	}
}

// damageAll damages different bodies on all three nodes.
func (s *site) damageAll(killed bool) {
	s.growBacklog()
	time.Sleep(2 * time.Second)
	if killed {
		s.KillAll()
	}
	for _, n := range s.Members() {
		name, used := s.target(n, "log/*.seg")
		must(s.t, faults[0].do(name, used*int64(n.ID)/4))
		if killed {
			must(s.t, n.Start())
		}
	}
	for _, n := range s.Members() {
		s.awaitRepair(n)
	}
	for _, n := range s.Members() {
		s.wantIntact(n)
	}
}

// damageEach damages each kind of file of one node. After the manifest, that node's tables have the bodies.
func (s *site) damageEach(round int) {
	n := s.Node(2)
	patterns := []string{"log/*.seg", "store/MANIFEST-*", "store/*.sst", "streams/*/*/*", "node.json", "keyring.json"}
	for i, pattern := range patterns {
		s.growBacklog()
		fault := faults[(i+round+1)%len(faults)]
		killed := (i+round+round/len(faults))%2 == 1
		if killed {
			n.Kill9()
		}
		name, used := s.target(n, pattern)
		began := time.Now()
		if name != "" {
			must(s.t, fault.do(name, used/2))
		}
		if killed {
			must(s.t, n.Start())
		}
		if name != "" {
			s.awaitRepair(n)
			s.t.Logf("%s, %s, killed %v: repaired after %.0f s", pattern, fault.name, killed, time.Since(began).Seconds())
		}
		must(s.t, s.WaitReady(harness.Timeout))
		s.wantIntact(n)
	}
}

func TestEachKindOfFileIsDamagedUnderLoad(t *testing.T) {
	for first, name := range []string{"plain", "encrypted"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := harness.Options{Nodes: 3, Direct: true, Args: []string{"--groups", "1"}}
			if name == "encrypted" {
				o.Args = append(o.Args, encrypted.NewKeys(t).Args()...)
			}
			s := &site{Cluster: harness.Start(t, o), t: t}
			queues := []load.Queue{{Name: "work", Producers: 2, Consumers: 2}}
			l, err := load.Start(t.Context(), load.Options{URLs: s.URLs(), Rate: 10, Seed: 1, Queues: queues})
			must(t, err)
			defer l.Stop()
			s.damageAll(true)
			if *long {
				s.damageAll(false)
			}
			for round := first; round == first || (*long && round < first+2*len(faults)); round++ {
				s.damageEach(round)
			}
			l.StopProducers()
			must(t, l.WaitEmpty(t.Context()))
			l.StopConsumers()
			must(t, l.Drain(t.Context()), s.Fingerprints(harness.Timeout))
			report := checker.Check(l.History, l.Single)
			t.Log(report)
			if !report.OK() {
				t.Errorf("the checker found faults:\n%s", strings.Join(report.Examples, "\n"))
			}
		})
	}
}
