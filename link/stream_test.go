package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// unapplied returns the number and the size of the entries that the fake replica has received and
// not applied.
func (r *replica) unapplied() (entries, size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.kept {
		size += len(e.Inner)
	}
	return len(r.kept), size
}

// inMemory connects a link to a primary without sockets, so that a test can use synctest's clock.
type inMemory struct {
	notes    *notes
	conns    chan net.Conn
	closed   chan struct{}
	reads    atomic.Int64 // requests for entries
	received atomic.Int64 // bytes that the standby has read
}

// serveInMemory serves a fake primary's log without sockets. edit may change each request first.
func serveInMemory(t *testing.T, h *history, edit func(*http.Request), change func(*source.Options)) *inMemory {
	m := &inMemory{notes: &notes{list: map[string]wire.Position{}}, conns: make(chan net.Conn), closed: make(chan struct{})}
	o := source.Options{
		Node: 1, Logs: map[uint64]source.Log{1: h}, Notes: m.notes, Logger: discard(), Open: true,
		Identity: func() source.Identity {
			return source.Identity{Cluster: sourceID, Generation: sourceGeneration, Role: "primary"}
		},
	}
	if change != nil {
		change(&o)
	}
	primary := source.New(o)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == wire.PathRead {
			m.reads.Add(1)
		}
		if edit != nil {
			edit(r)
		}
		primary.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(m) }()
	t.Cleanup(func() {
		_ = server.Close()
		primary.Close()
		time.Sleep(time.Minute) // let pending long polls time out
	})
	return m
}

func (m *inMemory) Accept() (net.Conn, error) {
	select {
	case c := <-m.conns:
		return c, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *inMemory) Close() error {
	close(m.closed)
	return nil
}
func (m *inMemory) Addr() net.Addr { return &net.TCPAddr{} }

func (m *inMemory) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case m.conns <- far:
		return counted{near, &m.received}, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *inMemory) follow(t *testing.T, r *replica, compress bool) *Link {
	return followWith(t, r, Options{Addresses: []string{"primary:1"}, Dial: m.dial, Compress: compress})
}

type counted struct {
	net.Conn
	received *atomic.Int64
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

func TestEntriesAreSentWithoutWaitingForAcknowledgements(t *testing.T) {
	for _, compress := range []bool{false, true} {
		replay.Test(t, func(t *testing.T) {
			h, r := newHistory(), newReplica()
			r.hold(1 << 30)
			m := serveInMemory(t, h, nil, nil)
			m.follow(t, r, compress)
			for sent := 1; sent <= 20; sent++ {
				h.many(2, 1)
				synctest.Wait() // no time passes
				if n, _ := r.unapplied(); n != sent {
					t.Fatalf("compress %v: %d of %d entries have arrived", compress, n, sent)
				}
			}
			for left := 20; left >= 0; left-- {
				r.hold(left)
				synctest.Wait()
				if got, want := m.notes.of("reader").Position, r.Standing().Position; got != want {
					t.Fatalf("compress %v: the primary knows of %+v, the standby has applied %+v", compress, got, want)
				}
			}
			time.Sleep(time.Minute)
			if m.reads.Load() != 1 {
				t.Errorf("compress %v: %d reads, want one stream that outlasts an idle minute", compress, m.reads.Load())
			}
		})
	}
}

func TestAPrimaryThatDoesNotStreamIsPolled(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		h, r := newHistory(), newReplica()
		m := serveInMemory(t, h, func(r *http.Request) { r.Header = http.Header{} }, nil)
		m.follow(t, r, true)
		synctest.Wait() // otherwise the first heartbeat may overwrite a read's position with an older one
		for range 5 {
			h.many(2, 3)
			synctest.Wait()
			if !same(r, h) || m.notes.of("reader").Position != h.last() {
				t.Fatalf("the standby is at %+v, the primary at %+v", r.Standing().Position, h.last())
			}
		}
	})
}

func TestAStreamForwardsNoMoreThanAWindowOfBytes(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		h, r := newHistory(), newReplica()
		for range 2 * windowBytes >> 20 {
			h.add(2, strings.Repeat("x", 1<<20))
		}
		r.hold(1 << 30)
		serveInMemory(t, h, nil, nil).follow(t, r, false)
		synctest.Wait()
		if _, size := r.unapplied(); size < windowBytes/2 || size > windowBytes {
			t.Errorf("%d bytes are unapplied, and the window is %d", size, windowBytes)
		}
		r.hold(0)
		synctest.Wait()
		if !same(r, h) {
			t.Error("the rest was not replayed")
		}
	})
}

