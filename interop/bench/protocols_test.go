package bench

import (
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestProtocols compares raw AMQP 1.0 clients with raw AMQP 0-9-1 clients, and go-amqp on
// Understudy with go-amqp on a broker that stores nothing. Without -measure it is a smoke test of
// the second comparison.
func TestProtocols(t *testing.T) {
	warmup := 100 * time.Millisecond
	lasts := 200 * time.Millisecond
	times := 1
	if *measuring {
		warmup, lasts, times = time.Second/2, *duration/5, *rounds
	}
	for _, name := range []string{"raw10", "raw10-3", "lib10"} {
		l := named(name)
		if !wanted(name) || (l.raw && !*measuring) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			mark := &side{name: "0-9-1", load: l}
			if l.raw {
				mark.load.v10, mark.broker = false, ours(t, l.nodes)
			} else {
				mark.name, mark.broker, mark.load.null = "null", startNull(t, "1.0"), true
			}
			all := sides{mark, {name: "1.0", against: mark.name, broker: ours(t, l.nodes), load: l}}
			must(t, all.take(times, warmup, lasts))
			t.Logf("%d rounds of %v:%v", times, lasts, all)
		})
	}
}
