package scrub_test

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/diskfault"
)

var rounds = flag.Int("rounds", 0, "rounds of the whole matrix of files and faults; 0 runs a part of one")

const segments, tables, streamFiles = "log/*.seg", "store/*.sst", "streams/*/*/*"

func simulate(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { nodetest.Simulate(t, test) })
}

func newest(names []string) string   { return names[len(names)-1] }
func previous(names []string) string { return names[len(names)-2] }

func largest(names []string) string {
	size := func(name string) int64 {
		info, _ := os.Stat(name)
		return info.Size()
	}
	return slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(size(a), size(b)) })
}

var fileKinds = []struct {
	name, pattern string
	choose        func([]string) string
}{
	{"sealed segment", segments, previous}, {"newest segment", segments, newest},
	{"table of bodies", tables, largest}, {"newest table", tables, newest},
	{"manifest", "store/MANIFEST-*", newest}, {"options", "store/OPTIONS-*", newest}, {"marker", "store/marker.*", newest},
	{"stream", streamFiles, largest}, {"identity", "node.json", newest}, {"copy of the identity", "node.json.copy", newest},
	{"keyring", "keyring.json", newest},
}

// strike damages a file. It truncates in place, so that a running node's open file is short too.
func strike(name string, fault diskfault.Kind, random *rand.Rand) (description string, err error) {
	data, _ := os.ReadFile(name)
	if used := len(bytes.TrimRight(data, "\x00")); fault == diskfault.Truncate && used > 0 {
		size := random.IntN(used)
		return fmt.Sprintf("%s ends at byte %d of %d", name, size, used), os.Truncate(name, int64(size))
	}
	return diskfault.Strike(vfs.Default, name, fault, random)
}

func TestEachKindOfFileIsRepairedAfterEachFault(t *testing.T) {
	const variants = 3 * 2 * int(diskfault.Kinds)
	for number := range max(*rounds, 1) * variants * len(fileKinds) {
		file := fileKinds[number/variants%len(fileKinds)]
		fault := diskfault.Kind(number) % diskfault.Kinds
		when := []string{"running", "stopped", "killed"}[number%3]
		encrypted := number/12%2 == 1 || file.name == "keyring"
		if *rounds == 0 && number%variants != number/variants*7%variants {
			continue
		}
		simulate(t, fmt.Sprint(number, " ", file.name, ", ", fault, ", ", when, ", encrypted ", encrypted), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(number), 0))
			c := startCluster(t, 3, encrypted)
			c.publish(50)
			c.each((*member).evacuate)
			c.publish(100)
			m := c.members[random.IntN(3)]
			map[string]func(){"running": func() {}, "stopped": m.stop, "killed": m.kill}[when]()
			name := file.choose(m.files(file.pattern))
			description, err := strike(name, fault, random)
			if description == "" {
				err = os.Remove(name)
			}
			must(t, err)
			t.Log(description)
			if when != "running" {
				m.start()
				c.awaitRepairs()
			}
			c.publish(10)
			c.awaitPass()
			if when == "running" && file.name == "marker" { // only a start needs and repairs it
				m.stop()
				m.start()
			}
			c.wantIntact(m)
		})
	}
}

