package understudytest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// timeout limits a start or a stop.
const timeout = 2 * time.Minute

// Broker is one node. Its addresses and its data survive Stop and Restart.
type Broker struct {
	t       testing.TB
	cfg     config.Config
	cluster []*Broker  // all brokers of the cluster, including this one
	node    *node.Node // nil while stopped
}

// Start starts a single broker, and returns once it accepts clients.
func Start(t testing.TB) *Broker {
	t.Helper()
	return StartCluster(t, 1)[0]
}

// StartCluster starts a cluster of n brokers, and returns once all accept clients.
func StartCluster(t testing.TB, n int) []*Broker {
	t.Helper()
	if n < 1 {
		t.Fatalf("understudytest: a cluster needs at least 1 broker, not %d", n)
	}
	cluster := make([]*Broker, n)
	members := make([]string, n)
	for i := range cluster {
		c := config.Default()
		addresses := loopback.Addresses(t, 3)
		c.NodeID, c.Groups, c.Data = uint64(i+1), 1, t.TempDir()
		c.AMQP = addresses[0]
		c.Admin = addresses[1]
		c.Peer = addresses[2]
		c.Link = ""
		c.DiskFreeMin = "0" // other tests may fill the disk
		cluster[i], members[i] = &Broker{t: t, cfg: c, cluster: cluster}, fmt.Sprintf("%d=%s", c.NodeID, c.Peer)
	}
	t.Cleanup(func() {
		for _, b := range cluster {
			b.Stop()
		}
	})
	for _, b := range cluster {
		b.cfg.Cluster = strings.Join(members, ",")
		b.start()
	}
	cluster[0].awaitCluster()
	return cluster
}

// URL returns the broker's AMQP URL, with the credentials of guest.
func (b *Broker) URL() string { return "amqp://guest:guest@" + b.cfg.AMQP + "/" }

// AdminURL returns the base URL of the broker's HTTP API, with the credentials of guest and without
// a trailing slash.
func (b *Broker) AdminURL() string { return "http://guest:guest@" + b.cfg.Admin }

// Stop stops the broker and closes its clients with 320 (CONNECTION_FORCED). It does nothing if the
// broker is stopped.
func (b *Broker) Stop() {
	b.t.Helper()
	if b.node == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := b.node.Stop(ctx); err != nil {
		b.t.Errorf("understudytest: stop broker %d: %v", b.cfg.NodeID, err)
	}
	b.node = nil
}

// Restart stops the broker if it is running, and starts it again. If a majority of the cluster is
// then running, it returns once those brokers accept clients, and otherwise at once.
func (b *Broker) Restart() {
	b.t.Helper()
	b.Stop()
	b.start()
	b.awaitCluster()
}

func (b *Broker) start() {
	b.t.Helper()
	n, err := node.Start(context.Background(), node.Options{
		Config: b.cfg, Version: "understudytest",
		Logger: logger(b.t, slog.LevelError),
		Fatal:  func(err error) { b.t.Errorf("understudytest: broker %d has failed: %v", b.cfg.NodeID, err) },
	})
	if err != nil {
		b.t.Fatalf("understudytest: start broker %d: %v", b.cfg.NodeID, err)
	}
	b.node = n
}

// awaitCluster waits until the running brokers are ready, if they are a majority.
func (b *Broker) awaitCluster() {
	b.t.Helper()
	running := slices.DeleteFunc(slices.Clone(b.cluster), func(x *Broker) bool { return x.node == nil })
	if len(running) <= len(b.cluster)/2 {
		return
	}
	deadline := time.Now().Add(timeout)
	for _, x := range running {
		for err := x.node.Ready(); err != nil; err = x.node.Ready() {
			if time.Now().After(deadline) {
				b.t.Fatalf("understudytest: broker %d is not ready after %v: %v", x.cfg.NodeID, timeout, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func logger(t testing.TB, level slog.Leveler) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: level}))
}
