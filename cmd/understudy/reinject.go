package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/replication/log"
)

const (
	// unplaced is the queue for what went nowhere, as far as the former source's state can tell.
	unplaced = "lost-tail.unplaced"
	// piecesBytesMax bounds the pieces of large messages whose end has not come yet.
	piecesBytesMax = 512 << 20
	// quarantineKept is how long the session that knows what was put in is kept, in seconds: a week.
	quarantineKept = "604800"
	// unconfirmedMax is how many messages are published ahead of their confirms.
	unconfirmedMax = 256
	// placesBits is how much of a sequence is the place in an entry.
	placesBits = 20
)

// lostPublish is a publish of the tail.
type lostPublish struct {
	group, index        uint64
	place               int // among the entry's messages, one for each queue
	vhost, publisher    string
	consumed, surviving string
	message.Record
}

// replay says where the tail goes, and how much of it.
type replay struct {
	vhost, broker string
	all           bool // also the messages that are not missing
}

// reinjector puts the tail's publishes into the quarantine.
type reinjector struct {
	tail        *tail
	outcomes    map[tailKey]*tailOutcome
	all         bool
	pieces      map[largeKey][][]byte
	piecesBytes int
	to          *quarantine

	leftOut, uncertain int // messages that are not missing; missing ones with an unknown answer
}

// reinject puts the tail's publishes into a quarantine.
func (c *client) reinject(t *tail, outcomes map[tailKey]*tailOutcome, source string, to replay) error {
	x := reinjector{outcomes: outcomes, all: to.all, pieces: map[largeKey][][]byte{}}
	if err := c.quarantineVhost(source, to); err != nil {
		return err
	}
	var err error
	if x.to, err = openQuarantine(to.broker, source, to.vhost); err != nil {
		return err
	}
	defer x.to.conn.Close()
	x.tail = t
	defer c.status.start(func() string { return "publishing to vhost " + to.vhost })()
	if err := t.each(t.from, x.entry); err != nil {
		return err
	}
	if err := x.to.settle(0); err != nil {
		return err
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(map[string]int{
			"published": x.to.fresh, "already_there": x.to.repeated, "uncertain": x.uncertain, "skipped": x.leftOut,
		})
	}
	report := fmt.Sprintf("published %d messages to vhost %s; %d were already there\n", x.to.fresh, to.vhost, x.to.repeated)
	if x.uncertain > 0 {
		report += fmt.Sprintf("%d of them may not be missing: their x-lost-consumed or x-lost-surviving is unknown\n", x.uncertain)
	}
	if x.leftOut > 0 {
		report += fmt.Sprintf("skipped %d messages that were consumed, that the new primary has or had, or that are duplicates; "+
			"--all with another vhost includes them\n", x.leftOut)
	}
	_, err = fmt.Fprint(c.out, report)
	return err
}

// quarantineVhost makes the vhost, or sees to it that the one of that name is such a quarantine. A
// quarantine remembers only how far it is filled, so --all cannot add to one that was filled
// without.
func (c *client) quarantineVhost(source string, to replay) error {
	// These descriptions are stored, and identify a quarantine of any release.
	missing := "publishes that only the former source " + source + " had"
	all := "all publishes of the lost tail of " + source
	what, other := missing, all
	if to.all {
		what, other = all, missing
	}
	b, err := c.do(http.MethodGet, vhostPath(to.vhost), nil)
	if err != nil {
		return put(c, vhostPath(to.vhost), api.NewVhost{Description: &what})
	}
	var v api.Vhost
	if err := c.decode(b, &v); err != nil {
		return err
	}
	switch v.Description {
	case what:
		return nil
	case other:
		return usageError{fmt.Errorf("--into %s: that vhost was filled with another setting of --all: use a new vhost", to.vhost)}
	}
	return usageError{fmt.Errorf("--into %s: that vhost is used for something else: name a new vhost for the quarantine", to.vhost)}
}

