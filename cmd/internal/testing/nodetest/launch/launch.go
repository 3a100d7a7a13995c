package launch

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// Options returns the options of a test's node. A test that changes them passes them to
// nodetest.Start.
func Options(t *testing.T, c config.Config) node.Options {
	p := nodetest.NewProcess(t, c)
	return node.Options{
		Config:    c,
		Version:   "test",
		Logger:    p.Logger,
		Network:   p.Network,
		FS:        p.FS,
		Fatal:     p.Fatal,
		Gauges:    p.Gauges,
		QuickHash: true,
	}
}

// Node starts a node that is stopped when the test ends, if it was not before.
func Node(t *testing.T, c config.Config) *node.Node {
	t.Helper()
	return nodetest.Start(t, node.Start, Options(t, c))
}
