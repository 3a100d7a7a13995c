package scrub_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication"
)

// cluster has a queue and a stream with the same numbered messages. One failed delivery drops a message from the queue.
type cluster struct {
	t       *testing.T
	members []*member
	count   int
}

// member is a node that can be started again.
type member struct {
	*node.Node
	t *testing.T
	o node.Options
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func startCluster(t *testing.T, nodes int, encrypted bool) *cluster {
	c := &cluster{t: t}
	for _, settings := range nodetest.Together(t, nodes) {
		settings.Groups = 1
		if encrypted {
			settings.EncryptionKeyFile = filepath.Join(t.TempDir(), "keys")
			must(t, os.WriteFile(settings.EncryptionKeyFile, []byte(keyring.Encode(atrest.NewKey())), 0o600))
		}
		m := &member{t: t, o: launch.Options(t, settings)}
		m.o.TuneRaft = func(o *replication.Options) { o.SegmentBytes = 128 << 10 }
		m.o.TuneStore = func(o *store.Options) { o.MemTableBytes = 1 << 20 }
		c.members = append(c.members, m)
	}
	c.start()
	return c
}

func (m *member) start() { m.Node = nodetest.Start(m.t, node.Start, m.o) }
func (m *member) stop()  { nodetest.Stop(m.t, m.Node) }

func (m *member) kill() { (&cluster{members: []*member{m}}).kill() }

func (c *cluster) stop() { c.each((*member).stop) }

// kill stops all nodes, and leaves their files as they were at one moment before.
func (c *cluster) kill() {
	time.Sleep(1500 * time.Millisecond)
	synctest.Wait()
	c.each(func(m *member) {
		_ = os.Remove(filepath.Join(m.o.Config.Data, datadir.SocketFile))
		must(m.t, os.CopyFS(m.o.Config.Data+".killed", os.DirFS(m.o.Config.Data)))
	})
	c.stop()
	c.each(func(m *member) {
		must(m.t, os.RemoveAll(m.o.Config.Data), os.Rename(m.o.Config.Data+".killed", m.o.Config.Data))
	})
}

func (c *cluster) each(do func(*member)) {
	for _, m := range c.members {
		do(m)
	}
}

func (c *cluster) start() {
	c.each((*member).start)
	c.await("all nodes are ready", func(*member) bool { return true })
}

// await waits until all nodes are ready and meet a condition. It restarts those that ask for it.
func (c *cluster) await(what string, holds func(*member) bool) {
	c.t.Helper()
	nodetest.Eventually(c.t, what, func() bool {
		time.Sleep(time.Second)
		c.each(func(m *member) {
			select {
			case <-m.GivingWay():
				m.stop()
				m.start()
			default:
			}
		})
		return !slices.ContainsFunc(c.members, func(m *member) bool { return m.Ready() != nil || !holds(m) })
	})
}

func (m *member) metric(name string) (value float64) {
	_, text := nodetest.Ask(m.t, m, "/metrics")
	_, rest, _ := strings.Cut(text, "\nunderstudy_"+name+" ")
	_, err := fmt.Sscan(rest, &value)
	must(m.t, err)
	return value
}

// awaitPass lets the background check run, and waits for the repairs.
func (c *cluster) awaitPass() {
	c.t.Helper()
	time.Sleep(33 * time.Second)
	c.awaitRepairs()
}

func (c *cluster) awaitRepairs() {
	c.t.Helper()
	c.await("no file is damaged", func(m *member) bool { return m.metric("damaged_files") == 0 })
}

// body returns an incompressible message, so that it can be found in the files.
func body(number int) []byte {
	b := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(b)
	return b
}

func (m *member) withChannel(use func(*amqp.Channel)) {
	conn := nodetest.Dial(m.t, m)
	defer conn.Close()
	defer time.AfterFunc(nodetest.Timeout, func() { _ = conn.CloseDeadline(time.Now()) }).Stop()
	ch, err := conn.Channel()
	must(m.t, err)
	use(ch)
}

// publish adds messages, ten in a log entry.
func (c *cluster) publish(count int) {
	c.members[0].withChannel(func(ch *amqp.Channel) {
		for name, arguments := range map[string]amqp.Table{"quorum": {"x-delivery-limit": 0}, "stream": {}} {
			arguments["x-queue-type"] = name
			_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
			must(c.t, err, ch.QueueBind(name, "", "amq.fanout", false, nil))
		}
		must(c.t, ch.Confirm(false))
		for range count {
			confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{Body: body(c.count)})
			c.count++
			if err != nil || (c.count%10 == 0 && !confirm.Wait()) {
				c.t.Fatal("a message is not confirmed", err)
			}
		}
	})
	time.Sleep(time.Second)
}

