package v091

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
)

func TestAReportCountsOnlyWithThePassOfALogin(t *testing.T) {
	for _, c := range []struct {
		known, shown string
		counts       bool
	}{{"pass", "pass", true}, {"pass", "", false}, {"pass", "guess", false}, {"", "", false}} {
		g, counted := newRig(t), false
		g.opts.Pass = func() string { return c.known }
		g.opts.Reached = func(string, uint64, string) { counted = true }
		g.feed(exact.Append(nil, &exact.Reach{Client: 1, Reached: ",", Pass: c.shown}))
		if counted != c.counts {
			t.Errorf("%+v: counted: %v", c, counted)
		}
	}
}