// entry takes one entry of the log.
func (x *reinjector) entry(r *log.Record) error {
	key := tailKey{group: r.Group, index: r.Index}
	place := 0
	return commandsOf(r, func(cmd entry.Command) error {
		switch cmd := cmd.(type) {
		case *entry.Fragment:
			return x.piece(largeKey{group: r.Group, channel: cmd.Ref}, cmd.Piece)
		case *entry.PullPart:
			if of := (largeKey{group: r.Group, pull: cmd.Pulled}); int(cmd.Index) == len(x.pieces[of]) { // else it is a repeat
				return x.piece(of, cmd.Piece)
			}
		case *entry.Publish, *entry.PullAccept:
			f := x.outcomes[key]
			if f == nil { // it is before the cut
				x.takePieces(r.Group, cmd)
				return nil
			}
			p := lostPublish{group: r.Group, index: r.Index, place: place, vhost: f.vhost, surviving: f.surviving}
			if p.publisher = fmt.Sprintf("group %d", r.Group); !x.tail.reachesCut(r.Group) {
				// Another node may have earlier messages, which must not count as repeats.
				p.publisher += fmt.Sprintf(" after %d", x.tail.starts[r.Group])
			}
			key.number++
			place += len(f.copies)
			return x.publish(&p, cmd, f)
		}
		return nil
	})
}

// commandsOf visits the commands of an entry but for those that it replays: they were another
// source's, before the cut.
func commandsOf(r *log.Record, visit func(entry.Command) error) error {
	if entry.IsReplay(r.Data) {
		return nil
	}
	return eachCommand(r, func(_ int64, _ uint64, cmd entry.Command) error { return visit(cmd) })
}

// publish puts a publish into the quarantine, once for each queue that misses it.
func (x *reinjector) publish(p *lostPublish, cmd entry.Command, f *tailOutcome) error {
	if err := message.ParseRecord(publishOf(cmd).Record, &p.Record); err != nil {
		return fmt.Errorf("group %d entry %d: %w", p.group, p.index, err)
	}
	var complete bool
	p.Body, complete = wholeBody(&p.Record, x.takePieces(p.group, cmd))
	first := p.place
	for i, c := range f.copies {
		if !f.missing(c) && !x.all || !complete && f.repeats {
			x.leftOut++
			continue
		}
		if !complete {
			return fmt.Errorf("group %d entry %d: this log lacks the beginning of a large message: use another node's data directory", p.group, p.index)
		}
		if f.missing(c) && (c.Consumed == api.Unknown || f.surviving == api.Unknown) {
			x.uncertain++
		}
		p.place = first + i
		p.consumed = c.Consumed
		if err := x.to.put(p, c.Queue); err != nil {
			return err
		}
	}
	return nil
}

// largeKey identifies the large message that a piece belongs to: by its channel, or else by its
// pull.
type largeKey struct {
	group   uint64
	channel entry.Ref
	pull    entry.Pulled
}

// piece keeps a piece of a large message until its publish comes.
func (x *reinjector) piece(of largeKey, piece []byte) error {
	if x.piecesBytes += len(piece); x.piecesBytes > piecesBytesMax {
		return fmt.Errorf("the unreplicated log has more than %d bytes of incomplete large messages: run without --into and recover them manually", piecesBytesMax)
	}
	x.pieces[of] = append(x.pieces[of], slices.Clone(piece))
	return nil
}

// takePieces removes and returns the pieces that precede a publish. Earlier ones among them may
// belong to messages that a client has abandoned.
func (x *reinjector) takePieces(group uint64, cmd entry.Command) [][]byte {
	key := largeKey{group: group}
	publish := publishOf(cmd)
	if !publish.Fragmented {
		return nil
	}
	key.channel = publish.Ref
	if pulled, ok := cmd.(*entry.PullAccept); ok {
		key.pull = pulled.Pulled
	}
	pieces := x.pieces[key]
	delete(x.pieces, key)
	for _, piece := range pieces {
		x.piecesBytes -= len(piece)
	}
	return pieces
}

// wholeBody joins a record's body with the last pieces. It returns false if no number of them gives
// the record's size.
func wholeBody(r *message.Record, pieces [][]byte) ([]byte, bool) {
	first, size := len(pieces), uint64(len(r.Body))
	for size < r.BodySize && first > 0 {
		first--
		size += uint64(len(pieces[first]))
	}
	return slices.Concat(append(pieces[first:], r.Body)...), size == r.BodySize
}

