package pull

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
)

func TestPlan(t *testing.T) {
	const now = 100_000
	aged := func(millis int64) core.Head { return core.Head{Since: now - millis} }
	alone := func(n int, age int64) core.Stock { return core.Stock{Ready: n, Top: n, Head: aged(age)} }
	served := func(n int, age int64) core.Stock { return core.Stock{Served: true, Ready: n, Top: n, Head: aged(age)} }
	reserved := func(age int64) core.Stock { return core.Stock{Served: true, Reserved: 3, ReservedSince: now - age} }
	ranked := func(x core.Stock, rank, top int) core.Stock {
		x.Rank, x.Top = rank, top
		return x
	}
	idle := core.Demand{Credit: 10}
	busy := core.Demand{Room: 10, Head: core.Head{Rank: 1, Since: now - 5000}}
	for _, x := range []struct {
		name   string
		demand core.Demand
		coming int
		stocks []core.Stock // the queue's messages in groups 1, 2 and so on
		want   string       // the count for each group; + includes reserved messages
	}{
		{"no credit", core.Demand{}, 0, []core.Stock{alone(5, 9000)}, ""},
		{"the oldest first, up to the credit", idle, 0, []core.Stock{alone(8, 0), alone(7, 50), alone(9, 10)}, " 2:7 3:3"},
		{"messages on their way use credit", idle, 6, []core.Stock{alone(8, 0)}, " 1:4"},
		{"priority before age", idle, 0, []core.Stock{alone(20, 900), ranked(alone(20, 0), 1, 20)}, " 2:10"},
		{"a fragment's own consumers come first", idle, 0, []core.Stock{served(5, 199), served(5, 200)}, " 2:5"},
		{"a pulled message stays for a second", idle, 0, []core.Stock{reserved(999), reserved(1000)}, " 2:3+"},
		{"a batch has a limit", core.Demand{Credit: 2000}, 0, []core.Stock{alone(5000, 1), alone(5000, 0)}, " 1:1024 2:976"},
		{"another queue of that name", idle, 0, []core.Stock{{Created: 7, Ready: 5, Top: 5}}, ""},
		{"a second older than our backlog", busy, 2,
			[]core.Stock{ranked(served(50, 5999), 1, 50), ranked(served(50, 6000), 1, 50)}, " 2:8"},
		{"other priorities than our backlog", busy, 0, []core.Stock{ranked(alone(50, 9000), 0, 50), ranked(alone(50, 0), 2, 4)}, " 2:4"},
		{"busy consumers never take pulled messages", busy, 0, []core.Stock{reserved(60_000)}, ""},
	} {
		var sources []*source
		for i := range x.stocks {
			sources = append(sources, &source{uint64(i + 1), now, core.Supply{Stocks: x.stocks[i : i+1]}})
		}
		wants := plan([]core.Demand{x.demand}, byQueue(sources), map[uint32]int{0: x.coming})
		got := ""
		for _, s := range sources {
			for _, w := range wants[s.group] {
				got += fmt.Sprintf(" %d:%d", s.group, w.Count)
				if w.Again {
					got += "+"
				}
			}
		}
		if got != x.want {
			t.Errorf("%s: got %q, want %q", x.name, got, x.want)
		}
	}
}
