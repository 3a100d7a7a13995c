package bench

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// minimalLogBytes is the size of the file that the reference broker's log overwrites again and
// again.
const minimalLogBytes = 8 << 20

// minimalLog does the least work that a confirm needs: bytes are synced here and on one follower,
// and then on the standby. It has no elections, checksums, queues or recovery.
type minimalLog struct {
	sinks   []chan []byte // the disk, then the followers
	standby chan []byte

	appending sync.Mutex // orders the sends to sinks
	mu        sync.Mutex
	appended  uint64
	// The offsets that this node's disk, the fastest follower and the standby have reached.
	synced, followed, mirrored uint64
	uncommitted, unconfirmed   []pendingAppend
}

type pendingAppend struct {
	end     uint64
	data    []byte
	confirm func()
}

func openMinimalLog(b baseline) *minimalLog {
	m := &minimalLog{}
	f, err := os.Create(b.Log)
	check(err)
	_, err = f.Write(make([]byte, minimalLogBytes)) // so that syncs change no metadata
	check(err)
	check(f.Sync())
	var end uint64
	m.sinks = append(m.sinks, batches(func(data []byte) {
		_, err := f.WriteAt(data, int64(end%minimalLogBytes))
		check(err)
		check(unix.Fdatasync(int(f.Fd())))
		end += uint64(len(data))
		m.advance(&m.synced, end)
	}))
	for _, address := range b.Followers {
		m.sinks = append(m.sinks, m.replicate(address, &m.followed))
	}
	if b.Standby != "" {
		m.standby = m.replicate(b.Standby, &m.mirrored)
	}
	return m
}

// batches returns a channel whose contents go to write, in batches of all that have arrived.
func batches(write func([]byte)) chan []byte {
	arrived := make(chan []byte, 1<<15)
	go func() {
		var batch []byte
		for data := range arrived {
			for batch = append(batch[:0], data...); len(arrived) > 0; {
				batch = append(batch, <-arrived...)
			}
			write(batch)
		}
	}()
	return arrived
}

// replicate streams bytes to a replica, and records the offsets that the replica acknowledges.
func (m *minimalLog) replicate(address string, reached *uint64) chan []byte {
	conn, err := net.Dial("tcp", address)
	check(err)
	go func() {
		for offset := make([]byte, 8); ; {
			_, err := io.ReadFull(conn, offset)
			check(err)
			m.advance(reached, binary.BigEndian.Uint64(offset))
		}
	}()
	return batches(func(data []byte) {
		_, err := conn.Write(data)
		check(err)
	})
}

// serveLeader runs on a replica: it stores the bytes that the leader streams, and acknowledges
// their offsets.
func (m *minimalLog) serveLeader(l net.Listener) {
	conn, err := l.Accept()
	check(err)
	for buffer, end := make([]byte, 1<<20), uint64(0); ; {
		n, err := conn.Read(buffer)
		check(err)
		end += uint64(n)
		offset := binary.BigEndian.AppendUint64(nil, end)
		m.append(buffer[:n], func() {
			_, err := conn.Write(offset)
			check(err)
		})
	}
}

func (m *minimalLog) append(data []byte, confirm func()) {
	data = slices.Clone(data)
	m.appending.Lock()
	defer m.appending.Unlock()
	m.mu.Lock()
	m.appended += uint64(len(data))
	m.uncommitted = append(m.uncommitted, pendingAppend{m.appended, data, confirm})
	m.mu.Unlock()
	for _, sink := range m.sinks {
		sink <- data
	}
}

// advance raises the offset that the disk, a follower or the standby has reached. It then sends
// newly committed bytes to the standby, and any confirms that are due.
func (m *minimalLog) advance(reached *uint64, offset uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*reached = max(*reached, offset)
	committed := m.synced
	if len(m.sinks) > 1 {
		committed = min(committed, m.followed)
	}
	for ; len(m.uncommitted) > 0 && m.uncommitted[0].end <= committed; m.uncommitted = m.uncommitted[1:] {
		if m.unconfirmed = append(m.unconfirmed, m.uncommitted[0]); m.standby != nil {
			m.standby <- m.uncommitted[0].data
		}
	}
	for ; len(m.unconfirmed) > 0 && (m.standby == nil || m.unconfirmed[0].end <= m.mirrored); m.unconfirmed = m.unconfirmed[1:] {
		m.unconfirmed[0].confirm()
	}
}

// A reference broker that confirmed before its syncs would make every comparison unfair.
func TestTheMinimalBrokerConfirmsAfterItsSyncs(t *testing.T) {
	const delay = 50 * time.Millisecond
	b := startMinimal(t, 3, 0, harness.Delaying("fdatasync", delay))
	conn, publisher, err := named("raw").dialRaw(b.urls[0], "queue")
	must(t, err)
	defer conn.Close()
	defer time.AfterFunc(harness.Timeout, func() { _ = conn.Close() }).Stop()
	for range 3 {
		sent := time.Now()
		must(t, errors.Join(publisher.Publish(), conn.Flush()))
		_, _, err = conn.Confirm()
		must(t, err)
		if time.Since(sent) < delay {
			t.Errorf("a confirm took %v, and each sync takes %v", time.Since(sent), delay)
		}
	}
}
