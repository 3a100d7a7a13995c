package daemon

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

// describeMetrics returns the sidecar's metrics as lines of their record, and as rows of the reference.
func describeMetrics(t *testing.T) (lines []string, rows [][]string) {
	families, err := sidecarMetrics(new(sidecar.Sidecar)).Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		kind := strings.ToLower(f.GetType().String())
		lines = append(lines, f.GetName()+" "+kind)
		rows = append(rows, []string{"`" + f.GetName() + "`", kind, f.GetHelp()})
	}
	return lines, rows
}

func TestSurfaceOfTheSidecarsMetrics(t *testing.T) {
	lines, _ := describeMetrics(t)
	surface.Check(t, "sidecar-metrics.txt", lines)
}

func TestTheManualHasTheSidecarsMetrics(t *testing.T) {
	_, rows := describeMetrics(t)
	manual.Check(t, manual.Reference, "metrics of the sidecar", manual.Table([]string{"metric", "type", "what"}, rows))
}
