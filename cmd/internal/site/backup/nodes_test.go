package backup_test

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

func TestMain(m *testing.M) {
	backup.StartNode = func(t *testing.T, c config.Config) (*backup.TestingNode, error) {
		n, err := nodetest.TryStart(t, node.Start, launch.Options(t, c))
		if err != nil {
			return nil, err
		}
		return &backup.TestingNode{
			Node: n, ClusterID: n.ClusterID, Cluster: n.Management().Cluster, Groups: n.Management().Groups, Link: n.Site().Link,
		}, nil
	}
	backup.RestoreNode = func(t *testing.T, c config.Config, past *backup.Past) (standby.Restored, error) {
		return node.Restore(t.Context(), node.RestoreOptions{Options: launch.Options(t, c), Past: past})
	}
	m.Run()
}
