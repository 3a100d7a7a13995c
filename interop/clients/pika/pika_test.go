package pika

import (
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func client(t *testing.T) programs.Client { return programs.Pika(t) }

func TestTutorialsWithPika(t *testing.T) { client(t).Tutorials(t, programs.Broker(t)) }

func TestEveryPartOfTheProtocolWithPika(t *testing.T) { client(t).Basics(t, programs.Broker(t), "d") }

func TestNodeKilledUnderPika(t *testing.T) { client(t).Failover(t) }

func TestSessionOutlivesTwoNodesUnderPika(t *testing.T) { client(t).Session(t) }
