package backup_test

import (
	"log/slog"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestMain(m *testing.M) {
	backup.StartNode = func(t *testing.T, c config.Config) (*backup.TestingNode, error) {
		n, err := node.Start(t.Context(), options(t, c))
		if err != nil {
			return nil, err
		}
		return &backup.TestingNode{
			Node: n, ClusterID: n.ClusterID, Cluster: n.Management().Cluster, Groups: n.Management().Groups, Link: n.Site().Link,
		}, nil
	}
	backup.RestoreNode = func(t *testing.T, c config.Config, past *backup.Past) (standby.Restored, error) {
		return node.Restore(t.Context(), node.RestoreOptions{Options: options(t, c), Past: past})
	}
	m.Run()
}

func options(t *testing.T, c config.Config) node.Options {
	return node.Options{
		Config: c, Version: "test", Logger: slog.New(slog.DiscardHandler),
		Network: nodetest.Host().Network, FS: nodetest.Host().FS,
		Fatal: func(err error) { t.Errorf("node %d: fatal: %v", c.NodeID, err) },
		Gauges: func() alarm.Reading {
			return alarm.Reading{MemoryTotal: 1 << 40, DiskTotal: 1 << 40, DiskFree: 1 << 40}
		},
	}
}
