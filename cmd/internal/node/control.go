package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Control has the operations of rabbitmqctl that concern only this node.
type Control struct {
	n           *Node
	suspending  chan struct{} // closed by Suspend
	suspendOnce sync.Once
}

// SetAlarmLimits implements admin.Node.
func (c *Control) SetAlarmLimits(ctx context.Context, change api.AlarmLimits, by string) error {
	n := c.n
	if change == (api.AlarmLimits{}) {
		return errors.New("the request has no limit: give memory_high or disk_free_min")
	}
	r := n.alarms.Measure()
	memory, err := bytesOf(change.MemoryHigh, r.MemoryTotal, 1)
	if err != nil {
		return fmt.Errorf("memory_high: %w", err)
	}
	disk, err := bytesOf(change.DiskFreeMin, r.MemoryTotal, 1000)
	if err != nil {
		return fmt.Errorf("disk_free_min: %w", err)
	}
	limits := n.alarms.Edit(func(l *alarm.Limits) {
		if change.MemoryHigh != nil {
			l.MemoryFixed = max(memory, 1) // as in RabbitMQ, 0 raises the alarm
		}
		if change.DiskFreeMin != nil {
			l.DiskFree = []alarm.Floor{{Bytes: disk}}
		}
	})
	n.alarms.Evaluate()
	if change.MemoryHigh != nil && n.o.MemoryLimitChanged != nil {
		n.o.MemoryLimitChanged(memory)
	}
	text := fmt.Sprintf("memory: %d bytes, free disk: %d bytes", limits.MemoryBytes(r), limits.DiskBytes(r))
	n.log.Info("the alarm limits are changed until the next start", "by", by, "limits", text)
	n.audit.Keep(audit.CallerOf(ctx).Did(audit.Event{Event: "alarm_limits_set", By: by, Text: text}))
	return nil
}

// bytesOf returns an amount in bytes, or 0 for nil.
func bytesOf(a *api.Amount, memory uint64, largestShare float64) (uint64, error) {
	switch {
	case a == nil:
		return 0, nil
	case (a.Bytes == nil) == (a.ShareOfMemory == nil):
		return 0, errors.New("give either bytes or share_of_memory")
	case a.Bytes != nil && *a.Bytes > math.MaxInt64:
		return 0, errors.New("the number of bytes is too large")
	case a.Bytes != nil:
		return *a.Bytes, nil
	case *a.ShareOfMemory < 0 || *a.ShareOfMemory > largestShare:
		return 0, fmt.Errorf("the share must be between 0 and %v", largestShare)
	case memory == 0:
		return 0, errors.New("this node cannot measure its host's memory: give a number of bytes")
	}
	return uint64(*a.ShareOfMemory * float64(memory)), nil
}

// Suspend implements admin.Node.
func (c *Control) Suspend(ctx context.Context, by string) {
	c.n.awaitCatchUp(ctx)
	c.suspendOnce.Do(func() {
		c.n.audit.Keep(audit.CallerOf(ctx).Did(audit.Event{Event: "node_stopped", By: by}))
		close(c.suspending)
	})
}

// Suspending is closed when rabbitmqctl stop_app has been called. The caller then stops the node,
// and calls Rest.
func (c *Control) Suspending() <-chan struct{} { return c.suspending }

// Rest holds the data directory of a stopped node, and serves its socket. The channel is closed
// when rabbitmqctl start_app is called. release frees the directory.
func (c *Control) Rest() (wanted <-chan struct{}, release func() error, err error) {
	n := c.n
	dir, err := datadir.Open(n.o.FS, n.cfg.Data, n.o.program())
	if err != nil {
		return nil, nil, err
	}
	l, err := dir.Listen(n.o.host())
	if err != nil {
		return nil, nil, errors.Join(err, dir.Close())
	}
	service, err := n.openDiscovery()
	if err != nil {
		return nil, nil, errors.Join(err, l.Close(), dir.Close())
	}
	rest := resting{n: n, dir: dir}
	if service != nil {
		rest.discovery = service
	}
	start := make(chan struct{})
	once := sync.OnceFunc(func() { close(start) })
	routes := http.NewServeMux()
	routes.HandleFunc("GET "+api.StopPath, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentTypeJSON)
		_ = json.NewEncoder(w).Encode(n.Name())
	})
	routes.HandleFunc("POST "+api.StartPath, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
		_ = http.NewResponseController(w).Flush() // send the response before the server is closed
		once()
	})
	routes.HandleFunc("POST "+api.ResetPath, serveDeparture(rest.reset))
	routes.HandleFunc("POST "+api.JoinPath, serveDeparture(rest.join))
	var maintenance atomic.Bool
	routes.HandleFunc(api.MaintenancePath, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			maintenance.Store(true)
		} else if !maintenance.Load() {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	routes.HandleFunc("GET /api/feature-flags", func(w http.ResponseWriter, _ *http.Request) { // Ansible reads them before revive
		w.Header().Set("Content-Type", contentTypeJSON)
		_ = json.NewEncoder(w).Encode(admin.FeatureFlags)
	})
	routes.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentTypeJSON)
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(api.Health{
			Status: "failed",
			Reason: "it was stopped with stop_app or drain: run rabbitmqctl start_app",
		})
	})
	server := &http.Server{Handler: routes, ReadHeaderTimeout: httpHeaderTimeout, IdleTimeout: httpIdleTimeout}
	go func() {
		defer panics.Recover(n.log, panics.Request, nil)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			n.o.Fatal(fmt.Errorf("admin socket: %w", err))
		}
	}()
	return start, func() error { return errors.Join(server.Close(), rest.close()) }, nil
}
