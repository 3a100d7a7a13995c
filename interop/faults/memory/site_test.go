package memory

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

const (
	dataGroup    = 1
	alarmPercent = 60 // the default
	// trafficPercent is the alarm's limit while traffic passes, because the backlog alone reaches the default.
	trafficPercent = 85
)

// site is a cluster with a backlog, whose nodes all have the same limit of memory. Its methods
// without a result other than an error are activities; they repeat a request that a restart interrupts.
type site struct {
	backlog
	t     *testing.T
	pair  *harness.Pair
	first *harness.Node
	limit int64
	peak  atomic.Int64 // of any node, since the last check
	// raised is the amount by which the alarm's limit was raised since the last check. The nodes may use that much
	// more, because a node promises only that its own work fits into the default's reserve above the alarm.
	raised atomic.Int64

	members int // at the start
	joined  int // the highest id of a node
}

func startSite(t *testing.T, k kind, members int, limit int64) *site {
	t.Setenv("GOGC", "") // the nodes tune their own
	s := &site{t: t, limit: limit, members: members, joined: members}
	s.pair = harness.NewPair(t, harness.PairOptions{
		Nodes: members, SourceSpare: 2, StandbyNodes: 1, Seeded: true, Direct: true,
		Args: []string{"--groups", "1", "--history-bytes", "96MiB", "--memory-high-bytes", strconv.FormatInt(limit*alarmPercent/100, 10)},
	})
	must(t, s.pair.StartSource())
	must(t, s.pair.ChooseAsync())
	s.first = s.pair.Source.Node(1)
	s.backlog = backlog{kind: k, url: s.first.URL()}
	var watcher sync.WaitGroup
	watcher.Go(s.watch)
	t.Cleanup(watcher.Wait)
	return s
}

func (s *site) running() []*harness.Node {
	return slices.Concat(s.pair.Source.Running(), s.pair.Standby.Running())
}

func (s *site) watch() {
	for ticks := time.Tick(10 * time.Millisecond); s.t.Context().Err() == nil; <-ticks {
		for _, n := range s.running() {
			if used, peak := anonymousMemory(n.Pid()), s.peak.Load(); used > peak {
				s.peak.CompareAndSwap(peak, used)
			}
		}
	}
}

// anonymousMemory returns the bytes that a container's limit could not reclaim, or 0 after the process has ended.
func anonymousMemory(pid int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	var size, resident, shared int64
	_, _ = fmt.Sscan(string(text), &size, &resident, &shared)
	return (resident - shared) * int64(os.Getpagesize())
}

// checkPeak returns the highest memory of any node since the last call, in MiB.
func (s *site) checkPeak(activity string) int64 {
	s.t.Helper()
	peak := s.peak.Swap(0)
	if limit := s.limit + s.raised.Swap(0); peak > limit {
		s.t.Errorf("%s: a node used %d MiB, with a limit of %d", activity, peak>>20, limit>>20)
	}
	return peak >> 20
}

func (s *site) put(path, body string) error {
	return harness.Await(harness.Timeout, func(ctx context.Context) error { return s.first.Put(ctx, path, body) })
}

func (s *site) restart() error {
	s.first.Kill9()
	return errors.Join(s.first.Start(), s.awaitReady(s.first))
}

func (s *site) awaitReady(n *harness.Node) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	return n.WaitReady(ctx)
}

// backUp begins backups to a new directory, and waits until the first one is complete.
func (s *site) backUp() error {
	var before, now struct{ State, Backup, Error string }
	err := harness.Await(harness.Timeout, func(ctx context.Context) error { return s.first.Get(ctx, "/api/backup", &before) })
	dir := s.first.Data + fmt.Sprint("-backup-", time.Now().UnixNano())
	plan := fmt.Sprintf(`{"to": %q, "every_seconds": 86400, "point_in_time": true}`, dir)
	if err := errors.Join(err, os.Mkdir(dir, 0o700), s.put("/api/backup", plan)); err != nil {
		return err
	}
	return harness.Await(timeout, func(ctx context.Context) error {
		if err := s.first.Get(ctx, "/api/backup", &now); err != nil || now.State != "running" || now.Backup == before.Backup {
			return errors.Join(err, fmt.Errorf("the backup is %+v", now))
		}
		return nil
	})
}

// addReplica gives a new node a replica. In a cluster of three, that replaces the newest one.
func (s *site) addReplica() error {
	s.joined++
	c := s.pair.Source
	n := c.Node(s.joined)
	if err := errors.Join(n.Start("--join", "http://"+s.first.Admin), s.awaitReady(n)); err != nil {
		return err
	}
	return harness.Await(timeout, func(ctx context.Context) error {
		want := c.Applied(ctx, 1, dataGroup)
		groups, err := n.Groups(ctx)
		if err != nil {
			return err
		}
		if groups[dataGroup].Role == "remote" && s.members > 1 {
			err = c.Move(ctx, dataGroup, s.joined-1, s.joined)
		}
		if g := groups[dataGroup]; g.Role == "remote" || want == 0 || g.Applied < want {
			return errors.Join(err, fmt.Errorf("the new node is at entry %d of %d as %s", g.Applied, want, g.Role))
		}
		return nil
	})
}

