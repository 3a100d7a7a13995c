package differential

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// Broker is one of the two compared brokers. Nothing else may use its vhost.
type Broker struct {
	URL     string                 // amqp://USER:PASSWORD@HOST:PORT/VHOST
	Distort func(*rawclient.Event) // alters the broker's replies, to test the comparison; may be nil
}

// Pair is two brokers to compare. Where the next step depends on earlier replies, those of Theirs
// decide.
type Pair struct {
	Ours, Theirs Broker
	Patience     time.Duration // how long the brokers may take to agree
	played       int
	reset        func() error // empties both vhosts before a conversation; may be nil
}

// Result is the outcome of a conversation.
type Result struct {
	Steps      int
	Difference string // the replies that only one broker sent; "" if they agree
	Unclear    bool   // the conversation was abandoned at an allowed difference
	moves      []move
	kind       string // the difference without its consequences
}

// Walk plays the random conversation of a seed, up to the given number of writes to the broker.
func (p *Pair) Walk(seed uint64, moves int) (Result, error) {
	w := newWalk(seed)
	return p.play(func(v view, done int) (move, bool) {
		if done == moves {
			return move{}, false
		}
		return w.move(v), true
	})
}

func (p *Pair) replay(moves []move) (Result, error) {
	return p.play(func(_ view, done int) (move, bool) {
		if done == len(moves) {
			return move{}, false
		}
		return moves[done], true
	})
}

// both holds the client's state for each of the two compared brokers, Understudy first.
type both [2]*side

func (b both) isOpen(conn int, channel uint16) bool { return b[1].conns[conn].channels[channel].open }
func (b both) heldBy(conn int, channel uint16) int {
	return len(b[1].conns[conn].channels[channel].held)
}

// each calls do for both brokers concurrently.
func (b both) each(do func(s *side) error) error {
	var wg sync.WaitGroup
	var errs [2]error
	for i, s := range b {
		wg.Go(func() {
			if err := do(s); err != nil {
				errs[i] = fmt.Errorf("%s: %w", []string{"ours", "theirs"}[i], err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// same reports whether both brokers sent the same replies. It ignores how deliveries from different
// queues interleave.
func (b both) same() bool { return maps.EqualFunc(b[0].said, b[1].said, slices.Equal) }

func (p *Pair) play(next func(v view, done int) (move, bool)) (r Result, err error) {
	p.played++
	if p.reset != nil {
		if err := p.reset(); err != nil {
			return r, err
		}
	}
	var b both
	for i, broker := range []Broker{p.Ours, p.Theirs} {
		if b[i], err = newSide(broker, fmt.Sprintf(".%d", p.played)); err != nil {
			return r, err
		}
		defer func() { err = errors.Join(err, b[i].close()) }()
	}
	if err := p.converse(b, &r, next); err != nil || r.Difference != "" {
		return r, err
	}
	return r, b.each((*side).clean)
}

// converse sends the same AMQP methods to both brokers, and then compares the messages that remain
// in the queues.
func (p *Pair) converse(b both, r *Result, next func(v view, done int) (move, bool)) error {
	for {
		m, more := next(b, len(r.moves))
		if !more {
			break
		}
		r.moves = append(r.moves, m)
		r.Steps += len(m.steps)
		if err := b.each(func(s *side) error { return s.do(m) }); err != nil {
			return err
		}
		p.agree(b, r)
		if r.Difference != "" || r.Unclear {
			return nil
		}
	}
	if err := b.each((*side).hangUp); err != nil {
		return err
	}
	p.agree(b, r)
	if r.Difference != "" || r.Unclear {
		return nil
	}
	if err := b.each((*side).drainAll); err != nil {
		return err
	}
	if !b.same() {
		r.differ(b)
	}
	return nil
}

// roundsMin is the minimum number of polls before a disagreement counts, however slow the brokers
// are.
const roundsMin = 10

// agree polls both brokers until their replies are equal. A missing reply is also a difference.
func (p *Pair) agree(b both, r *Result) {
	end := time.Now().Add(p.Patience)
	for round := 1; ; round++ {
		if err := b.each((*side).settle); err != nil {
			r.Difference = err.Error()
			r.kind = "no answer"
			return
		}
		if b.same() {
			r.Unclear = !maps.EqualFunc(b[0].turns, b[1].turns, slices.Equal)
			return
		}
		if round >= roundsMin && time.Now().After(end) {
			r.differ(b)
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// differ records the replies that only one broker sent, unless the difference is allowed.
func (r *Result) differ(b both) {
	if r.Unclear = isAccepted(b) || (len(r.moves) > 0 && isRaced(b, r.moves[len(r.moves)-1])) ||
		isRequeuedIntoFullQueue(b, r.moves); r.Unclear {
		return
	}
	keys := maps.Clone(b[0].said)
	maps.Copy(keys, b[1].said)
	var text strings.Builder
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if ours, theirs := b[0].said[k], b[1].said[k]; !slices.Equal(ours, theirs) {
			fmt.Fprintf(&text, "%s:\n  ours   %q\n  theirs %q\n", k, ours, theirs)
			r.kind += fmt.Sprintf("%.60q %.60q;", ours, theirs)
		}
	}
	r.Difference = text.String()
}

// String is the conversation and the difference at its end.
func (r Result) String() string {
	var s strings.Builder
	for _, m := range r.moves {
		fmt.Fprintf(&s, "%s\n\n", m)
	}
	return s.String() + r.Difference
}

// Shrink removes the parts of a conversation that are not needed to reproduce the difference, until
// the time is up.
func (p *Pair) Shrink(r Result, within time.Duration) Result {
	end := time.Now().Add(within)
	for size := (len(r.moves) + 1) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(r.moves) && time.Now().Before(end); {
			less, err := p.replay(slices.Concat(r.moves[:at], r.moves[at+size:]))
			if err == nil && less.kind == r.kind {
				r = less
				continue
			}
			at += size
		}
	}
	return r
}
