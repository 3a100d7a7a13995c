package simulation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

const (
	streamName = "events"
	// promotionGap is the number of stream offsets that are skipped when a standby is promoted.
	promotionGap = 1 << 40
	// streamIdle is the time without a message after which a reader tries another node.
	streamIdle = 3 * time.Second
)

// streamed are the producers of a stream, and a reader that keeps its own offset.
type streamed struct {
	*Traffic
	tail     streamReader
	stopTail func()
}

// Stream is the workload of a stream with small segments. At the end every node must serve the
// messages that the reader saw during the faults, at the same offsets.
func Stream(w *World) Clients {
	arguments := amqp.Table{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": int64(16 << 10)}
	o := lightOptions(w, "stream's producers", load.Queue{Name: streamName, Producers: 2, Arguments: arguments})
	s := &streamed{Traffic: startTrafficIn(w, addVhost(w, "stream", placementRule{}, api.NewVhost{}), o)}
	ctx, cancel := context.WithCancel(context.Background())
	var reading sync.WaitGroup
	reading.Go(func() {
		for turn := o.Offset; ctx.Err() == nil; turn++ {
			_ = s.tail.read(ctx, w, s.URLs[turn%len(s.URLs)], -1) // faults break its connections
			time.Sleep(pollInterval)
		}
	})
	s.stopTail = func() {
		cancel()
		reading.Wait()
	}
	w.Cleanup(s.stopTail)
	return s
}

// AwaitProgress implements Clients.
func (s *streamed) AwaitProgress() { s.awaitProgress(s.tail.count.Load) }

// Finish implements Clients.
func (s *streamed) Finish() {
	w := s.world
	s.StopProducers()
	w.Await("the reader is at the end of the stream", func() error {
		var q api.Queue
		if err := w.Operator.Get(primaryNodes(w)[0], "/api/queues/"+s.vhost.Name+"/"+streamName, &q); err != nil {
			return err
		}
		if read := s.tail.count.Load(); read != int64(q.Messages) || read < s.History.Confirmed() {
			return fmt.Errorf("it has read %d of %d messages, of which %d were confirmed", read, q.Messages, s.History.Confirmed())
		}
		return nil
	})
	s.stopTail()
	for _, n := range primaryNodes(w) {
		var again streamReader
		w.Await(n.Name+" has served the whole stream", func() error {
			return again.read(context.Background(), w, n.AMQPURL()+s.vhost.Name, s.tail.count.Load())
		})
		if !slices.Equal(again.seen, s.tail.seen) {
			w.Errorf("%s serves other messages than the reader saw during the faults", n.Name)
		}
	}
	record := s.History.Consumer(true)
	for _, d := range s.tail.seen {
		record.Deliver(d)
	}
	record.Ack()
	record.Barrier(s.History.Now())
	s.checkHistory()
}

// streamReader reads a stream from its start, over any number of connections.
type streamReader struct {
	seen  []checker.Delivery // by offset
	count atomic.Int64       // the length of seen
	next  int64              // the next offset to read
}

// read continues at a node until the reader has total messages. Otherwise it returns the reason.
func (r *streamReader) read(ctx context.Context, w *World, url string, total int64) error {
	conn, err := amqp.DialConfig(url, amqp.Config{Heartbeat: time.Second, Dial: func(network, address string) (net.Conn, error) {
		dialing, cancel := context.WithTimeout(ctx, streamIdle)
		defer cancel()
		conn, err := w.dialAsClient(dialing, network, address)
		if err != nil {
			return nil, err
		}
		return conn, conn.SetDeadline(time.Now().Add(streamIdle))
	}})
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }()
	deliveries, err := r.consume(conn)
	for err == nil && r.count.Load() != total {
		select {
		case d, open := <-deliveries:
			if !open {
				return errors.New("the connection has ended")
			}
			err = r.take(w, d)
		case <-time.After(streamIdle):
			err = fmt.Errorf("no message follows the first %d", r.count.Load())
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

func (r *streamReader) consume(conn *amqp.Connection) (<-chan amqp.Delivery, error) {
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	if err := ch.Qos(100, 0, false); err != nil {
		return nil, err
	}
	return ch.Consume(streamName, "", false, false, false, false, amqp.Table{"x-stream-offset": r.next})
}

func (r *streamReader) take(w *World, d amqp.Delivery) error {
	offset, _ := d.Headers["x-stream-offset"].(int64)
	if gap := offset - r.next; gap < 0 || gap%promotionGap != 0 || (gap > 0 && oneSite(w)) {
		w.Errorf("the stream's reader expects the offset %d, and gets %d", r.next, offset)
	}
	r.next = offset + 1
	id, ok := checker.BodyID(d.Body)
	r.seen = append(r.seen, checker.Delivery{ID: id, Malformed: !ok, Queue: streamName, Sum: checker.Sum(d.Body)})
	r.count.Add(1)
	return d.Ack(false)
}
