//go:build interop

package memory

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/liveheap"
)

var messages = flag.Int("messages", 50_000_000, "the larger backlog of the benchmarks")

// TestAHugeBacklogFitsASmallNode reports the cost of each activity at two sizes. Only the limit of
// memory and the messages decide its verdict.
func TestAHugeBacklogFitsASmallNode(t *testing.T) {
	smaller := map[string]float64{}
	for _, size := range []int{*messages / 10, *messages} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			s := startSite(t, withDeadLetters, 1, 2<<30)
			must(t, s.channel(s.declare))
			empty := s.liveHeap()
			measure := func(name string, f func() error) {
				cpu, rest := s.measure(name, f)
				each := cpu.Seconds() * 1e6 / float64(size)
				if smaller[name] == 0 {
					smaller[name] = each
				}
				t.Logf("%-8s %5.2f µs of CPU a message (%.2f of the smaller size), %s", name, each, each/smaller[name], rest)
			}
			measure("fill", func() error { return s.fillAll(size) })
			measure("restart", s.restart)
			t.Logf("%.1f bytes of memory a message", (s.liveHeap()-empty)/float64(size))
			measure("backup", s.backUp)
			measure("replica", s.addReplica)
			measure("standby", s.addStandby)
			measure("drain", func() error { return eachQueue(s.consume) })
			must(t, s.pair.WaitEqual(timeout))
			s.checkPeak("catching up")
		})
	}
}

func (b *backlog) fillAll(size int) error {
	err := b.fill(size)
	if err == nil && b.confirmed < size {
		err = fmt.Errorf("the publisher was blocked after %d of %d messages", b.confirmed, size)
	}
	return err
}

// measure returns the CPU time that all nodes spend on an activity, and its other figures as text.
func (s *site) measure(name string, f func() error) (cpu time.Duration, rest string) {
	before := map[int]time.Duration{}
	for _, n := range s.running() {
		before[n.Pid()] = cpuOf(s.t, n.Pid())
	}
	rest = s.probing(s.t, f)
	for _, n := range s.running() {
		cpu += cpuOf(s.t, n.Pid()) - before[n.Pid()]
	}
	return cpu, fmt.Sprintf("%s, %d MiB", rest, s.checkPeak(name))
}

func cpuOf(t *testing.T, pid int) time.Duration {
	cpu, err := harness.CPU(pid)
	must(t, err)
	return cpu
}

// probing runs f while a client of another queue waits for confirms, and describes both times.
func (b *backlog) probing(t *testing.T, f func() error) string {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var longest time.Duration
	ended := make(chan error, 1)
	go func() { ended <- b.channel(func(ch *amqp.Channel) error { return probe(ctx, ch, &longest) }) }()
	begin := time.Now()
	must(t, f())
	took := time.Since(begin).Seconds()
	stop()
	if <-ended != nil {
		return fmt.Sprintf("%.1f s, the other client was disconnected", took)
	}
	return fmt.Sprintf("%.1f s, longest wait %d ms", took, longest.Milliseconds())
}

func probe(ctx context.Context, ch *amqp.Channel, longest *time.Duration) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	for ticks := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-ticks {
		begin := time.Now()
		confirm, err := ch.PublishWithDeferredConfirm("", "other", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err != nil || !confirm.Wait() {
			return amqp.ErrClosed
		}
		*longest = max(*longest, time.Since(begin))
	}
	return nil
}

func (s *site) liveHeap() (bytes float64) {
	heap, err := liveheap.Measure(s.t.Context(), s.first)
	must(s.t, err)
	return heap.Bytes
}

// TestTheMemoryOfEachKind reports the growth of the whole heap, with the store's caches. It also compares
// the CPU time of a restart with that for the two kinds of message that have no data of their own.
func TestTheMemoryOfEachKind(t *testing.T) {
	for _, size := range []int{*messages / 10, *messages} {
		restarts := map[string]float64{}
		for _, k := range kinds {
			if k.goal == 0 {
				continue
			}
			k.delay *= 1000
			t.Run(fmt.Sprint(size, ",", k.name), func(t *testing.T) {
				s := startSite(t, k, 1, 12<<30)
				empty := s.liveHeap()
				must(t, s.fillAll(size))
				_, err := s.first.Terminate(t.Context()) // its checkpoint packs the last messages
				must(t, errors.Join(err, s.first.Start(), s.awaitReady(s.first)))
				restarts[k.name] = cpuOf(t, s.first.Pid()).Seconds() * 1e6 / float64(size)
				t.Logf("a restart takes %.2f µs of CPU a message%s", restarts[k.name], ratiosOf(restarts, k.name))
				t.Logf("%.1f bytes of memory a message; the goal is %d", (s.liveHeap()-empty)/float64(size), k.goal)
			})
		}
	}
}

// ratiosOf compares a kind's cost with those of the plain kinds that have been measured.
func ratiosOf(costs map[string]float64, name string) (text string) {
	for _, plain := range []string{withDeadLetters.name, "plain"} {
		if plain != name && costs[plain] > 0 {
			text += fmt.Sprintf(", %.1f times %s", costs[name]/costs[plain], plain)
		}
	}
	return text
}

func TestRabbitMQWithTheSmallerBacklog(t *testing.T) {
	size := *messages / 10
	for _, queueType := range []string{"quorum", "classic"} {
		t.Run(queueType, func(t *testing.T) {
			r := harness.StartRabbitMQ4(t)
			b := backlog{kind: withDeadLetters, url: r.URL}
			b.arguments = amqp.Table{"x-queue-type": queueType}
			must(t, b.channel(b.declare))
			pid := erlangOf(t, r)
			empty := anonymousMemory(pid)
			measure := func(name string, f func() error) {
				before := cpuOf(t, pid)
				rest := b.probing(t, f)
				t.Logf("%-8s %5.2f µs of CPU a message, %s", name, (cpuOf(t, pid)-before).Seconds()*1e6/float64(size), rest)
			}
			measure("fill", func() error { return b.fillAll(size) })
			must(t, r.Ctl("force_gc"))
			t.Logf("%d bytes of resident memory a message", (anonymousMemory(pid)-empty)/int64(size))
			measure("drain", func() error { return eachQueue(func(q int) error { return b.drain(q, queueName(q)) }) })
		})
	}
}

// erlangOf returns the process id of the virtual machine that RabbitMQ's script has started.
func erlangOf(t *testing.T, r *harness.RabbitMQ) int {
	text, err := exec.Command("pgrep", "-g", strconv.Itoa(r.Pid()), "beam").Output()
	must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	must(t, err)
	return pid
}
