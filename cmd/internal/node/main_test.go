package node_test

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

func TestMain(m *testing.M) {
	node.UseOptions(launch.Options)
	m.Run()
}
