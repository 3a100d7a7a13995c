package losttail

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// unplaced is the quarantine queue for messages whose original queues cannot be determined.
	unplaced = "lost-tail.unplaced"
	// piecesBytesMax limits the bytes buffered for large messages whose last piece has not been read
	// yet.
	piecesBytesMax = 512 << 20
	// quarantineKept is the expiry, in seconds, of the session that remembers which messages were
	// recovered: a week.
	quarantineKept = "604800"
	// unconfirmedMax is how many messages are published ahead of their confirms.
	unconfirmedMax = 256
	// placesBits is the number of low bits of a sequence number that hold the message's position
	// within its log entry. The high bits hold the entry's index.
	placesBits = 20
)

// lostPublish is an unreplicated message that is being recovered.
type lostPublish struct {
	group, index        uint64
	place               int // position within the entry; each queue's copy of a message counts
	vhost, publisher    string
	consumed, surviving string
	message.Record
}

// Destination names the vhost that receives the recovered messages, and selects the messages.
type Destination struct {
	Vhost  string
	Broker string // AMQP URL of the new primary
	All    bool   // include the messages that are consumed, duplicated or on the new primary
}

// reinjector publishes the unreplicated messages to the quarantine vhost.
type reinjector struct {
	tail        *Tail
	all         bool
	pieces      map[largeKey][][]byte
	piecesBytes int
	to          *quarantine

	leftOut, uncertain int // the values for Counts.Skipped and Counts.Uncertain
}

// Counts are the numbers of messages that Reinject has handled.
type Counts struct {
	Published    int
	AlreadyThere int // published by an earlier run
	Uncertain    int // treated as missing, although their outcome is partly unknown
	Skipped      int // consumed, duplicated or present on the new primary
}

// Reinject publishes the unreplicated messages to a separate vhost of the new primary, and waits
// for their confirms. The Tail must come from a call of Examine with strict set.
func (t *Tail) Reinject(c *adminclient.Client, to Destination) (_ *Counts, err error) {
	x := reinjector{tail: t, all: to.All, pieces: map[largeKey][][]byte{}}
	if err := quarantineVhost(c, t.cluster, to); err != nil {
		return nil, err
	}
	if x.to, err = openQuarantine(to.Broker, t.cluster, to.Vhost); err != nil {
		return nil, err
	}
	defer func() { err = x.to.conn.End(err) }()
	defer c.Status.Start(func() string { return "publishing to vhost " + to.Vhost })()
	if err := t.each(t.from, x.entry); err != nil {
		return nil, err
	}
	return &Counts{Published: x.to.fresh, AlreadyThere: x.to.repeated, Uncertain: x.uncertain, Skipped: x.leftOut}, x.to.settle(0)
}

// quarantineVhost creates the vhost, or checks that the existing one is the quarantine for this
// former primary. Only the last sequence number is remembered, so a run with --all cannot complete
// a vhost that was filled without --all.
func quarantineVhost(c *adminclient.Client, source string, to Destination) error {
	// These texts are stored as vhost descriptions, and must not change between releases.
	missing := "publishes that only the former source " + source + " had"
	all := "all publishes of the lost tail of " + source
	what, other := missing, all
	if to.All {
		what, other = all, missing
	}
	b, err := c.Get(adminclient.VhostPath(to.Vhost))
	if err != nil {
		return c.Put(adminclient.VhostPath(to.Vhost), api.NewVhost{Description: &what})
	}
	var v api.Vhost
	if err := c.Decode(b, &v); err != nil {
		return err
	}
	switch v.Description {
	case what:
		return nil
	case other:
		return console.Usagef("--into %s: that vhost was filled with another setting of --all: use a new vhost", to.Vhost)
	}
	return console.Usagef("--into %s: that vhost is used for something else: name a new vhost for the quarantine", to.Vhost)
}

