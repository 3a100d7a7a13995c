package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/internal/loadgen"
)

const (
	// benchQueueExpiry removes the queues of a benchmark that was killed.
	benchQueueExpiry = 10 * time.Minute
	// benchMemoryMax limits the bodies that may be in flight, in bytes.
	benchMemoryMax = 4 << 30
	benchQueuesMax = 10_000
)

// benchmark is one run of understudy bench.
type benchmark struct {
	url, queueType   string
	queues           int
	warmup, duration time.Duration
	traffic          loadgen.Traffic
	status           reporter
}

func benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure the throughput and latency of a cluster, or of a RabbitMQ",
		Long: `Measure the throughput and latency of any AMQP 0-9-1 broker. Each queue has one publisher and one consumer.
Every message is persistent, confirmed, consumed and acknowledged. The queues are named understudy-bench-* and are deleted afterwards.

Without --rate the broker is loaded fully, which slows its other clients; latency then mostly shows the wait behind --unconfirmed.
To measure latency, give a --rate that the broker sustains. Latency then counts from the time at which each message was due.`,
		Example: "  understudy bench --queues 4\n  understudy bench --rate 500 --duration 1m --json",
		Args:    arguments(cobra.NoArgs),
	}
	var b benchmark
	f, url := cmd.Flags(), amqpFlags(cmd)
	f.IntVar(&b.queues, "queues", 1, "number of queues")
	f.StringVar(&b.queueType, "queue-type", "quorum", "quorum or classic; only RabbitMQ stores them differently")
	f.DurationVar(&b.duration, "duration", 10*time.Second, "how long to measure")
	f.DurationVar(&b.warmup, "warmup", 2*time.Second, "how long to run before measuring")
	f.IntVar(&b.traffic.Rate, "rate", 0, "messages per second and queue (default: as many as the broker confirms)")
	f.IntVar(&b.traffic.Window, "unconfirmed", 1000, "most unconfirmed messages per publisher")
	f.IntVar(&b.traffic.Prefetch, "prefetch", 1000, "most unacknowledged messages per consumer")
	size := f.String("size", "256", "size of a message's body, such as 256 or 4KiB")
	asJSON := f.Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		b.url, b.status, b.traffic.AckEvery = *url, reporterFor(cmd), 1
		if err := b.validate(*size); err != nil {
			return usageError{err}
		}
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process at once
		return withChannel(b.url, func(ch *amqp.Channel) error {
			names, err := b.declare(ch)
			if err == nil {
				var result *benchResult
				if result, err = b.run(ctx, names); err == nil {
					err = result.print(cmd.OutOrStdout(), *asJSON)
				}
			}
			warn(cmd.ErrOrStderr(), b.remove(names))
			return err
		})
	}
	return cmd
}

func (b *benchmark) validate(size string) error {
	bytes, ok := units.Size(size)
	if !ok || bytes < loadgen.StampBytes || bytes > benchMemoryMax {
		return fmt.Errorf("--size: %q is not a size of at least %d bytes, such as 256 or 4KiB", size, loadgen.StampBytes)
	}
	b.traffic.Bytes = int(bytes)
	for _, f := range []struct {
		name             string
		value, low, high int
	}{
		{"queues", b.queues, 1, benchQueuesMax}, {"rate", b.traffic.Rate, 0, 10_000_000},
		{"unconfirmed", b.traffic.Window, 1, math.MaxUint16}, {"prefetch", b.traffic.Prefetch, 1, math.MaxUint16},
	} {
		if f.value < f.low || f.value > f.high {
			return fmt.Errorf("--%s must be from %d to %d", f.name, f.low, f.high)
		}
	}
	const overhead = 64 // bytes that the client keeps per message
	switch inFlight := int64(b.queues) * int64(b.traffic.Window+b.traffic.Prefetch) * (bytes + overhead); {
	case b.queueType != "quorum" && b.queueType != "classic":
		return fmt.Errorf("--queue-type: %q is neither quorum nor classic", b.queueType)
	case b.duration <= 0 || b.warmup < 0:
		return errors.New("--duration must be above 0, and --warmup 0 or more")
	case inFlight > benchMemoryMax:
		return fmt.Errorf("%s of messages could be in flight, more than %s: lower --size, --queues, --unconfirmed or --prefetch",
			inBytes(inFlight), inBytes(benchMemoryMax))
	}
	return nil
}

// declare declares queues with new names. It returns those that exist, also with an error.
func (b *benchmark) declare(ch *amqp.Channel) (names []string, err error) {
	defer b.status.start(func() string { return "declaring " + counted(b.queues, "queue") })()
	prefix := "understudy-bench-" + strings.ToLower(rand.Text()[:8])
	for i := range b.queues {
		name := fmt.Sprint(prefix, "-", i+1)
		arguments := amqp.Table{"x-queue-type": b.queueType, "x-expires": benchQueueExpiry.Milliseconds()}
		if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
			return names, fmt.Errorf("declare queue %s: %w", name, err)
		}
		names = append(names, name)
	}
	return names, nil
}

// remove deletes the queues on a new connection, and returns a warning if some remain.
func (b *benchmark) remove(names []string) (warnings []string) {
	if len(names) == 0 {
		return nil
	}
	defer b.status.start(func() string { return "deleting " + counted(len(names), "queue") })()
	err := withChannel(b.url, func(ch *amqp.Channel) error {
		for _, name := range names {
			if _, err := ch.QueueDelete(name, false, false, false); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return []string{fmt.Sprintf("the queues were not all deleted, and will expire in %v: %v", benchQueueExpiry, err)}
	}
	return nil
}

// run loads the queues, and measures after the warm-up. An interrupt ends the measurement early.
func (b *benchmark) run(interrupted context.Context, queues []string) (*benchResult, error) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	m := loadgen.NewMeter()
	m.Consuming.Add(len(queues))
	for _, queue := range queues {
		clients.Go(func() { b.traffic.Consume(ctx, m, b.url, []string{queue}) })
	}
	m.Consuming.Wait()
	for _, queue := range queues {
		clients.Go(func() { b.traffic.Produce(ctx, m, b.url, []string{queue}) })
	}
	if _, err := b.watch(interrupted, m, "warming up", b.warmup); err != nil {
		return nil, err
	}
	if interrupted.Err() != nil {
		return nil, errors.New("interrupted before the measurement began")
	}
	m.Sampling.Store(true)
	span, err := b.watch(interrupted, m, "measuring", b.duration)
	if err != nil {
		return nil, err
	}
	return b.result(span, m)
}
