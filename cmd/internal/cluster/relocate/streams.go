package relocate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file copies the messages of a moving vhost's streams from the files of its old group into the log of its new one.

const (
	partMessages = 1024
	// replyBytes is the size of the pieces in which a replica returns a large message.
	replyBytes = 4 << 20
	// flushTime is how long a replica may take to write a message that it has applied.
	flushTime = time.Second
)

type segmentRequest struct {
	Copy entry.CopyKey
	From core.StreamNext
}

type storedRequest struct {
	Stream, From, To uint64
	Skip             int // bytes of the first record that the caller has
}

// storedMessage is a message of a stream. Its Record may be a piece of Size bytes.
type storedMessage struct {
	message.Numbered
	Stamp int64
	Size  int
}

var (
	streamsQuery = groups.NewQuery("relocate-streams", (*core.View).StreamEnds)
	segmentQuery = groups.NewQuery("relocate-segment", func(m *core.View, x segmentRequest) core.StreamSegment {
		return m.StreamSegment(x.Copy, x.From)
	})
	storedQuery = groups.NewServedQuery[storedRequest, []storedMessage]("relocate-stored")

	errNotStored = errors.New("the replica does not have the message")
)

// readStored returns a replica's messages from exactly the requested offset on, and at least one.
func readStored(r *groups.Replica, q storedRequest) (list []storedMessage, err error) {
	reader := r.State.Read(q.Stream, q.From, 0)
	defer reader.Close() //nolint:errcheck // it was only read
	for next, bytes := q.From, 0; next < q.To && len(list) < partMessages && bytes < batchBytes; next++ {
		found, err := reader.Next(1)
		if err != nil || len(found) == 0 || found[0].Offset != next {
			break
		}
		x := storedMessage{Numbered: found[0], Stamp: reader.Stamp(), Size: len(found[0].Record)}
		if len(list) > 0 && x.Size > batchBytes {
			break
		}
		rest := x.Record[min(q.Skip, x.Size):]
		x.Record = slices.Clone(rest[:min(len(rest), replyBytes)])
		list = append(list, x)
		bytes += x.Size
	}
	if len(list) == 0 {
		return nil, errNotStored
	}
	return list, nil
}

// fetchStored returns the next messages of one of the origin's streams, each with its whole record.
func (m *move) fetchStored(ctx context.Context, q storedRequest) ([]storedMessage, error) {
	list, err := ask(ctx, m.Service, storedQuery, m.From, q)
	for began := time.Now(); err != nil && time.Since(began) < flushTime && task.Sleep(ctx, 10*pollPause); {
		list, err = ask(ctx, m.Service, storedQuery, m.From, q)
	}
	for err == nil && len(list[0].Record) < list[0].Size {
		var rest []storedMessage
		q.Skip = len(list[0].Record)
		if rest, err = ask(ctx, m.Service, storedQuery, m.From, q); err == nil {
			list[0].Record = append(list[0].Record, rest[0].Record...)
		}
	}
	return list, err
}

// stageStreams gives the new copy the streams that the origin has now, and returns the bytes that it has sent.
func (m *move) stageStreams(ctx context.Context) (bytes int, err error) {
	if len(m.To) > 1 { // a stream is an obstacle
		return 0, nil
	}
	wanted, err := ask(ctx, m.Service, streamsQuery, m.From, m.origin())
	if err != nil {
		return 0, err
	}
	staged, err := ask(ctx, m.Service, streamsQuery, m.To[0], m.target())
	if err != nil {
		return 0, err
	}
	for _, end := range differing(wanted, staged) {
		for done := false; !done; {
			var n int
			if n, done, err = m.stagePart(ctx, end); err != nil {
				return bytes, err
			}
			bytes += n
		}
	}
	return bytes, nil
}

// differing returns the streams that only the new copy has, and then those that it must continue.
func differing(wanted, staged []core.StreamNext) (list []core.StreamNext) {
	search := func(in []core.StreamNext, queue uint32) (int, bool) {
		return slices.BinarySearchFunc(in, queue, func(x core.StreamNext, queue uint32) int { return int(x.Queue) - int(queue) })
	}
	for _, x := range staged {
		if _, found := search(wanted, x.Queue); !found {
			list = append(list, core.StreamNext{Queue: x.Queue, Next: math.MaxUint64})
		}
	}
	for _, x := range wanted {
		if at, found := search(staged, x.Queue); !found || staged[at].Next < x.Next {
			list = append(list, x)
		}
	}
	return list
}

// stagePart sends the next part of a stream, unless the new copy has the stream up to end, or neither copy has it.
func (m *move) stagePart(ctx context.Context, end core.StreamNext) (bytes int, done bool, err error) {
	open := segmentRequest{m.target(), core.StreamNext{Queue: end.Queue, Next: math.MaxUint64}}
	have, err := ask(ctx, m.Service, segmentQuery, m.To[0], open)
	if err != nil {
		return 0, false, err
	}
	next, err := ask(ctx, m.Service, segmentQuery, m.From, segmentRequest{m.origin(), core.StreamNext{Queue: end.Queue, Next: have.Next}})
	if err != nil {
		return 0, false, err
	}
	gone := next.Stream == 0
	if (gone && have.Stream == 0) || (!gone && have.Stream != 0 && have.Next >= min(end.Next, next.Next)) {
		return 0, true, nil
	}
	part := core.StreamPart{Staged: have.Staged, Queue: end.Queue, Gone: gone, Floor: next.Floor, First: next.First, Bytes: next.Bytes}
	if from := max(have.Next, next.First); from < next.Next {
		list, err := m.fetchStored(ctx, storedRequest{Stream: next.Stream, From: from, To: next.Next})
		if err != nil {
			return 0, false, fmt.Errorf("no replica of group %d returns offset %d of stream '%s': check that the group has a quorum, "+
				"or if messages are lost, remove them with understudy queues truncate", m.From, from, next.Name)
		}
		for _, x := range list {
			if err := m.addStored(ctx, &part, x); err != nil {
				return 0, false, fmt.Errorf("offset %d of stream '%s': %w", x.Offset, next.Name, err)
			}
			bytes += x.Size
		}
	}
	return bytes, false, m.sendBatch(ctx, func(core.CopyInfo) ([]byte, error) {
		return entry.Append(nil, &entry.CopyState{CopyKey: m.target(), State: part.State()}), nil
	}, func(ctx context.Context) bool {
		x, err := m.find(ctx, m.To[0], m.target())
		return err == nil && x.StagedBytes != part.Staged
	})
}

// addStored adds a message to a part, and stages the pieces of a large one.
func (m *move) addStored(ctx context.Context, part *core.StreamPart, x storedMessage) error {
	pieces, err := part.Add(x.Numbered, x.Stamp)
	if err != nil || len(pieces) == 0 {
		return err
	}
	names := part.Messages[len(part.Messages)-1].Pieces
	staged, err := m.stageFrom(ctx, names, func(_ context.Context, missing []message.Part) (bodies [][]byte, _ error) {
		for _, name := range missing {
			bodies = append(bodies, pieces[slices.Index(names, name)])
		}
		return bodies, nil
	})
	part.Staged += uint64(staged)
	return err
}
