package nodetest

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/internal/platform"
)

// Healthy is a reading of memory and disk that raises no alarm.
var Healthy = alarm.Reading{MemoryUsed: 1 << 30, MemoryTotal: 16 << 30, DiskFree: 500 << 30, DiskTotal: 1 << 40}

// FullMemoryWhile returns gauges that raise the memory alarm while full returns true, and are Healthy otherwise.
func FullMemoryWhile(full func() bool) alarm.Gauges {
	return func() alarm.Reading {
		reading := Healthy
		if full() {
			reading.MemoryUsed = reading.MemoryTotal
		}
		return reading
	}
}

// Process has the options that a node otherwise gets from its process and its host.
type Process struct {
	platform.Host
	Logger *slog.Logger // see the function Logger
	Gauges alarm.Gauges // always Healthy
	Fatal  func(error)  // fails the test
}

// NewProcess returns the surroundings of the node with the settings c. Its lines in the log carry
// its peer address, because the nodes of two clusters may have the same id.
func NewProcess(t *testing.T, c config.Config) Process {
	name := fmt.Sprintf("node %d at %s", c.NodeID, c.Peer)
	return Process{
		Host:   Host(),
		Logger: Logger(t, name),
		Gauges: func() alarm.Reading { return Healthy },
		Fatal:  func(err error) { t.Errorf("%s: fatal: %v", name, err) },
	}
}

// stoppable is a node that knows whether it has been stopped.
type stoppable interface {
	Node
	Stopping() bool
}

// Start starts a node that is stopped when the test ends, if it was not before. start is
// node.Start, and the options o are built from a Process.
func Start[O any, N stoppable](t *testing.T, start func(context.Context, O) (N, error), o O) N {
	t.Helper()
	n, err := TryStart(t, start, o)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TryStart is like Start, but returns the error of a start that fails.
func TryStart[O any, N stoppable](t *testing.T, start func(context.Context, O) (N, error), o O) (N, error) {
	n, err := start(context.Background(), o)
	if err != nil {
		return n, err
	}
	t.Cleanup(func() {
		if !n.Stopping() {
			Stop(t, n)
		}
	})
	return n, nil
}
