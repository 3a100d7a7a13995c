package bench

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loadgen"
)

func TestBenchSaysWhenItsFiguresMislead(t *testing.T) {
	b := Benchmark{Queues: 2, Duration: 10 * time.Second, Traffic: loadgen.Traffic{Rate: 100, Prefetch: 10}}
	for _, c := range []struct {
		confirmed, consumed int64
		want                string
	}{
		{0, 0, "no message was confirmed"},
		{2000, 2000, `"confirmed_per_second":200,"consumed_per_second":200,"backlog":0,"confirm_latency_ms":null,"delivery_latency_ms":null,"notes":[]`},
		{1000, 1000, "offered 200 messages/s were not reached"},
		{2000, 1900, "fell 100 messages behind"},
	} {
		m := loadgen.NewMeter()
		m.Confirmed.Store(c.confirmed)
		m.Consumed.Store(c.consumed)
		r, err := b.result(&period{took: b.Duration, confirmed: c.confirmed, consumed: c.consumed}, m)
		text, _ := json.Marshal(r)
		if got := fmt.Sprint(string(text), err); !strings.Contains(got, c.want) {
			t.Errorf("%s lacks %s", got, c.want)
		}
	}
}
