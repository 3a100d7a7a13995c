package source

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// streamsMax limits the connections that stream log entries. Further requests get a single
	// response, without the HTTP upgrade.
	streamsMax = 256
	// ackTimeout ends a stream whose standby is silent. A standby acknowledges every second.
	ackTimeout = 10 * time.Second
	// keepAlive is the longest pause between a stream's responses, and between checks that the standby
	// is still authorized.
	keepAlive = time.Second
)

// streams tracks the upgraded connections, which the HTTP server no longer manages.
type streams struct {
	mu     sync.Mutex
	open   int
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	ended  sync.WaitGroup
}

// begin reserves a stream, and reports whether there is room for one.
func (s *streams) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open >= streamsMax || s.ctx.Err() != nil {
		return false
	}
	s.open++
	s.ended.Add(1)
	return true
}

func (s *streams) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	s.ended.Done()
}

// Close ends all streams and waits for them. Closing the http.Server does not reach them.
func (s *Server) Close() {
	s.streams.mu.Lock()
	s.streams.cancel()
	s.streams.mu.Unlock()
	s.streams.ended.Wait()
}

// stream sends one group's entries to one reader as they are applied.
type stream struct {
	server  *Server
	log     Log
	request *http.Request
	conn    net.Conn
	read    wire.ReadRequest // the original request; its position advances as entries are sent
	sent    sentEntries
	pinned  bool // the reader was admitted by a pinned key
}

// upgrade serves a read as a stream until it ends. It returns false, having written nothing, if the
// reader did not ask for a stream or none can be opened. known reports that the log has the position.
func (s *Server) upgrade(w http.ResponseWriter, r *http.Request, log Log, q wire.ReadRequest, known bool) bool {
	if r.Header.Get("Upgrade") != duplex.Protocol || !s.acknowledges(q) || !s.streams.begin() {
		return false
	}
	defer s.streams.end()
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return false
	}
	x := &stream{server: s, log: log, request: r, conn: conn, read: q, pinned: s.trusts(r)}
	x.sent.last = q.After.Index
	if known {
		x.sent.add(q.After.Position)
	}
	x.serve(buffered.Reader)
	return true
}

func (x *stream) serve(acks io.Reader) {
	ctx, cancel := context.WithCancel(x.server.streams.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	_ = x.conn.SetDeadline(time.Now().Add(ackTimeout))
	defer x.conn.Close()
	context.AfterFunc(ctx, func() { // closing the connection interrupts a blocked write
		defer panics.Recover(x.server.o.Logger, panics.Link, nil)
		_ = x.conn.Close()
	})
	q := x.read
	running.Go(func() {
		defer cancel()
		defer panics.Recover(x.server.o.Logger, panics.Link, nil)
		x.receiveAcks(acks, q)
	})
	if err := x.send(ctx); err != nil && ctx.Err() == nil {
		x.server.o.Logger.Debug("a stream to a standby has ended", "group", q.After.Group, "reason", err)
	}
}

// receiveAcks records the reader's positions until the connection fails. An acknowledgement
// releases confirms, so one for an entry that was not sent ends the stream.
func (x *stream) receiveAcks(r io.Reader, q wire.ReadRequest) {
	for acked := q.After.Index; ; {
		ack, err := duplex.ReadAck(r)
		if err != nil {
			return
		}
		late := x.sent.late()
		sent, foreign := x.sent.acknowledge(ack.Position)
		if foreign {
			return
		}
		if late && (ack.Receiving || ack.Index > acked) {
			x.server.o.Notes.CatchingUp(q.Reader)
		}
		acked = max(acked, ack.Index)
		_ = x.conn.SetDeadline(time.Now().Add(ackTimeout))
		if sent {
			x.server.note(q.Reader, q.Standby, ack.Level, []wire.Position{{Group: q.After.Group, Position: ack.Position}})
		}
	}
}

var errRevoked = errors.New("the reader is no longer admitted")

// send streams batches of entries until a read of the log gives a status other than Entries, or
// something fails.
func (x *stream) send(ctx context.Context) error {
	out, flush, err := x.accept()
	if err != nil {
		return err
	}
	tick := time.NewTicker(keepAlive)
	defer tick.Stop()
	for checked := time.Now(); ; {
		began := time.Now()
		if began.Sub(checked) >= keepAlive/2 {
			if checked = began; !x.admitted() {
				return errRevoked
			}
		}
		head, first, err := x.server.begin(x.log, x.read)
		if err != nil {
			return err
		}
		x.read.After.Position = writeEntries(wire.NewWriter(out, head), x.log, x.read, first, x.sent.add)
		if err := flush(); err != nil || head.Status != wire.Entries {
			return err
		}
		if early := pace - time.Since(began); early > 0 && x.read.After.Index >= head.Applied &&
			!x.server.o.Notes.Hurried(x.read.After.Group) {
			task.Sleep(ctx, early)
		}
		awaitEntry(ctx, x.log, x.read.After.Index, tick.C)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// accept confirms the HTTP upgrade to a stream. It returns the writer for the responses, and a
// function that flushes them.
func (x *stream) accept() (out io.Writer, flush func() error, err error) {
	response := "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + duplex.Protocol + "\r\n" +
		duplex.ReceivingHeader + ": yes\r\n"
	w := bufio.NewWriterSize(x.conn, 64<<10)
	if !asksForCompression(x.request) {
		_, err = w.WriteString(response + "\r\n")
		return w, w.Flush, err
	}
	if _, err = w.WriteString(response + duplex.CompressionHeader + ": " + duplex.Zstd + "\r\n\r\n"); err != nil {
		return nil, nil, err
	}
	z, err := duplex.Compress(w)
	return z, func() error { return errors.Join(z.Flush(), w.Flush()) }, err
}

// admitted checks again that the receiver of an open stream may read the log, since tokens, keys
// and roles change.
func (x *stream) admitted() bool {
	s := x.server
	return s.mayRead(x.request) && (!x.pinned || s.trusts(x.request)) && s.admits(x.read.Reader, x.read.Standby) == ""
}
