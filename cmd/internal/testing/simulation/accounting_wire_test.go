package simulation

import (
	"regexp"
	"sort"
	"sync"
	"time"
)

// bodyEnd matches the last bytes of a tracked message's body.
var bodyEnd = regexp.MustCompile(`<message \d+>`)

// wiretap keeps the bytes that the nodes have written to their clients' sockets, whether or not a client has read them.
type wiretap struct {
	mu      sync.Mutex
	sockets map[string]*recording // by the client's address
}

// recording is the output of a node on one socket.
type recording struct {
	data   []byte
	writes []recordedWrite
}

type recordedWrite struct {
	end int           // the length of the recording after this write
	at  time.Duration // when the write returned
}

// record adds the bytes that a socket has accepted. A nil wiretap records nothing.
func (t *wiretap) record(c *tappedConn, data []byte) {
	if t == nil || c.dialled || (c.address != amqpPort && c.address != mqttPort && c.address != stompPort) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	client := c.RemoteAddr().String()
	if t.sockets[client] == nil {
		t.sockets[client] = &recording{}
	}
	r := t.sockets[client]
	r.data = append(r.data, data...)
	r.writes = append(r.writes, recordedWrite{len(r.data), c.process.world.elapsed()})
}

// eachBody calls f for each delivery that was written to a client completely. trailerBytes is the length of the
// frame's end, which follows a body in the client's protocol.
func (t *wiretap) eachBody(client string, trailerBytes int, f func(body string, at time.Duration)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.sockets[client]
	if r == nil {
		return
	}
	for _, match := range bodyEnd.FindAllIndex(r.data, -1) {
		last := sort.Search(len(r.writes), func(i int) bool { return r.writes[i].end >= match[1]+trailerBytes })
		if last < len(r.writes) {
			f(string(r.data[match[0]:match[1]]), r.writes[last].at)
		}
	}
}
