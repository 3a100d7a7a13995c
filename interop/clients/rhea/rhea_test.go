package rhea

import (
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
)

// version of rhea that is tested with.
const version = "3.0.5"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func client(t *testing.T) programs.Client { return programs.Node(t, "rhea-"+version, "rhea@"+version) }

func TestEveryPartOfTheProtocolWithRhea(t *testing.T) { client(t).Basics10(t) }

func TestNodeKilledUnderRheasSession(t *testing.T) { client(t).SessionFailover10(t) }