// An open file keeps its key in memory, so its reads show neither fault. Random faults seldom hit a header.
func TestAnOpenEncryptedFileThatLosesItsNameOrHeaderIsRepaired(t *testing.T) {
	faults := map[string]func(name string) error{
		"name": os.Remove,
		"header": func(name string) error {
			f, err := os.OpenFile(name, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.WriteAt([]byte("damage"), 20)
			return errors.Join(err, f.Close())
		},
	}
	for _, pattern := range []string{segments, tables, "store/MANIFEST-*", streamFiles} {
		for lost, fault := range faults {
			simulate(t, lost+" of "+pattern, func(t *testing.T) {
				c := startCluster(t, 3, true)
				c.publish(50)
				c.each((*member).evacuate)
				c.publish(10) // the evacuation has closed the stream's file
				m := c.members[1]
				must(t, fault(newest(m.files(pattern))))
				c.publish(10)
				c.awaitPass()
				c.publish(10)
				c.wantIntact(m)
			})
		}
	}
}

func TestDifferentBodiesThatAreDamagedOnAllNodesAreRepaired(t *testing.T) {
	for _, x := range []struct {
		name, pattern string
		apart         int
		change        func([]byte, int)
		stop          func(*cluster)
	}{
		{"one chunk, running", segments, 1, flipBit, nil},
		{"one chunk, killed", segments, 1, zeroBytes, (*cluster).kill},
		{"headers, stopped", segments, 10, zeroHeader, (*cluster).stop},
		{"headers, killed", segments, 10, zeroHeader, (*cluster).kill},
		{"store, running", tables, 10, flipBit, nil},
		{"store, stopped", tables, 10, zeroBytes, (*cluster).stop},
		{"stream, running", streamFiles, 10, zeroHeader, nil},
		{"stream, stopped", streamFiles, 10, flipBit, (*cluster).stop},
	} {
		simulate(t, x.name, func(t *testing.T) {
			c := startCluster(t, 3, false)
			c.publish(50)
			if x.pattern == tables {
				c.each((*member).evacuate)
			}
			if x.stop != nil {
				x.stop(c)
			}
			for i, m := range c.members {
				m.damageBody(x.pattern, 10+i*x.apart, x.change)
			}
			if x.stop != nil {
				c.start()
			}
			if x.stop == nil || x.pattern != segments { // a start checks only the log
				c.awaitPass()
			}
			c.await("each node reports its repair", func(m *member) bool { return m.metric("repaired_files_total") > 0 })
			c.awaitRepairs()
			c.each(c.wantIntact)
		})
	}
}

func TestAFailedReadIsServedByTheLastIntactReplica(t *testing.T) {
	for _, pattern := range []string{segments, tables} {
		simulate(t, filepath.Dir(pattern), func(t *testing.T) {
			c := startCluster(t, 3, false)
			c.publish(50)
			c.members[2].evacuate()
			if pattern == tables {
				c.each((*member).evacuate)
			}
			c.stop()
			c.start()
			for _, m := range c.members[:2] {
				m.damageBody(pattern, 25, flipBit)
			}
			if got := c.members[0].receive("quorum", true, c.numbers()); got != c.count {
				t.Fatalf("the consumer got %d of %d messages", got, c.count)
			}
			c.await("the damage is reported", func(m *member) bool {
				_, problems := nodetest.Ask(t, m, "/api/problems")
				return strings.Contains(problems, api.ProblemDiskRepaired)
			})
		})
	}
}

func TestALeaderWithDamageBringsAFollowerUpToDate(t *testing.T) {
	for _, pattern := range []string{segments, tables} {
		simulate(t, filepath.Dir(pattern), func(t *testing.T) {
			c := startCluster(t, 3, false)
			all, behind := c.members, c.members[2]
			behind.stop()
			c.members = all[:2]
			c.publish(50)
			if pattern == tables { // the follower needs a snapshot
				c.each((*member).evacuate)
				must(t, os.RemoveAll(filepath.Join(behind.o.Config.Data, datadir.StoreDir)))
			}
			c.stop()
			c.start()
			all[0].damageBody(pattern, 15, flipBit)
			all[1].damageBody(pattern, 35, flipBit)
			c.members = all
			behind.start()
			c.awaitRepairs()
			c.wantIntact(behind)
		})
	}
}

func TestAMessageThatNoNodeCanReadCountsAgainstNoMessage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c := startCluster(t, 1, false)
		m := c.members[0]
		c.publish(50)
		m.stop()
		m.damageBody(segments, 25, zeroBytes)
		c.start()
		m.receive("quorum", false, c.numbers())
		m.receive("quorum", true, c.numbers()) // takes the 20 messages before the damaged chunk
		nodetest.Call(t, m, "POST", "/api/queues/%2F/quorum/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, 503)
		time.Sleep(5 * time.Second)
		if left := len(m.queued()); left != 30 {
			t.Errorf("%d messages are left, want 30", left)
		}
		if _, problems := nodetest.Ask(t, m, "/api/problems"); !strings.Contains(problems, "understudy recover") {
			t.Errorf("the problems name no remedy: %s", problems)
		}
	})
}

