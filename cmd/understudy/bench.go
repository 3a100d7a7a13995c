package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/bench"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/loadgen"
)

const (
	// benchMemoryMax limits the bodies that may be in flight, in bytes.
	benchMemoryMax = 4 << 30
	benchQueuesMax = 10_000
)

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
	var b bench.Benchmark
	f, url := cmd.Flags(), amqpFlags(cmd)
	f.IntVar(&b.Queues, "queues", 1, "number of queues")
	f.StringVar(&b.QueueType, "queue-type", "quorum", "quorum or classic; only RabbitMQ stores them differently")
	f.DurationVar(&b.Duration, "duration", 10*time.Second, "how long to measure")
	f.DurationVar(&b.Warmup, "warmup", 2*time.Second, "how long to run before measuring")
	f.IntVar(&b.Traffic.Rate, "rate", 0, "messages per second and queue (default: as many as the broker confirms)")
	f.IntVar(&b.Traffic.Window, "unconfirmed", 1000, "most unconfirmed messages per publisher")
	f.IntVar(&b.Traffic.Prefetch, "prefetch", 1000, "most unacknowledged messages per consumer")
	size := f.String("size", "256", "size of a message's body, such as 256 or 4KiB")
	asJSON := f.Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		b.URL = *url
		b.Status = reporterFor(cmd)
		b.Traffic.AckEvery = 1
		b.Traffic.Configure = bridge.Configure
		if err := validateBench(&b, *size); err != nil {
			return console.Usage(err)
		}
		ctx, stop := console.Interruptible(context.Background())
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process at once
		warnings, err := b.Run(ctx, func(r *bench.Result) error { return printBench(cmd.OutOrStdout(), r, *asJSON) })
		warn(cmd.ErrOrStderr(), warnings)
		return err
	}
	return cmd
}

func validateBench(b *bench.Benchmark, size string) error {
	bytes, ok := units.Size(size)
	if !ok || bytes < loadgen.StampBytes || bytes > benchMemoryMax {
		return fmt.Errorf("--size: %q is not a size of at least %d bytes, such as 256 or 4KiB", size, loadgen.StampBytes)
	}
	b.Traffic.Bytes = int(bytes)
	for _, f := range []struct {
		name             string
		value, low, high int
	}{
		{"queues", b.Queues, 1, benchQueuesMax}, {"rate", b.Traffic.Rate, 0, 10_000_000},
		{"unconfirmed", b.Traffic.Window, 1, math.MaxUint16}, {"prefetch", b.Traffic.Prefetch, 1, math.MaxUint16},
	} {
		if f.value < f.low || f.value > f.high {
			return fmt.Errorf("--%s must be from %d to %d", f.name, f.low, f.high)
		}
	}
	const overhead = 64 // bytes that the client keeps per message
	switch inFlight := int64(b.Queues) * int64(b.Traffic.Window+b.Traffic.Prefetch) * (bytes + overhead); {
	case b.QueueType != "quorum" && b.QueueType != "classic":
		return fmt.Errorf("--queue-type: %q is neither quorum nor classic", b.QueueType)
	case b.Duration <= 0 || b.Warmup < 0:
		return errors.New("--duration must be above 0, and --warmup 0 or more")
	case inFlight > benchMemoryMax:
		return fmt.Errorf("%s of messages could be in flight, more than %s: lower --size, --queues, --unconfirmed or --prefetch",
			console.Bytes(inFlight), console.Bytes(benchMemoryMax))
	}
	return nil
}

func printBench(out io.Writer, r *bench.Result, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	fmt.Fprintf(out, "%s, messages of %s, measured for %.1f s\n\n",
		console.Counted(r.Queues, "queue"), console.Bytes(int64(r.SizeBytes)), r.Seconds)
	row := func(name string, rate float64, l *bench.Latency) []any {
		cells := []any{name, fmt.Sprintf("%.0f", rate)}
		if l == nil {
			return append(cells, "-", "-", "-", "-", "-")
		}
		for _, ms := range []float64{l.P50, l.P90, l.P99, l.P999, l.Max} {
			cells = append(cells, fmt.Sprintf("%.2f ms", ms))
		}
		return cells
	}
	err := table(out, []string{"STAGE", "MESSAGES/S", "P50", "P90", "P99", "P99.9", "MAX"},
		[][]any{row("confirmed", r.ConfirmedPerSecond, r.Confirm), row("delivered", r.ConsumedPerSecond, r.Delivery)})
	for _, note := range r.Notes {
		fmt.Fprintln(out, "\n"+note)
	}
	return err
}
