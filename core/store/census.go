package store

import (
	"cmp"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// ref is the location and size of a referenced message content.
type ref struct {
	loc  message.Loc
	size uint32 // bytes
}

// counted is a content with its number of references.
type counted struct {
	loc        message.Loc
	size       uint32
	references uint32
}

// firstLoc is the lowest Loc of entry index.
func firstLoc(index uint64) message.Loc { return message.NewLoc(index, 0) }

// pagesMax limits the pages of a census, and so how often it reads a row. Pages grow beyond their
// usual size instead, which takes half a byte of memory for each reference.
const pagesMax = 128

// census lists the contents that stored rows refer to, in log order. It works in pages, and reads
// for each page only the zones that refer to its part of the log.
type census struct {
	rows     storedRows
	zones    []zone      // ordered by their first content
	from, to message.Loc // the range that is not yet listed
	extra    []ref       // contents to list even if they have no reference

	pageSize int // half of a full page
	page     []counted
	spare    []counted   // for merging
	end      message.Loc // of the page that is being collected
}

// census returns a census of the contents with from <= loc < to.
func (r storedRows) census(zones []zone, from, to message.Loc, extra []ref) *census {
	c := &census{rows: r, from: from, to: to, extra: extra}
	references := 0
	for _, z := range zones {
		if z.references > 0 && z.first < to && z.last >= from {
			c.zones = append(c.zones, z)
			references += z.references
		}
	}
	slices.SortFunc(c.zones, func(a, b zone) int { return cmp.Compare(a.first, b.first) })
	c.pageSize = max(r.g.db.kind.sizes.page, references/pagesMax)
	c.page = make([]counted, 0, min(references, 2*c.pageSize))
	return c
}

// wholeCensus returns a census of all contents.
func (r storedRows) wholeCensus() (*census, error) {
	zones, err := r.zones(zoneMap{})
	return r.census(zones, 0, math.MaxUint64, nil), err
}

// each visits all remaining pages.
func (c *census) each(visit func([]counted) error) error {
	for {
		page, err := c.next()
		if err != nil || len(page) == 0 {
			return err
		}
		if err := visit(page); err != nil {
			return err
		}
	}
}

// next returns the next page, which is valid until the following call. It is empty at the end.
func (c *census) next() ([]counted, error) {
	if c.from >= c.to {
		return nil, nil
	}
	c.page = c.page[:0]
	c.end = c.to
	for _, x := range c.extra {
		c.add(counted{x.loc, x.size, 0})
	}
	add := func(loc message.Loc, size uint32) { c.add(counted{loc, size, 1}) }
	row := func(key, value []byte) error { return c.rows.references(key, value, add) }
	for _, z := range c.zones {
		if z.first >= c.end || z.last < c.from {
			continue
		}
		if err := c.rows.each(keyRange{z.start, z.end}, row); err != nil {
			return nil, err
		}
	}
	c.merge()
	c.from = c.end
	return c.page, nil
}

// add adds a reference to the page. A full page leaves its later contents to the next one.
func (c *census) add(x counted) {
	if x.loc < c.from || x.loc >= c.end {
		return
	}
	c.page = append(c.page, x)
	if len(c.page) < 2*c.pageSize {
		return
	}
	c.merge()
	if keep := c.pageSize * 3 / 2; len(c.page) > keep {
		c.end = c.page[keep].loc
		c.page = c.page[:keep]
	}
}

// merge sorts the page, and adds up the references to each content. A queue's references are already
// in order, so merging such sequences is several times faster than a general sort.
func (c *census) merge() {
	for ascending(c.page) < len(c.page) {
		merged := slices.Grow(c.spare[:0], len(c.page))
		for rest := c.page; len(rest) > 0; {
			middle := ascending(rest)
			end := middle + ascending(rest[middle:])
			merged = appendMerged(merged, rest[:middle], rest[middle:end])
			rest = rest[end:]
		}
		c.page, c.spare = merged, c.page
	}
}

// ascending returns how many leading contents are distinct and in log order.
func ascending(list []counted) int {
	n := min(len(list), 1)
	for n < len(list) && list[n-1].loc < list[n].loc {
		n++
	}
	return n
}

func appendMerged(merged, a, b []counted) []counted {
	for len(a) > 0 && len(b) > 0 {
		if b[0].loc < a[0].loc {
			a, b = b, a
		}
		x := a[0]
		a = a[1:]
		if b[0].loc == x.loc {
			x.references += b[0].references
			b = b[1:]
		}
		merged = append(merged, x)
	}
	return append(append(merged, a...), b...)
}
