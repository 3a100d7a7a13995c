package upgrade

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// A cluster of the newest release keeps its feature level until the upgrade is finalized. Meanwhile
// this version offers all of the release's features, and stores them so that the release reads
// them.
func TestTheNewestReleaseReadsThisVersionsDataBeforeTheUpgradeIsFinalized(t *testing.T) {
	r := Previous(t)
	p := r.newPair(t, versions{r.Binary(t), r.Binary(t)})
	must(t, p.StartSource())
	n := p.Source.Node(1)
	roll(t, harness.Binary(t), n)
	open, err := r.furnish(t, n)
	for _, conn := range open {
		defer func() { _ = conn.CloseDeadline(time.Now()) }()
	}
	must(t, err)
	must(t, harness.Await(harness.Timeout, func(ctx context.Context) error { return furnished(ctx, n) }))
	n.Kill9()
	n.SetBinary(r.Binary(t))
	must(t, errors.Join(n.Start(), n.WaitReady(t.Context())))
	found, err := r.inventory(t.Context(), n)
	must(t, err)
	recorded, err := os.ReadFile(r.file("killed", ".txt"))
	must(t, err)
	// Leave out fingerprints and the times in messages, which differ from those of the recorded run.
	lines := func(text string) []string {
		return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !timeless.MatchString(line) })
	}
	if got, want := lines(found), lines(string(recorded)); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("clients find\n%s\nand in the release's own folder\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

var timeless = regexp.MustCompile(`^(session|stream|vhost|event|firehose|mqtt|backups) `)
