package core

import (
	"errors"
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/groupkey"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/restoreplan"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file adds messages to a vhost that is being restored. They get new numbers, in the order of
// their items. No limit applies and nothing expires before the vhost serves.

// restored is the content of a message that a restore adds.
type restored struct {
	Content
	body uint64 // the size of the whole body
	keys groupkey.Message
}

// restoredBacklog is what a restore has put into a queue with a length limit or x-expires. The queue may exceed its limits,
// because unacknowledged messages have returned to it, and its clients may come late. So while it has one of these messages,
// it does not expire, and a limit that drops messages is at least the size of this backlog.
type restoredBacklog struct {
	Last            uint64 // the number of the last message
	Messages, Bytes uint64
	Bound           bool // the queue has x-expires and a restored binding; see awaitsRestored
}

// addRestored adds a message that is about to enter a queue to its restoredBacklog.
func (q *queue) addRestored(cx *context, number, body uint64) {
	if (q.trims || q.set.Expires != none) && cx.has(feature.RestoredMessagesStay) {
		b := &codec.Allocated(&q.Slack).Restored
		b.Last = number
		b.Messages++
		b.Bytes += body
		cx.touch(q)
	}
}

// awaitsRestored reports whether a restored message at a delayed exchange may be on its way to a queue. If the queue
// expired before its clients came, the message would have no route.
func (q *queue) awaitsRestored() bool { return q.vhost.delayedRestored > 0 && q.slack().Restored.Bound }

// bind restores a binding of a queue.
func (r *restorer) bind(x *entry.QueueBind, barred ReportSet) error {
	if q := r.v.queueByName[x.Destination]; q != nil && q.set.Expires != none && r.m.has(feature.RestoredMessagesStay) {
		codec.Allocated(&q.Slack).Restored.Bound = true
		r.m.touch(q)
	}
	return r.change(x, barred)
}

// keepsRestored reports whether a queue may still have a message of its restoredBacklog to deliver.
func (q *queue) keepsRestored() (keeps bool) {
	if q.Slack == nil || q.Slack.Restored.Last == 0 {
		return false
	}
	q.ready.Heads(func(r ready.Ref) { keeps = keeps || r.Number <= q.Slack.Restored.Last })
	return keeps || q.scheduled().count > 0
}

// restoredExcess returns by how many messages and bytes a queue's limits are raised for its restoredBacklog.
func (q *queue) restoredExcess() (messages int64, bytes uint64) {
	if !q.trims || !q.keepsRestored() {
		return 0, 0
	}
	b := &q.Slack.Restored
	return max(int64(b.Messages)-q.set.MaxLength, 0), uint64(max(int64(b.Bytes)-q.set.MaxBytes, 0))
}

// keysAfter returns the keys of a message with a history. A dead letter may have a new routing key.
func (c *restored) keysAfter(h *history) *groupkey.Message {
	if a := h.Annotations; a != nil && a.Moved {
		return &groupkey.Message{Record: c.keys.Record, Routing: a}
	}
	return &c.keys
}

func (r *restorer) locOf(x *restoreplan.Item) message.Loc { return r.end - message.Loc(len(x.Content)) }

// piece stages a piece of the next message's body, as a move stages contents.
func (r *restorer) piece(x *restoreplan.Item) error {
	v := r.v
	if len(x.Content) == 0 || v.pendingPurges[0].list.Len() >= restorePiecesMax || v.Staged+uint64(len(x.Content)) > partBytesMax {
		return errItem
	}
	v.Imported.Part++
	r.m.applyCopyContent(&entry.CopyContent{Vhost: v.Vhost, Origin: v.Imported.Part, Content: x.Content}, r.locOf(x))
	return nil
}

// releasePieces drops the references that have kept the staged pieces in the log.
func (r *restorer) releasePieces() {
	for staged := &r.v.pendingPurges[0].list; staged.Len() > 0; {
		piece := staged.Pop(&r.m.queuePool)
		r.m.fingerprint -= refHash(r.v.Vhost, 0, &piece)
		r.m.dropContent(r.v, &piece)
	}
	r.v.Staged = 0
}

// message validates an item's record with the staged pieces, and adds the message.
func (r *restorer) message(x *restoreplan.Item) (err error) {
	var record message.Record
	parsed := message.ParseRecord(x.Content, &record) == nil
	knownForm := record.Form >= message.FormAMQP091 && record.Form <= message.FormSections
	complete := record.BodySize <= r.v.Staged+uint64(len(record.Body))
	if !parsed || !knownForm || !complete || message.CheckProperties(record.Properties) != nil {
		return errors.New("a message is malformed")
	}
	r.m.steps += len(record.Properties)
	content := Content{Loc: r.locOf(x), Size: uint32(len(x.Content)), Record: x.Content}
	c := restored{content, record.BodySize, groupkey.Message{Record: &record}}
	r.v.pendingPurges[0].list.Each(func(piece ready.Ref) {
		c.Parts = append(c.Parts, message.Part{Loc: message.Loc(piece.Loc), Size: piece.Size})
	})
	switch x.Kind {
	case restoreplan.ItemStreamed:
		err = r.streamed(x, &c)
	case restoreplan.ItemDelayed:
		err = r.delayed(x, &c)
	case restoreplan.ItemRetained, restoreplan.ItemUserRetained:
		err = r.retained(r.m.retainedName(&record), x, &c)
	default:
		for i := 0; i < len(x.Placements) && err == nil; i++ {
			err = r.place(&x.Placements[i], &c)
		}
	}
	if !x.More {
		r.releasePieces()
	}
	return err
}

// history decodes and validates the history of a message.
func (r *restorer) history(encoded []byte) (history, error) {
	r.m.steps += stepsImport + len(encoded)
	h, ok := readHistory(encoded)
	_, err := message.ParseTable(h.Remarks)
	if !ok || err != nil || h.Trace != "" || h.Expires < 0 {
		return h, errors.New("the history of a message is malformed")
	}
	return h, nil
}

// hold counts one more reference to a message's content.
func (r *restorer) hold(c *restored) {
	r.m.holdContent(&storedMessageRow{Loc: c.Loc, Size: c.Size, Parts: c.Parts})
}

func (r *restorer) place(p *restoreplan.Placement, c *restored) error {
	m, v := r.m, r.v
	q := v.queueByName[p.Queue]
	if q == nil || q.stream != nil {
		return fmt.Errorf("a message names the missing queue %.255q", p.Queue)
	}
	h, err := r.history(p.History)
	if err != nil {
		return err
	}
	v.Messages++
	ref := ready.Ref{Number: v.Messages, Loc: uint64(c.Loc), Size: c.Size}
	r.hold(c)
	m.restore(q, &ref, &h, c.Parts)
	note := ready.Note{Number: ref.Number, Expires: h.Expires, Body: c.body}
	if q.grouped() {
		note.Group = q.groupFor(&m.context, c.keysAfter(&h))
	}
	if h.Expires != 0 || q.set.MaxBytes != none || q.grouped() {
		q.addNote(&m.context, &ref, note)
	}
	q.addRestored(&m.context, ref.Number, c.body)
	if h.Scheduled && q.set.Quorum && m.has(feature.ScheduledMessages) {
		m.addScheduled(q, ref, max(route.DeliveryTimeOf(c.keys.Record), 1)) // an overdue one must also join the end of its queue
	} else {
		q.enqueue(&m.context, ref)
	}
	return nil
}

func (r *restorer) delayed(x *restoreplan.Item, c *restored) error {
	h, err := r.history(x.History)
	if err != nil || h.Annotations == nil || len(x.Name) > 255 || x.TTL < none || x.TTL > expiryMax {
		return errItem
	}
	r.hold(c)
	r.m.addDelay(r.v, delayedRow{
		Until: x.Stamp, Loc: c.Loc, Size: c.Size, Exchange: x.Name, TTL: x.TTL, Body: c.body, Parts: c.Parts, Skips: ReportSet(x.Shuns),
		Annotations: annotationsRow{sideRow{Vhost: r.v.Vhost}, h.Annotations}, Restored: r.m.has(feature.RestoredMessagesStay),
	})
	return nil
}

func (r *restorer) retained(name string, x *restoreplan.Item, c *restored) error {
	v := r.v
	if x.Stamp < 0 || v.retained.len() >= r.m.bounds.retained {
		return errItem
	}
	row := storedMessageRow{Name: name, Due: x.Stamp, Loc: c.Loc, Size: c.Size, Body: c.body, Parts: c.Parts, Principal: x.Name}
	v.store(&r.m.context, row, v.retained.find(name))
	return nil
}

func (r *restorer) stream(name string) (*streamState, error) {
	if q := r.v.queueByName[name]; q != nil && q.stream != nil {
		return q.stream, nil
	}
	return nil, fmt.Errorf("a message names the missing stream %.255q", name)
}

func errOffset(s *streamState, offset uint64) error {
	return fmt.Errorf("offset %d does not continue stream '%s', as after a failover", offset, s.queue.Name)
}

// segment begins the next segment of a stream. The restored stream has the same segment boundaries
// as the original, so that its size limit removes no message that the original had.
func (r *restorer) segment(x *restoreplan.Item) error {
	s, err := r.stream(x.Name)
	if err != nil {
		return err
	}
	if x.Offset < s.Next || x.Offset > math.MaxInt64 || x.Bytes > 2*settings.SegmentBytesMax {
		return errOffset(s, x.Offset)
	}
	s.beginSegment(&r.m.context, x.Offset)
	s.resize(&s.segment, x.Bytes)
	r.m.steps += stepsObject
	r.m.touch(s)
	return nil
}

func (r *restorer) position(x *restoreplan.Item) error {
	s, err := r.stream(x.Name)
	if err != nil {
		return err
	}
	var row positions.Row
	c := codec.Coder{Buf: x.Content}
	row.Code(&c)
	if c.Err != nil || len(s.positions) >= positions.Max || row.Name == "" || !r.m.has(feature.StreamPositions) {
		return errItem
	}
	s.restorePosition(&r.m.context, row)
	return nil
}

// streamed appends a message to a stream. A stamp of 0 stands for the present.
func (r *restorer) streamed(x *restoreplan.Item, c *restored) error {
	m := r.m
	s, err := r.stream(x.Name)
	if err != nil {
		return err
	}
	if x.Offset != s.Next {
		return errOffset(s, x.Offset)
	}
	stamp := max(m.header.Stamp, 1)
	if x.Stamp > 0 {
		stamp = min(max(x.Stamp, s.Until), stamp)
	}
	m.keepCopied(s, stamp, c.Content)
	return nil
}
