package v10

// attachedBytesMax bounds the attach frames of a connection's links together: names, addresses
// and filters stay in memory for as long as their link does.
const attachedBytesMax = 32 << 20

// linkBytes is about the memory of a link in a sidecar, without its attach frame.
const linkBytes = 3 << 10

// linkName identifies a link within its connection.
type linkName struct {
	name      string
	publisher bool
}

// attached indexes the links of all sessions of a connection, so that no frame scans them.
type attached struct {
	byName    map[linkName]*inLink
	byChannel map[uint16]*inLink
	bytes     int // total size of the links' attach frames
}

func (a *attached) add(l *inLink) {
	if a.byName == nil {
		a.byName = map[linkName]*inLink{}
		a.byChannel = map[uint16]*inLink{}
	}
	l.session.links[l.handle] = l
	a.byName[linkName{l.name, l.publisher}] = l
	a.byChannel[l.channel] = l
	a.bytes += l.attachBytes
}

func (a *attached) remove(l *inLink) {
	delete(l.session.links, l.handle)
	delete(a.byName, linkName{l.name, l.publisher})
	delete(a.byChannel, l.channel)
	a.bytes -= l.attachBytes
}

// find returns the reading goroutine's state of a link, or nil if the link has ended.
func (a *attached) find(l *link) *inLink {
	if in := a.byChannel[l.channel]; in != nil && in.link == l {
		return in
	}
	return nil
}

// reserve allocates a channel number in the state machine to a new link. It returns an error if the
// connection has reached a limit on its links.
func (r *receiver) reserve(l *inLink, name string) *fault {
	if r.attached.bytes+l.attachBytes > attachedBytesMax {
		return refuse(limitExceeded, "the attach frames of a connection's links may total %d bytes: use shorter names and filters, or another connection", attachedBytesMax)
	}
	if !r.reportLinks(linkBytes + l.attachBytes) {
		return refuse(limitExceeded, "the sidecar has no memory for a further link: detach some, or raise --memory-limit")
	}
	if l.channel = r.channels.take(name); l.channel == 0 {
		r.reportLinks(0)
		return refuse(limitExceeded, "a connection may have at most %d links: detach some, or use another connection", channelsMax)
	}
	return nil
}

// reportLinks passes the memory of the links, with so many further bytes, to endpoint.Options.Linked.
func (r *receiver) reportLinks(further int) (fits bool) {
	return r.opts.Linked == nil || r.opts.Linked(len(r.attached.byChannel)*linkBytes+r.attached.bytes+further)
}
