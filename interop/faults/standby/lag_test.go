package standby

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// lagColumns returns the lag, the contact age and the age of the recovery point that "standby status"
// prints for group 1.
func lagColumns(t *testing.T, n *harness.Node) []string {
	t.Helper()
	out := understudy(t, "standby", "status", "--verbose", "--admin-url", "http://"+n.Admin)
	_, rows, _ := strings.Cut(string(out), "CONTACT AGE")
	for line := range strings.Lines(rows) {
		if fields := strings.Fields(line); len(fields) >= 8 && fields[0] == "1" {
			return fields[5:8]
		}
	}
	t.Fatalf("standby status has no row of group 1:\n%s", out)
	return nil
}

// The simulation checks the values of the API.
func TestLinkStatusPrintsTheLagUntilThePromotion(t *testing.T) {
	t.Parallel()
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	n := p.Standby.Node(1)
	awaitColumns := func(secondsMin float64) {
		until(t, fmt.Sprint("each column is at least ", secondsMin), func(context.Context) error {
			time.Sleep(200 * time.Millisecond) // each call starts a process
			for i, column := range lagColumns(t, n) {
				if seconds, err := strconv.ParseFloat(column, 64); err != nil || seconds < secondsMin {
					return fmt.Errorf("column %d is %s", i, column)
				}
			}
			return nil
		})
	}
	awaitColumns(0)
	p.CutLinks()
	awaitColumns(2)
	p.HealLinks()
	must(t, p.WaitCaughtUp(harness.Timeout))
	understudy(t, "standby", "promote", "--force", "--admin-url", "http://"+n.Admin)
	until(t, "the promoted node has no lag", func(context.Context) error {
		if columns := lagColumns(t, n); strings.Trim(columns[0], "0.") != "" || columns[1] != "never" || columns[2] != "never" {
			return fmt.Errorf("it prints %q", columns)
		}
		return nil
	})
}