// quarantine is the vhost that the tail goes to, under a named session which remembers what it has
// had.
type quarantine struct {
	conn            *amqp.Connection
	ch              *amqp.Channel
	queues          map[string]bool   // declared
	last            map[string]uint64 // sequence by publisher: all up to it are in
	unconfirmed     []sent
	fresh, repeated int
}

// sent is a message that is not confirmed yet.
type sent struct {
	*amqp.DeferredConfirmation
	entry, queue string
}

func openQuarantine(broker, source, vhost string) (*quarantine, error) {
	properties := amqp.NewConnectionProperties()
	properties["connection_name"] = "understudy link lost-tail"
	properties["x-session-id"] = "lost-tail of " + source
	properties["x-session-expiry"] = quarantineKept
	properties["x-session-on-close"] = "keep"
	conn, err := amqp.DialConfig(broker, amqp.Config{Vhost: vhost, Dial: amqp.DefaultDial(dialTimeout), Properties: properties})
	if err != nil {
		return nil, fmt.Errorf("connect to vhost %s: %w (check the host, user and password in --amqp-url)", vhost, err)
	}
	q := &quarantine{conn: conn, queues: map[string]bool{}, last: map[string]uint64{}}
	if err := q.open(); err != nil {
		conn.Close() //nolint:errcheck // the error at hand is the one to tell
		return nil, fmt.Errorf("vhost %s: %w", vhost, err)
	}
	return q, nil
}

// open opens the channel and asks what was put in before.
func (q *quarantine) open() (err error) {
	if q.ch, err = q.conn.Channel(); err != nil {
		return err
	}
	if err := q.ch.Confirm(false); err != nil {
		return err
	}
	d, ok, err := q.ch.Get("amq.session", true)
	if err != nil || !ok {
		return fmt.Errorf("read the progress of earlier runs: %w", cmp.Or(err, errors.New("no response")))
	}
	var known struct {
		Publishers []struct {
			Name string `json:"name"`
			Last uint64 `json:"last_sequence"`
		} `json:"publishers"`
	}
	if err := json.Unmarshal(d.Body, &known); err != nil {
		return errors.New("read the progress of earlier runs: unexpected response; check that --amqp-url is the new primary")
	}
	for _, p := range known.Publishers {
		q.last[p.Name] = p.Last
	}
	return nil
}

// put publishes a message to a queue, which it makes, unless it is there.
func (q *quarantine) put(p *lostPublish, queue string) error {
	publisher := p.publisher
	sequence := p.index<<placesBits | uint64(p.place)
	if sequence <= q.last[publisher] {
		q.repeated++
		return nil
	}
	if !q.queues[queue] {
		if _, err := q.ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			return fmt.Errorf("queue %s: %w", queue, err)
		}
		q.queues[queue] = true
	}
	m, err := p.publishing()
	if err != nil {
		return fmt.Errorf("group %d entry %d: %w", p.group, p.index, err)
	}
	m.Headers["x-pub-name"], m.Headers["x-pub-seq"] = publisher, int64(sequence)
	confirm, err := q.ch.PublishWithDeferredConfirm("", queue, true, false, m)
	if err != nil {
		return err
	}
	q.fresh++
	q.unconfirmed = append(q.unconfirmed, sent{confirm, p.entry(), queue})
	return q.settle(unconfirmedMax)
}

// settle waits until no more than left messages are unconfirmed.
func (q *quarantine) settle(left int) error {
	ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
	defer cancel()
	for len(q.unconfirmed) > left {
		next := q.unconfirmed[0]
		ok, err := next.WaitContext(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("not confirmed within %v; run the command again to resume", confirmTimeout)
		case !ok && q.conn.IsClosed():
			return errors.New("the connection was lost; run the command again to resume")
		case !ok:
			return fmt.Errorf("queue %s rejected entry %s, and may have accepted later ones: remove the policy that limits it, "+
				"delete the vhost and run the command again", next.queue, next.entry)
		}
		q.unconfirmed = slices.Delete(q.unconfirmed, 0, 1)
	}
	return nil
}
