//go:build interop

package kombu

import (
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func client(t *testing.T) programs.Client { return programs.Celery(t) }

func TestEveryPartOfTheProtocolWithKombu(t *testing.T) { client(t).Basics(t, programs.Broker(t), "x") }

func TestNodeKilledUnderKombu(t *testing.T) { client(t).Failover(t) }
