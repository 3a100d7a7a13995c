package admin

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const samplesMax = 500 // per requested range, as in RabbitMQ

// spansOf parses lengths_age, lengths_incr, msg_rates_age and msg_rates_incr, in seconds. If they
// are out of range, it writes 400 and returns false.
func spansOf(w http.ResponseWriter, r *http.Request) (spans api.Ranges, ok bool) {
	q := r.URL.Query()
	for _, x := range []struct {
		name string
		to   *api.Range
	}{{"lengths", &spans.Lengths}, {"msg_rates", &spans.Rates}} {
		age, noAge := strconv.Atoi(q.Get(x.name + "_age"))
		interval, noInterval := strconv.Atoi(q.Get(x.name + "_incr"))
		if noAge != nil || noInterval != nil {
			continue
		}
		if age <= 0 || interval <= 0 || age/interval > samplesMax || age > int(10*365*24*time.Hour/time.Second) {
			fail(w, http.StatusBadRequest, "bad_request", fmt.Sprintf("Invalid range parameters: age %d, incr %d", age, interval))
			return spans, false
		}
		*x.to = api.Range{Age: time.Duration(age) * time.Second, Interval: time.Duration(interval) * time.Second}
	}
	return spans, true
}
