package pagecache

const pageBytes = 4096

// content is a sparse file: a page that was never written reads as zeros and takes no memory. A
// log's segments are large and mostly empty.
type content struct {
	size  int
	pages map[int]*[pageBytes]byte
}

// page returns a page for writing.
func (c *content) page(number int) *[pageBytes]byte {
	p := c.pages[number]
	if p == nil {
		if c.pages == nil {
			c.pages = map[int]*[pageBytes]byte{}
		}
		p = new([pageBytes]byte)
		c.pages[number] = p
	}
	return p
}

func (c *content) write(b []byte, at int) {
	c.size = max(c.size, at+len(b))
	for len(b) > 0 {
		n := copy(c.page(at / pageBytes)[at%pageBytes:], b)
		b = b[n:]
		at += n
	}
}

// read fills b up to the end of the file, and returns the number of bytes.
func (c *content) read(b []byte, at int) int {
	total := max(0, min(len(b), c.size-at))
	for b = b[:total]; len(b) > 0; {
		n := min(len(b), pageBytes-at%pageBytes)
		if p := c.pages[at/pageBytes]; p != nil {
			copy(b, p[at%pageBytes:])
		} else {
			clear(b[:n])
		}
		b = b[n:]
		at += n
	}
	return total
}

// copyPage makes a page equal to that of another file. The size stays.
func (c *content) copyPage(from *content, number int) {
	if p := from.pages[number]; p != nil {
		*c.page(number) = *p
	} else {
		delete(c.pages, number)
	}
}

func (c *content) clone() content {
	out := content{size: c.size}
	for number := range c.pages {
		out.copyPage(c, number)
	}
	return out
}
