package v10

import (
	"maps"
	"slices"
	"sync"
)

// place of a delivery in the session's terms.
type delivery struct {
	channel uint16 // 0: settled
	tag     uint64
}

// pageSize is how many deliveries are kept, and forgotten, together.
const pageSize = 256

// sparesMax is how many empty pages are kept: deliveries that are settled as they come use two in turn.
const sparesMax = 2

type page struct {
	left int // that are not settled
	list [pageSize]delivery
}

// deliveries number what a session delivers, and are what its client is to settle. An id is the lower half of a number, so
// that ids wrap and numbers do not. Safe from any goroutine.
type deliveries struct {
	mu    sync.Mutex
	pages map[int64]*page
	last  *page   // the newest, nil once it is empty
	high  int64   // its number
	spare []*page // empty ones, to be used again
	low   int64   // the first page that may be there
	next  int64   // number of the next delivery
}

// add numbers a delivery, and answers its id. One of channel 0 is settled.
func (d *deliveries) add(channel uint16, tag uint64) (id uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.next
	d.next++
	if channel == 0 {
		return uint32(n)
	}
	if d.last == nil || d.high != n/pageSize {
		d.last, d.high = d.open(n/pageSize), n/pageSize
	}
	d.last.left++
	d.last.list[n%pageSize] = delivery{channel, tag}
	return uint32(n)
}

// open adds an empty page.
func (d *deliveries) open(number int64) (p *page) {
	if d.pages == nil {
		d.pages = map[int64]*page{}
	}
	if len(d.pages) == 0 {
		d.low = number
	}
	if n := len(d.spare); n > 0 {
		p, d.spare = d.spare[n-1], d.spare[:n-1]
	} else {
		p = &page{}
	}
	d.pages[number] = p
	return p
}

// number is the one nearest to the next whose id this is.
func (d *deliveries) number(id uint32) int64 { return d.next + int64(int32(id-uint32(d.next))) }

// settle takes out those from first to last that are there, and calls each in order, with its id.
func (d *deliveries) settle(first, last uint32, each func(uint32, delivery)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.pages) > 0 && d.pages[d.low] == nil {
		d.low++
	}
	for n, end := max(d.number(first), d.low*pageSize), min(d.number(last)+1, d.next); n < end; n = (n/pageSize + 1) * pageSize {
		p := d.pages[n/pageSize]
		for k := n; p != nil && k < min(end, (n/pageSize+1)*pageSize); k++ {
			if x := &p.list[k%pageSize]; x.channel != 0 {
				each(uint32(k), *x)
				d.clear(k/pageSize, p, x)
			}
		}
	}
}

func (d *deliveries) clear(number int64, p *page, x *delivery) {
	*x = delivery{}
	if p.left--; p.left == 0 {
		if delete(d.pages, number); p == d.last {
			d.last = nil
		}
		if len(d.spare) < sparesMax {
			d.spare = append(d.spare, p)
		}
	}
}

// forget takes out the deliveries of a link that ends, and calls each in order.
func (d *deliveries) forget(channel uint16, each func(delivery)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(d.pages)) {
		p := d.pages[number]
		for i := range p.list {
			if x := &p.list[i]; x.channel == channel {
				each(*x)
				d.clear(number, p, x)
			}
		}
	}
}
