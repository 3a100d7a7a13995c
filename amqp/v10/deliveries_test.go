package v10

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestDeliveriesAreSettledByIdsThatWrap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := &deliveries{next: rapid.SampledFrom([]int64{0, math.MaxInt32 - 400, math.MaxUint32 - 400}).Draw(t, "next")}
		var ids []uint32 // the model: the unsettled ids, in order
		var open []delivery
		take := func(want []delivery, do func(func(delivery))) {
			t.Helper()
			var got []delivery
			do(func(x delivery) { got = append(got, x) })
			if !slices.Equal(got, want) {
				t.Fatalf("%v are taken, want %v", got, want)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				for range rapid.IntRange(1, 300).Draw(t, "count") {
					x := delivery{uint16(len(ids) % 3), uint64(len(ids))}
					ids = append(ids, d.add(x.channel, x.tag))
					if open = append(open, x); len(ids) > 1 && ids[len(ids)-1] != ids[len(ids)-2]+1 {
						t.Fatalf("id %d comes behind %d", ids[len(ids)-1], ids[len(ids)-2])
					}
				}
			},
			"settle": func(t *rapid.T) {
				if len(ids) == 0 {
					return
				}
				from := rapid.IntRange(0, len(ids)-1).Draw(t, "from")
				to := rapid.IntRange(from, len(ids)-1).Draw(t, "to")
				first, last := ids[from], ids[to]
				if rapid.Bool().Draw(t, "and all that will be") {
					last, to = last+1e6, len(ids)-1
				}
				var want []delivery
				for i := from; i <= to; i++ {
					if open[i].channel != 0 {
						want = append(want, open[i])
					}
					open[i] = delivery{}
				}
				take(want, func(each func(delivery)) { d.settle(first, last, func(_ uint32, x delivery) { each(x) }) })
			},
			"forget": func(*rapid.T) {
				var want []delivery
				for i := range open {
					if open[i].channel == 1 {
						want = append(want, open[i])
						open[i] = delivery{}
					}
				}
				take(want, func(each func(delivery)) { d.forget(1, each) })
			},
		})
	})
}

func TestADeliveryThatIsHeldLongCanBeSettled(t *testing.T) {
	d := &deliveries{}
	d.add(1, 7)
	for range 1 << 10 {
		d.next += 1 << 20 // simulates other deliveries that are already settled
		id := d.add(1, 8)
		count := 0
		d.settle(id, id, func(uint32, delivery) { count++ })
		if count != 1 {
			t.Fatalf("delivery %d is not settled", id)
		}
	}
	var got []delivery
	d.settle(0, d.add(0, 0), func(_ uint32, x delivery) { got = append(got, x) })
	if len(got) != 1 ||
		got[0].tag != 7 || len(d.pages) != 0 {
		t.Errorf("%v are taken, and %d pages kept", got, len(d.pages))
	}
}

func TestTheRefusalOfABrowserCountsItsUnsettledDeliveries(t *testing.T) {
	d := &deliveries{}
	for range browsedMax / pageSize {
		if f := d.checkRoom(); f != nil {
			t.Fatalf("refused with %d pages: %v", len(d.pages), f)
		}
		d.add(1, browsedTag)
		d.next += pageSize - 1 // simulates other deliveries that are already settled
	}
	if f := d.checkRoom(); f == nil || !strings.Contains(fmt.Sprint(*f), "has 4096 unsettled deliveries") {
		t.Errorf("the refusal is %v", f)
	}
	d.settle(0, 0, func(uint32, delivery) {})
	if f := d.checkRoom(); f != nil {
		t.Errorf("refused after a page was settled: %v", f)
	}
}
