package rhea

import (
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestEveryPartOfTheProtocolWithRhea(t *testing.T) { programs.Rhea(t).Basics10(t) }

func TestNodeKilledUnderRheasSession(t *testing.T) { programs.Rhea(t).SessionFailover10(t) }

func TestRheaPassesThroughACutSidecar(t *testing.T) { programs.Rhea(t).ThroughCutSidecar10(t) }
