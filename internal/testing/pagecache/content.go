package pagecache

const pageBytes = 4096

// content is a sparse file: a page that was never written reads as zeros and takes no memory. A
// log's segments are large and mostly empty.
type content struct {
	size  int
	pages map[int]pageRef
}

type pageRef struct {
	bytes  *[pageBytes]byte
	shared bool // another content may have the same bytes, so a write copies them first
}

func (c *content) put(number int, p pageRef) {
	if c.pages == nil {
		c.pages = map[int]pageRef{}
	}
	c.pages[number] = p
}

// page returns a page for writing.
func (c *content) page(number int) *[pageBytes]byte {
	p := c.pages[number]
	if p.bytes != nil && !p.shared {
		return p.bytes
	}
	own := new([pageBytes]byte)
	if p.shared {
		*own = *p.bytes
	}
	c.put(number, pageRef{bytes: own})
	return own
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
		if p := c.pages[at/pageBytes].bytes; p != nil {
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
	switch p := from.pages[number]; {
	case p.bytes == nil:
		delete(c.pages, number)
	case c.pages[number].bytes == nil:
		p.shared = true
		from.put(number, p)
		c.put(number, p)
	default: // a page that changes again and again, such as the end of a log
		*c.page(number) = *p.bytes
	}
}

func (c *content) clone() content {
	out := content{size: c.size}
	for number := range c.pages {
		out.copyPage(c, number)
	}
	return out
}
