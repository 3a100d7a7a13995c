package link

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/wire"
)

// answer is the primary's response to a request for log entries, as it arrives. A pause of
// answerTimeout ends it. If the request was upgraded to a stream, further responses follow.
type answer struct {
	*wire.Reader
	acks    io.Writer // nil unless the read was upgraded
	address int       // index of the primary's node; set by the follower

	arrived atomic.Bool // bytes have arrived since the last acknowledgement

	conn    net.Conn
	bytes   atomic.Int64 // read since the last call of flows
	packets uint32       // the connection's count at that call

	in     *bufio.Reader
	wait   time.Duration // the requested duration of the long poll
	pause  time.Duration // the time without data after which timer fires
	ctx    context.Context
	timer  *time.Timer
	cancel context.CancelFunc // safe from any goroutine
}

var (
	errPaused = errors.New("the primary stopped in the middle of an answer")
	errClosed = errors.New("the primary has closed the connection")

	errOlderPrimary = errors.New("the primary runs a release older than " + feature.FloorRelease +
		": stop all its nodes, back them up, and upgrade them together")
)

// read asks a node of the primary for entries, and for a stream of them if upgrade is set.
func (c *client) read(ctx context.Context, address string, upgrade bool, q wire.ReadRequest) (*answer, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	a := &answer{ctx: ctx, cancel: func() { cancel(nil) }, wait: time.Duration(q.WaitMillis) * time.Millisecond}
	a.pause = a.wait + answerTimeout
	a.timer = time.AfterFunc(a.pause, func() { cancel(errPaused) })
	var header http.Header
	if upgrade {
		header = c.compression()
		header.Set("Connection", "Upgrade")
		header.Set("Upgrade", duplex.Protocol)
	}
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { a.conn = got.Conn }}
	r, err := c.post(httptrace.WithClientTrace(ctx, trace), address, wire.PathRead, q, header)
	if err == nil {
		err = a.open(r)
	}
	if err != nil {
		defer a.close()
		return nil, caused(ctx, err)
	}
	return a, nil
}

// open reads the header of the primary's first batch of entries. The HTTP response's body is closed
// when the answer's context ends.
func (a *answer) open(r *http.Response) error {
	context.AfterFunc(a.ctx, func() { _ = r.Body.Close() })
	body, err := decoded(r.Header, arriving{r.Body, a})
	if err != nil {
		return err
	}
	size := 4 << 10
	if w, ok := r.Body.(io.Writer); ok && r.StatusCode == http.StatusSwitchingProtocols {
		if r.Header.Get(duplex.ReceivingHeader) == "" {
			return errOlderPrimary
		}
		a.acks = w
		size = 64 << 10
	}
	a.in = bufio.NewReaderSize(body, size)
	a.Reader, err = wire.NewReader(a.in)
	return err
}

// arriving restarts an answer's timer whenever data arrives, because a large entry can take longer
// than answerTimeout on a slow path.
type arriving struct {
	body   io.Reader
	answer *answer
}

func (r arriving) Read(b []byte) (int, error) {
	n, err := r.body.Read(b)
	if n > 0 {
		r.answer.arrived.Store(true)
		r.answer.bytes.Add(int64(n))
		r.answer.allowPause(r.answer.pause)
	}
	return n, err
}

// flows reports whether more than a stream's signs of life has arrived since the last call. Packets that wait for a lost
// one count too. Behind a deep buffer they wait for seconds, and the primary would count a busy standby as lost.
func (a *answer) flows() bool {
	const largePacketBytes = 1000
	bytes, before := a.bytes.Swap(0), a.packets
	a.packets = platform.PacketsReceived(a.conn)
	if bytes == 0 && a.packets != before {
		a.arrived.Store(true)
		a.timer.Reset(answerTimeout)
		return true
	}
	return bytes >= largePacketBytes
}

// allowPause ends the answer if no data arrives for a time.
func (a *answer) allowPause(pause time.Duration) {
	a.pause = pause
	a.timer.Reset(pause)
}

// next returns the next log entry, or io.EOF at the end of the primary's response.
func (a *answer) next() (wire.Item, error) {
	a.allowPause(answerTimeout)
	item, err := a.Next()
	switch {
	case errors.Is(err, io.EOF) && a.acks == nil:
		_, _ = a.in.Peek(1) // reading the body to its end lets HTTP reuse the connection
	case err != nil && !errors.Is(err, io.EOF):
		err = caused(a.ctx, err)
	}
	return item, err
}

// nextAnswer reads the header of the next batch of entries that the primary streams.
func (a *answer) nextAnswer() error {
	a.allowPause(a.wait + answerTimeout)
	switch _, err := a.in.Peek(1); {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return errClosed
	case err != nil:
		return caused(a.ctx, fmt.Errorf("reading from the primary: %w", err))
	}
	next, err := wire.NewReader(a.in)
	if err != nil {
		return caused(a.ctx, err)
	}
	a.Reader = next
	return nil
}

func (a *answer) close() {
	a.timer.Stop()
	a.cancel()
}