func TestCompressionShrinksTextAndKeepsRandomBytes(t *testing.T) {
	received := func(compress bool, data func(int) string) (n int64) {
		replay.Test(t, func(t *testing.T) {
			h, r := newHistory(), newReplica()
			m := serveInMemory(t, h, nil, nil)
			m.follow(t, r, compress)
			for i := range 200 {
				h.add(2, data(i))
				synctest.Wait()
				if !same(r, h) {
					t.Fatalf("compress %v: entry %d has not arrived", compress, i)
				}
			}
			n = m.received.Load()
		})
		return n
	}
	text := func(i int) string {
		return fmt.Sprintf(`{"order":%d,"status":"accepted","currency":"EUR","lines":[{"article":"A-%d","quantity":1}],`+
			`"shipping":{"method":"standard","insured":false,"country":"DE"},"channel":"web","priority":"normal"}`, i, i*7)
	}
	random := func(i int) string {
		b := make([]byte, 4096)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(b)
		return string(b)
	}
	if plain, small := received(false, text), received(true, text); small > plain/2 {
		t.Errorf("text: %d bytes compressed, %d plain", small, plain)
	}
	if plain, small := received(false, random), received(true, random); small > plain*101/100 {
		t.Errorf("random bytes: %d compressed, %d plain", small, plain)
	}
}

func TestAStreamEndsWhenItsReaderIsNoLongerAdmitted(t *testing.T) {
	for name, admit := range map[string]func(o *source.Options, revoked *atomic.Bool){
		"the key is no longer pinned": func(o *source.Options, revoked *atomic.Bool) {
			o.Trusted = func(*http.Request) bool { return !revoked.Load() }
		},
		"the primary has become a standby": func(o *source.Options, revoked *atomic.Bool) {
			o.Identity = func() source.Identity {
				if revoked.Load() {
					return source.Identity{Cluster: sourceID, Role: source.RoleStandby}
				}
				return source.Identity{Cluster: sourceID, Generation: sourceGeneration}
			}
		},
	} {
		replay.Test(t, func(t *testing.T) {
			var revoked atomic.Bool
			m := serveInMemory(t, newHistory(), nil, func(o *source.Options) { admit(o, &revoked) })
			m.follow(t, newReplica(), false)
			time.Sleep(5 * time.Second)
			revoked.Store(true)
			time.Sleep(2 * time.Second)
			if m.reads.Load() < 2 {
				t.Errorf("%s, and the stream continues", name)
			}
		})
	}
}

func TestABadOrMissingAcknowledgementEndsTheStreamAndCoversNothing(t *testing.T) {
	ack := func(index uint64, flip byte) []byte {
		var b bytes.Buffer
		_ = duplex.WriteAck(&b, duplex.Ack{Position: entry.Position{Index: index}})
		b.Bytes()[0] ^= flip
		return b.Bytes()
	}
	for name, sent := range map[string][]byte{"not sent": ack(5, 0), "corrupt": ack(2, 1), "truncated": ack(3, 0)[:20]} {
		replay.Test(t, func(t *testing.T) {
			h := newHistory()
			h.many(2, 3) // entries 2 to 4
			m := serveInMemory(t, h, nil, nil)
			a, err := newClient(platform.Host{}, "", nil, m.dial).read(t.Context(), "primary:1", true, wire.ReadRequest{
				Reader: "reader", After: wire.Position{Group: 1, Position: entry.Origin()}, BytesMax: readBytes, WaitMillis: waitMillis,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer a.close()
			_, err = a.acks.Write(sent)
			for began := time.Now(); err == nil && time.Since(began) < time.Minute; {
				if _, err = a.next(); errors.Is(err, io.EOF) {
					err = a.nextAnswer()
				}
			}
			if at := m.notes.of("reader").Position; !errors.Is(err, errClosed) || at != entry.Origin() {
				t.Errorf("%s: the stream ended with %v, and the primary knows of %+v", name, err, at)
			}
		})
	}
}

// While a standby catches up, its other nodes must not fetch the same entries again.
func TestANodeDoesNotReadWhileItsLeaderAdvances(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		h, r := newHistory(), newReplica()
		h.many(2, 100)
		r.set(func(s *Standing) { s.Leads = false })
		m := serveInMemory(t, h, nil, nil)
		m.follow(t, r, false)
		for i := range 50 {
			time.Sleep(silentBefore / 2)
			r.set(func(s *Standing) { s.Position = h.at(i) })
		}
		if n := m.reads.Load(); n > 0 {
			t.Errorf("%d reads", n)
		}
		time.Sleep(2 * silentBefore)
		if r.Standing().Position != h.last() {
			t.Error("the node did not read after its leader had stopped")
		}
	})
}

func TestALargeSnapshotIsDownloadedOverSeveralConnectionsInOrder(t *testing.T) {
	content := make([]byte, 2*seedRangeBytes+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	var requests atomic.Int64
	all := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 3 {
			close(all)
		}
		select {
		case <-all: // no range is served before all three were requested
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
		case <-r.Context().Done():
		}
	}))
	defer s.Close()
	var got bytes.Buffer
	f := fetch{client: newClient(platform.Host{}, "", nil, nil)}
	file := wire.SeedFile{Bytes: int64(len(content))}
	if _, err := f.part(t.Context(), strings.TrimPrefix(s.URL, "http://"), file, &got, 3, func(int64) {}); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), content[3:]) {
		t.Errorf("%d bytes arrived, and they differ from the file's", got.Len())
	}
}
