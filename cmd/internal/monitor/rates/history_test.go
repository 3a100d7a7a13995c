package rates

import (
	"reflect"
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// kept fills a history for the given duration. Its gauge counts seconds, and its counter rises by
// ten per second.
func kept(h *History, from time.Time, lasts time.Duration) {
	for at := time.Duration(0); at < lasts; at += HistoryInterval {
		h.Take(from.Add(at+time.Millisecond), []float64{at.Seconds()}, []float64{10 * at.Seconds()})
	}
}

func TestTheHistoryHasAnHourInDetailAndADayInMinutes(t *testing.T) {
	var h History
	begin := time.Unix(1e9, 0).Truncate(time.Minute)
	kept(&h, begin, 25*time.Hour)
	end := begin.Add(25*time.Hour - HistoryInterval)
	fine, coarse := h.Since(0, HistoryInterval), h.Since(0, time.Minute)
	if len(fine) != 720 || len(coarse) != 1440 {
		t.Fatalf("%d samples and %d of minutes", len(fine), len(coarse))
	}
	if last := fine[719]; last[0] != float64(end.UnixMilli()) || last[1] != end.Sub(begin).Seconds() ||
		last[2] != 10 || fine[0][0] != last[0]-3595_000 {
		t.Errorf("from %v to %v", fine[0], last)
	}
	if last := coarse[1439]; last[0] != float64(end.Truncate(time.Minute).UnixMilli()) ||
		last[1] != end.Truncate(time.Minute).Sub(begin).Seconds()-27.5 || last[2] != 10 {
		t.Errorf("the last minute is %v", last)
	}
	if news := h.Since(int64(fine[700][0]), HistoryInterval); len(news) != 19 || news[0][0] != fine[701][0] {
		t.Errorf("%d samples are newer than the 701st", len(news))
	}
	perSample := int(unsafe.Sizeof(moment{})) + 8*len(api.HistoryFields)
	if bytes := perSample * (cap(h.fine) + cap(h.coarse)); bytes > 1<<20 {
		t.Errorf("it takes %d bytes", bytes)
	}
}

func TestACounterThatBeginsAnewHasNoRate(t *testing.T) {
	var h History
	begin := time.Unix(1e9, 0)
	h.Take(begin, []float64{0}, []float64{1000})
	h.Take(begin.Add(HistoryInterval), []float64{0}, []float64{5})
	for _, x := range h.Since(0, HistoryInterval) {
		if x[2] != 0 {
			t.Errorf("a rate of %v", x[2])
		}
	}
}

func TestImportedSamplesFillOnlyTheGaps(t *testing.T) {
	row := func(at, value float64) []float64 {
		return append([]float64{at}, slices.Repeat([]float64{value}, len(api.HistoryTotalFields))...)
	}
	var h ClusterHistory
	h.Merge([][]float64{row(10_000, 1)}, HistoryInterval)
	h.Merge([][]float64{row(5_000, 2), row(10_000, 2), row(15_000, 2), {20_000, 2}, {}}, HistoryInterval)
	if got, want := h.Since(0, HistoryInterval), [][]float64{row(5_000, 2), row(10_000, 1), row(15_000, 2)}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAnotherReplicasCountersAreNoTraffic(t *testing.T) {
	var h ClusterHistory
	for _, c := range []struct {
		node            uint64
		published, want float64
	}{{1, 100, 0}, {1, 110, 10}, {2, 5000, 10}, {2, 5005, 15}, {1, 120, 15}} {
		h.add(map[uint64]GroupReading{1: {Source: CounterSource{Node: c.node}, ByVhost: map[string]ClusterCounters{"id": {c.published}}}})
		if h.sum[0] != c.want {
			t.Errorf("after %v at node %d the sum is %v, want %v", c.published, c.node, h.sum[0], c.want)
		}
	}
}
