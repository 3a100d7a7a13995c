package v10

import (
	"cmp"
	"slices"
	"sync"
)

// delivery identifies a delivery in the state machine.
type delivery struct {
	channel uint16 // 0 means that the delivery is settled
	tag     uint64
}

// browsedTag is the tag of a browsed copy. The state machine has no such delivery: its outcome does
// nothing.
const browsedTag = 0

// pageSize is the number of consecutive deliveries in a page, the block in which the table of
// unsettled deliveries is allocated and freed.
const pageSize = 256

// sparesMax is how many empty blocks of the table of unsettled deliveries are kept for reuse. A
// client that settles promptly alternates between two.
const sparesMax = 2

type page struct {
	number int64
	left   int // number of unsettled deliveries
	list   [pageSize]delivery
}

// deliveries assigns a session's delivery ids, and tracks the unsettled deliveries. An id is the
// lower 32 bits of a number that never wraps. It is safe from any goroutine.
type deliveries struct {
	mu     sync.Mutex
	pages  []*page            // sorted by number; no page is empty
	used   map[uint16][]int64 // by channel, the numbers of the pages that may hold its deliveries
	recent uint16             // a channel that is known to list the last page in used, or 0
	spare  []*page            // empty pages for reuse
	next   int64              // number of the next delivery
}

// add records a delivery and returns its id. Channel 0 marks a pre-settled delivery, which is not
// tracked.
func (d *deliveries) add(channel uint16, tag uint64) (id uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.next
	d.next++
	if channel == 0 {
		return uint32(n)
	}
	if len(d.pages) == 0 || d.pages[len(d.pages)-1].number != n/pageSize {
		d.open(n / pageSize)
	}
	p := d.pages[len(d.pages)-1]
	p.left++
	p.list[n%pageSize] = delivery{channel, tag}
	if d.recent != channel {
		d.use(channel, p.number)
	}
	return uint32(n)
}

// open adds an empty block (page) to the table of unsettled deliveries.
func (d *deliveries) open(number int64) {
	var p *page
	if n := len(d.spare); n > 0 {
		p = d.spare[n-1]
		d.spare = d.spare[:n-1]
	} else {
		p = &page{}
	}
	p.number = number
	d.pages = append(d.pages, p)
	d.recent = 0
}

// use adds the newest block (page) of unsettled deliveries to the list of blocks in which a channel
// has deliveries. When that list is full, freed blocks are removed from it, and it gets room for as
// many entries again.
func (d *deliveries) use(channel uint16, number int64) {
	d.recent = channel
	list := d.used[channel]
	if n := len(list); n > 0 && list[n-1] == number {
		return
	}
	if len(list) == cap(list) {
		list = slices.DeleteFunc(list, func(number int64) bool {
			_, there := d.find(number)
			return !there
		})
		list = slices.Grow(list, len(list))
	}
	if d.used == nil {
		d.used = map[uint16][]int64{}
	}
	d.used[channel] = append(list, number)
}

// find returns the index of the first block of unsettled deliveries with at least this number, and
// whether its number is equal.
func (d *deliveries) find(number int64) (at int, there bool) {
	return slices.BinarySearchFunc(d.pages, number, func(p *page, n int64) int { return cmp.Compare(p.number, n) })
}

// checkRoom refuses to send a queue browser another message once the table of unsettled deliveries
// has grown to browsedMax slots. A block of slots is freed only when all its deliveries are
// settled.
func (d *deliveries) checkRoom() *fault {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.pages)*pageSize < browsedMax {
		return nil
	}
	unsettled := 0
	for _, p := range d.pages {
		unsettled += p.left
	}
	return refuse(limitExceeded, "the session has %d unsettled deliveries in %d blocks of %d, which is the limit for a browser: "+
		"settle the oldest ones, or browse pre-settled", unsettled, len(d.pages), pageSize)
}

// number extends a 32-bit delivery id to the delivery number that is nearest to d.next.
func (d *deliveries) number(id uint32) int64 { return d.next + int64(int32(id-uint32(d.next))) }

// settle removes the unsettled deliveries with ids from first to last, and passes them to each in
// order.
func (d *deliveries) settle(first, last uint32, each func(uint32, delivery)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for n, end := d.number(first), d.number(last)+1; n < end; {
		at, _ := d.find(n / pageSize)
		if at == len(d.pages) {
			return
		}
		p := d.pages[at]
		for n = max(n, p.number*pageSize); n < min(end, (p.number+1)*pageSize); n++ {
			if x := &p.list[n%pageSize]; x.channel != 0 {
				each(uint32(n), *x)
				*x = delivery{}
				p.left--
			}
		}
		d.tidy(at)
	}
}

// tidy frees the block of deliveries at an index if all of them are settled.
func (d *deliveries) tidy(at int) {
	p := d.pages[at]
	if p.left > 0 {
		return
	}
	if at == 0 && len(d.pages) > pageSize { // a long list is not moved for each page
		d.pages[0] = nil
		d.pages = d.pages[1:]
	} else {
		d.pages = slices.Delete(d.pages, at, at+1)
	}
	if len(d.spare) < sparesMax {
		d.spare = append(d.spare, p)
	}
}

// each passes the ids of a link's unsettled deliveries to visit, in order.
func (d *deliveries) each(channel uint16, visit func(id uint32)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, number := range d.used[channel] {
		at, there := d.find(number)
		for i := 0; there && i < pageSize; i++ {
			if d.pages[at].list[i].channel == channel {
				visit(uint32(number*pageSize) + uint32(i))
			}
		}
	}
}

// forget removes the deliveries of a link that ends, and passes them to each in order.
func (d *deliveries) forget(channel uint16, each func(delivery)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, number := range d.used[channel] {
		at, there := d.find(number)
		if !there {
			continue
		}
		p := d.pages[at]
		for i := range p.list {
			if x := &p.list[i]; x.channel == channel {
				each(*x)
				*x = delivery{}
				p.left--
			}
		}
		d.tidy(at)
	}
	delete(d.used, channel)
	d.recent = 0
}