// addStandby starts a standby from a snapshot, in place of any earlier one.
func (s *site) addStandby() error {
	n := s.pair.Standby.Node(1)
	n.Kill9()
	if err := errors.Join(os.RemoveAll(n.Data), n.Start(), s.awaitReady(n)); err != nil {
		return err
	}
	return s.pair.WaitCaughtUpWithin(100, timeout)
}

// passTraffic fills the log with messages that do not stay, so that the backlog is moved out of it.
// The alarm is lifted meanwhile, as if the node were just below it.
func (s *site) passTraffic() error {
	const bodyBytes, blockSize = 16 << 10, 16
	var frames []byte
	for range blockSize {
		frames = rawclient.AppendCall(frames, 1, "basic.publish", "", "other")
		frames = rawclient.AppendContent(frames, 1, 128<<10, &rawclient.Properties{DeliveryMode: 2}, make([]byte, bodyBytes))
	}
	if err := s.put("/api/policies/%2F/other", `{"pattern": "^other$", "definition": {"max-length": 1}}`); err != nil {
		return err
	}
	s.raised.Store(s.limit * (trafficPercent - alarmPercent) / 100)
	left := 150 * s.confirmed / bodyBytes
	err := harness.Await(timeout, func(ctx context.Context) error {
		if err := s.setAlarms(trafficPercent); err != nil {
			return err
		}
		// Each connection that is blocked and abandoned takes memory until the alarm ends.
		if err := s.first.Get(ctx, "/api/health/checks/alarms", new(any)); err != nil {
			return err
		}
		passed, err := s.publish(left, blockSize, func(int) []byte { return frames })
		left -= passed
		if left > 0 {
			return errors.Join(err, fmt.Errorf("%d messages have not passed", left))
		}
		return nil
	})
	return errors.Join(err, harness.Await(timeout, func(context.Context) error { return s.setAlarms(alarmPercent) }))
}

// setAlarms moves the members' memory alarms to a percentage of their limit.
func (s *site) setAlarms(percent int64) (err error) {
	body := fmt.Sprintf(`{"memory_high": {"bytes": %d}}`, s.limit*percent/100)
	for _, n := range s.pair.Source.Members() {
		err = errors.Join(err, n.Put(s.t.Context(), "/api/node/alarm-limits", body))
	}
	return err
}

// setPolicy turns on the features that keep data about each message, without removing any message.
func (s *site) setPolicy() error {
	return s.put("/api/policies/%2F/limits", `{"pattern": "^waiting-", "definition": {"message-ttl": 86400000,
		"max-length-bytes": 1000000000000, "dead-letter-exchange": "amq.headers", "delivery-limit": 50}}`)
}

func (s *site) consume(q int) error {
	if s.expires {
		return s.drain(q, deadName(q))
	}
	return s.drain(q, queueName(q))
}

// deadLetter pushes a queue's messages out by a policy. The consumer of the dead letters starts only
// when they have almost stopped. During an alarm, about one still arrives each second.
func (s *site) deadLetter(q int) error {
	policy := `{"pattern": "^%s$", "priority": 1, "definition": {"max-length": 0, "dead-letter-exchange": %q}}`
	if err := s.put("/api/policies/%2F/"+deadName(q), fmt.Sprintf(policy, queueName(q), deadName(q))); err != nil {
		return err
	}
	const trickle = 10
	before := int64(-trickle)
	for range time.Tick(time.Second) {
		var now int64
		err := harness.Await(timeout, func(ctx context.Context) error {
			queue, err := s.first.Queue(ctx, deadName(q))
			now = queue.Messages
			return err
		})
		if err != nil {
			return err
		}
		if now-before < trickle {
			break
		}
		before = now
	}
	return s.drain(q, deadName(q))
}

func (s *site) purge(q int) error {
	return harness.Await(timeout, func(context.Context) error {
		return s.channel(func(ch *amqp.Channel) error {
			_, waiting := ch.QueuePurge(queueName(q), false)
			_, dead := ch.QueuePurge(deadName(q), false)
			return errors.Join(waiting, dead)
		})
	})
}

// together runs functions concurrently.
func together(list ...func() error) error {
	var all sync.WaitGroup
	errs := make([]error, len(list))
	for i, f := range list {
		all.Go(func() { errs[i] = f() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// eachQueue runs a function for all queues concurrently.
func eachQueue(f func(q int) error) error {
	var list []func() error
	for q := range queues {
		list = append(list, func() error { return f(q) })
	}
	return together(list...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