// evacuate moves all bodies to the store.
func (m *member) evacuate() {
	r := m.Groups().Replica(1)
	done := make(chan error, 1)
	must(m.t, r.Raft().BetweenEntries(m.t.Context(), func() {
		applied, _ := r.State.Applied()
		r.State.Evacuate(0, applied+1, func(err error) { done <- err })
	}))
	must(m.t, <-done)
}

func (m *member) queued() (list []core.MessageInfo) {
	m.Groups().View(1, func(state *core.View) { list, _, _ = state.Messages("/", "quorum", 0, math.MaxInt32) })
	return list
}

// receive consumes the numbered messages from a queue, and reports how many have arrived before the connection ended.
func (m *member) receive(queue string, noAck bool, numbers []int) (got int) {
	m.withChannel(func(ch *amqp.Channel) {
		arguments := map[string]amqp.Table{"stream": {"x-stream-offset": "first"}}[queue]
		must(m.t, ch.Qos(10000, 0, false))
		ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
		defer cancel()
		deliveries, err := ch.ConsumeWithContext(ctx, queue, "", noAck, false, false, false, arguments)
		for ; err == nil && got < len(numbers); got++ {
			d, open := <-deliveries
			if !open {
				return
			}
			if !bytes.Equal(d.Body, body(numbers[got])) {
				m.t.Fatalf("%s: message %d has another body", queue, numbers[got])
			}
		}
	})
	return got
}

func (c *cluster) numbers() (all []int) {
	for i := range c.count {
		all = append(all, i)
	}
	return all
}

// wantIntact restarts a node, which empties its caches, and checks that its own files have every message.
func (c *cluster) wantIntact(m *member) {
	c.t.Helper()
	m.stop()
	m.start()
	c.await("all messages are there", func(m *member) bool { return len(m.queued()) == c.count })
	for i, x := range m.queued() {
		if record, err := m.Groups().Replica(1).State.Content(x.Loc, x.Size); !bytes.HasSuffix(record, body(i)) {
			c.t.Fatalf("%s cannot read message %d: %v", m.Name(), i, err)
		}
	}
	if got := m.receive("stream", false, c.numbers()); got != c.count {
		c.t.Fatalf("%s delivers %d of the stream's %d messages", m.Name(), got, c.count)
	}
	if m.metric("damaged_files")+m.metric("repaired_files_total") > 0 {
		c.t.Fatalf("%s was still damaged", m.Name())
	}
}

func (m *member) files(pattern string) []string {
	names, _ := filepath.Glob(filepath.Join(m.o.Config.Data, pattern))
	return names
}

func flipBit(file []byte, at int)   { file[at] ^= 1 }
func zeroBytes(file []byte, at int) { clear(file[at : at+100]) }

// zeroHeader also destroys the header of the log's record, if the body is its first.
func zeroHeader(file []byte, at int) { clear(file[at-400 : at+100]) }

// damageBody changes a message's body in the plain files that match a pattern.
func (m *member) damageBody(pattern string, number int, change func(file []byte, at int)) {
	m.t.Helper()
	found := false
	for _, name := range m.files(pattern) {
		file, err := os.ReadFile(name)
		if at := bytes.Index(file, body(number)[100:132]); at >= 0 {
			change(file, at)
			must(m.t, err, os.WriteFile(name, file, 0o600))
			found = true
		}
	}
	if !found {
		m.t.Fatalf("message %d is not in %s", number, pattern)
	}
}

// replaceData replaces the data directory by a copy of another.
func (m *member) replaceData(from string) {
	must(m.t, os.RemoveAll(m.o.Config.Data), os.CopyFS(m.o.Config.Data, os.DirFS(from)))
}
