package visitors

import (
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
)

var standbys = []roster.Site{{Cluster: "b"}, {Cluster: "c"}}

func TestOnlyASidecarsNewestReportCounts(t *testing.T) {
	one, other := visitor{"app", 1}, visitor{"app", 2}
	got := summarize([]page{
		{Sidecars: []visit{{visitor: one, Reached: ",", Age: 9 * time.Second}, {visitor: other, Reached: ",b,c"}}},
		{Sidecars: []visit{{visitor: one, Reached: ",b", Age: 4 * time.Second}}},
	}, standbys)
	if want := (summary{"c": {StrandedSidecars: 1, StrandedHosts: []string{"app"}}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestASidecarThatDoesNotFitIsUnverified(t *testing.T) {
	b := New(groups.New(1, 1, slog.New(slog.DiscardHandler)))
	for i := range uint64(visitsKept + 10) {
		b.Reported("app:1", i, ",b,c")
	}
	reports := b.sidecars.recent(time.Hour)
	if got := summarize([]page{{Sidecars: reports}}, standbys); len(reports) != visitsKept+1 || got["b"].UnverifiedSidecars != 1 {
		t.Errorf("%d reports give %+v", len(reports), got)
	}
}