// entry publishes the unreplicated messages of one log entry, and buffers its pieces of large
// messages.
func (x *reinjector) entry(r *record) error {
	key := tailKey{group: r.Group, index: r.Index}
	place := 0
	return commandsOf(r, func(cmd entry.Command) error {
		switch cmd := cmd.(type) {
		case *entry.Fragment:
			return x.piece(largeKey{group: r.Group, channel: channelOf(cmd.Ref)}, cmd.Piece)
		case *entry.PullPart:
			if of := (largeKey{group: r.Group, pull: cmd.Pulled}); int(cmd.Index) == len(x.pieces[of]) { // skips a repeated piece
				return x.piece(of, cmd.Piece)
			}
		case *entry.Publish, *entry.PullAccept:
			f := x.tail.outcomes[key]
			if f == nil { // this publish was replicated before the failover
				x.takePieces(r.Group, cmd)
				return nil
			}
			p := lostPublish{group: r.Group, index: r.Index, place: place, vhost: f.vhost, surviving: f.surviving}
			if p.publisher = fmt.Sprintf("group %d", r.Group); !x.tail.reachesCut(r.Group) {
				// This node's log lacks the first unreplicated entries. Use a separate publisher name, so that
				// earlier messages recovered from another node are not dropped as duplicates.
				p.publisher += fmt.Sprintf(" after %d", x.tail.starts[r.Group])
			}
			key.number++
			place += len(f.copies)
			return x.publish(&p, cmd, f)
		}
		return nil
	})
}

// commandsOf is eachCommand for a visitor that needs only the commands.
func commandsOf(r *record, visit func(entry.Command) error) error {
	return eachCommand(r, func(_ int64, _ uint64, cmd entry.Command) error { return visit(cmd) })
}

// publish sends a message to the quarantine vhost once for each queue whose copy is missing, or
// with --all for every queue.
func (x *reinjector) publish(p *lostPublish, cmd entry.Command, f *tailOutcome) error {
	if err := message.ParseRecord(publishOf(cmd).Record, &p.Record); err != nil {
		return fmt.Errorf("group %d entry %d: %w", p.group, p.index, err)
	}
	var complete bool
	p.Body, complete = wholeBody(&p.Record, x.takePieces(p.group, cmd))
	first := p.place
	for i, c := range f.copies {
		if (!f.missing(c) && !x.all) || (!complete && f.repeats) {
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

// largeKey identifies a large message whose body is split over several commands in the log: by the
// channel that published it, or by the transfer that brought it from another fragment.
type largeKey struct {
	group   uint64
	channel entry.Ref
	pull    entry.Pulled
}

// piece buffers a part of a large message's body until the log reaches the message's publish
// command.
func (x *reinjector) piece(of largeKey, piece []byte) error {
	x.piecesBytes += len(piece)
	if x.piecesBytes > piecesBytesMax {
		return fmt.Errorf("the unreplicated log has more than %d bytes of incomplete large messages: run without --into and recover them manually", piecesBytesMax)
	}
	x.pieces[of] = append(x.pieces[of], slices.Clone(piece))
	return nil
}

// channelOf leaves out the connection, because the pieces of a sidecar's message can come through several.
func channelOf(r entry.Ref) entry.Ref { return entry.Ref{Session: r.Session, Channel: r.Channel} }

// takePieces removes and returns the buffered parts of a large body that precede a publish command.
// The first ones may belong to messages that a client has abandoned.
func (x *reinjector) takePieces(group uint64, cmd entry.Command) [][]byte {
	key := largeKey{group: group}
	publish := publishOf(cmd)
	if !publish.Fragmented {
		return nil
	}
	key.channel = channelOf(publish.Ref)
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

// wholeBody reassembles a large message's body. It prepends as many of the last buffered parts as
// the declared size needs, and reports whether the result has exactly that size.
func wholeBody(r *message.Record, pieces [][]byte) ([]byte, bool) {
	first, size := len(pieces), uint64(len(r.Body))
	for size < r.BodySize && first > 0 {
		first--
		size += uint64(len(pieces[first]))
	}
	return slices.Concat(append(pieces[first:], r.Body)...), size == r.BodySize
}
