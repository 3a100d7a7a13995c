package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
	"github.com/understudy-mq/understudy/interop/internal/rawlink"
)

// rawConn is a minimal client, without a library, for either AMQP version.
type rawConn interface {
	Confirm() (tag uint64, multiple bool, err error)
	Consume(queue string, prefetch int) error
	Next() (rawclient.Delivery, error)
	Ack(tag uint64, multiple bool)
	Pending() bool
	Flush() error
	Close() error
}

type rawPublisher interface {
	Body() []byte
	Publish() error
}

// dialRaw connects with the load's protocol. If queue is set, it also returns a publisher to that
// queue.
func (l load) dialRaw(url, queue string) (c rawConn, p rawPublisher, err error) {
	if l.v10 {
		link, err := rawlink.Dial(url)
		if err == nil && queue != "" {
			p, err = link.Publisher(queue, l.bytes)
		}
		return link, p, err
	}
	conn, err := rawclient.Dial(url)
	switch {
	case err != nil || queue == "":
	case l.traced:
		p, err = publishTraced(conn, queue, l.bytes)
	default:
		p, err = conn.Publisher(queue, l.bytes)
	}
	return conn, p, err
}

// rawProduce publishes as fast as confirms allow until ctx ends.
func rawProduce(ctx context.Context, l load, m *meter, url string, queues []string) {
	conn, p, err := l.dialRaw(url, queues[0])
	if err != nil {
		m.Fail(err)
		return
	}
	w := loadgen.NewWindow(l.window)
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer w.End()
		rawConfirms(ctx, m, conn, w)
	}()
	stop := context.AfterFunc(ctx, func() {
		_ = conn.Close()
		w.End()
	})
	defer stop()
	flush := func() { _ = conn.Flush() } // the reading goroutine sees the error too
	for tag := uint64(1); w.Enter(flush); tag++ {
		m.Await(ctx, flush)
		now := time.Now()
		w.Sent(tag, now)
		binary.BigEndian.PutUint64(p.Body(), uint64(loadgen.Stamp(now)))
		if p.Publish() != nil {
			break
		}
		m.Published.Add(1)
	}
	_ = conn.Close()
	<-read
}

func rawConfirms(ctx context.Context, m *meter, conn rawConn, w *loadgen.Window) {
	last := uint64(0)
	for {
		tag, multiple, err := conn.Confirm()
		if err != nil {
			if ctx.Err() == nil {
				m.Fail(fmt.Errorf("producer: %w", err))
			}
			return
		}
		n := uint64(1)
		if multiple {
			n = tag - last
		}
		last += n // single confirms may arrive out of order; the window needs only their count
		m.Confirmed.Add(int64(n))
		if m.Sampling.Load() {
			m.SampleConfirm(w.Since(tag))
		}
		w.Leave(n)
	}
}

// rawConsume receives and acknowledges messages until ctx ends.
func rawConsume(ctx context.Context, l load, m *meter, url string, queues []string) {
	conn, _, err := l.dialRaw(url, "")
	if err == nil {
		err = conn.Consume(queues[0], l.prefetch)
	}
	m.Consuming.Done()
	if err != nil {
		m.Fail(err)
		return
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	traffic := l.traffic()
	newest := int64(0)
	n := 0
	for {
		d, err := conn.Next()
		if err != nil {
			if ctx.Err() == nil {
				m.Fail(fmt.Errorf("consumer: %w", err))
			}
			return
		}
		if newest, err = traffic.Examine(d.Body, newest); err != nil {
			m.Fail(err)
			return
		}
		n++
		if m.Sampling.Load() && n%31 == 0 {
			m.SampleDelivery(loadgen.Age(newest))
		}
		m.Consumed.Add(1)
		if n%l.ackEvery == 0 {
			conn.Ack(d.Tag, l.ackEvery > 1)
		}
		if !conn.Pending() {
			_ = conn.Flush() // Next returns the error too
		}
	}
}