func TestAnUnreadableMessageLosesNoDeliveryOfAnotherChannel(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c := startCluster(t, 1, false)
		m := c.members[0]
		c.publish(50)
		intact := c.numbers()[:20]
		m.withChannel(func(ch *amqp.Channel) {
			_, err := ch.QueueDeclare("intact", true, false, false, false, nil)
			must(t, err)
			for _, i := range intact {
				must(t, ch.Publish("", "intact", false, false, amqp.Publishing{Body: body(i)}))
			}
		})
		m.stop()
		m.damageBody(segments, 25, zeroBytes)
		c.start()
		conn := nodetest.Dial(t, m)
		defer conn.Close()
		first, err := conn.Channel()
		must(t, err)
		second, err := conn.Channel()
		must(t, err)
		_, err = first.Consume("quorum", "", true, false, false, true, nil)
		must(t, err)
		received := 0
		if deliveries, err := second.Consume("intact", "", true, false, false, true, nil); err == nil {
			for range deliveries {
				received++
			}
		}
		time.Sleep(5 * time.Second)
		if rest := m.receive("intact", true, intact[received:]); received+rest != len(intact) {
			t.Errorf("%d and then %d of %d messages have arrived", received, rest, len(intact))
		}
	})
}

func TestRecoverKeepsEverythingIntactAndListsTheRest(t *testing.T) {
	for _, x := range []struct {
		name, pattern string
		change        func([]byte, int)
		stop          func(*cluster)
		refuses       bool
		lostMax       int
	}{
		{"a flipped bit", segments, flipBit, (*cluster).kill, true, 0},
		{"a body", segments, zeroBytes, (*cluster).stop, false, 10},
		{"a header", segments, zeroHeader, (*cluster).stop, false, 20},
		{"an unapplied entry", segments, zeroBytes, (*cluster).kill, true, 30},
		{"the log's end", segments, func(file []byte, at int) { clear(file[at:]) }, (*cluster).stop, true, 30},
		{"a body in the store", tables, zeroBytes, (*cluster).stop, false, 3},
		{"a whole table", tables, func(file []byte, _ int) { clear(file) }, (*cluster).stop, false, 50},
		{"the manifest", "store/MANIFEST-*", nil, (*cluster).stop, true, 0},
	} {
		simulate(t, x.name, func(t *testing.T) {
			c := startCluster(t, 1, false)
			m := c.members[0]
			c.publish(50)
			before := m.queued()
			if x.pattern == tables {
				m.evacuate()
			}
			x.stop(c)
			if x.change != nil {
				m.damageBody(x.pattern, 20, x.change)
			} else {
				must(t, os.Remove(newest(m.files(x.pattern))))
			}
			if x.refuses {
				if _, err := nodetest.TryStart(t, node.Start, m.o); err == nil || !strings.Contains(err.Error(), "understudy recover") {
					t.Fatalf("the start ends with %v", err)
				}
			}
			var report salvage.Report
			m.o.Salvaged = func(r salvage.Report) { report = r }
			_, err := node.ForceNewCluster(t.Context(), m.o, false)
			must(t, err)
			kept := slices.DeleteFunc(c.numbers(), func(i int) bool {
				lost := salvage.Message{Vhost: "/", Queue: "quorum", Number: before[i].Number, Removed: true}
				return slices.Contains(report.Messages, lost) ||
					(report.Entries != nil && before[i].Loc.Index() >= report.Entries[0].First)
			})
			c.start()
			c.awaitRepairs()
			if len(m.queued()) != len(kept) || m.receive("quorum", true, kept) != len(kept) || c.count-len(kept) > x.lostMax {
				t.Errorf("the queue does not have the %d messages that %+v leaves", len(kept), report)
			}
		})
	}
}
