package resume

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The headers by which the broker detects a duplicate publish. Consumers do not see them.
const (
	headerName = "x-pub-name"
	headerSeq  = "x-pub-seq"
)

// publishing is the part of *amqp.Channel that a Publisher uses.
type publishing interface {
	PublishWithContext(ctx context.Context, exchange, key string, mandatory, immediate bool, msg amqp.Publishing) error
}

// Publisher publishes messages in order, each once.
type Publisher struct {
	numbered
	s     *Session
	name  string
	slots chan struct{} // semaphore with one element for each unconfirmed message

	mu     sync.Mutex
	ch     publishing // nil while disconnected
	seq    int64
	outbox []*Receipt // not confirmed, in order
	sent   []*Receipt // published on ch and not answered, in order
	recent []*Receipt // confirmed not long ago, in order
	bytes  int        // total size of the bodies in recent
	err    error
}

// Receipt is the eventual result of one publish.
type Receipt struct {
	exchange, key string
	mandatory     bool
	msg           amqp.Publishing
	at            time.Time // when the message was confirmed
	returned      bool
	done          chan struct{}
	err           error
}

// Done returns a channel that is closed when the result is known.
func (r *Receipt) Done() <-chan struct{} { return r.done }

// Err returns the result once Done is closed. nil means that the broker has accepted the message.
// Otherwise it is ErrNacked, ErrReturned, the broker's channel error, or the error that ended the
// session. In the last case the broker may or may not have the message.
func (r *Receipt) Err() error { return r.err }

// Wait waits for the result, and returns Err or ctx's error.
func (r *Receipt) Wait(ctx context.Context) error {
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Publisher opens a publisher.
func (s *Session) Publisher(ctx context.Context) (*Publisher, error) {
	p := &Publisher{s: s, name: random(), slots: make(chan struct{}, s.o.Outbox)}
	if err := s.enter(ctx, p); err != nil {
		return nil, err
	}
	return p, nil
}

// Publish queues a message for sending. It blocks while Options.Outbox messages are unconfirmed,
// but does not wait for a connection. The message and its body must not be changed until the
// receipt is done.
func (p *Publisher) Publish(ctx context.Context, exchange, key string, mandatory bool, msg amqp.Publishing) (*Receipt, error) {
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-p.s.ctx.Done():
		return nil, p.over()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return nil, p.err
	}
	p.seq++
	r := &Receipt{exchange: exchange, key: key, mandatory: mandatory, msg: msg, done: make(chan struct{})}
	r.msg.Headers = make(amqp.Table, len(msg.Headers)+3)
	maps.Copy(r.msg.Headers, msg.Headers)
	r.msg.Headers[headerName], r.msg.Headers[headerSeq] = p.name, p.seq
	if p.s.o.Replay > 0 {
		r.msg.Headers[headerMark] = p.name + "/" + strconv.FormatInt(p.seq, 10)
	}
	p.outbox = append(p.outbox, r)
	p.send(r)
	return r, nil
}

// PublishWait publishes a message and waits for its result.
func (p *Publisher) PublishWait(ctx context.Context, exchange, key string, mandatory bool, msg amqp.Publishing) error {
	r, err := p.Publish(ctx, exchange, key, mandatory, msg)
	if err != nil {
		return err
	}
	return r.Wait(ctx)
}

func (p *Publisher) over() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return p.err
	}
	return ErrClosed
}

// send publishes r on the current channel, if there is one. Unconfirmed messages are sent again on
// the next channel.
func (p *Publisher) send(r *Receipt) {
	if p.ch == nil {
		return
	}
	r.returned = false
	p.sent = append(p.sent, r)
	if p.ch.PublishWithContext(context.Background(), r.exchange, r.key, r.mandatory, false, r.msg) != nil {
		p.ch = nil
	}
}

// attach resends all unconfirmed messages on ch. After a promotion it also resends the recently
// confirmed ones, which the promoted cluster may lack.
func (p *Publisher) attach(ch *amqp.Channel, how EventKind) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The buffer holds every possible confirm, because amqp091-go blocks the connection while a
	// notification channel is full.
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, cap(p.slots)+len(p.recent)))
	returns := ch.NotifyReturn(make(chan amqp.Return))
	failures := ch.NotifyClose(make(chan *amqp.Error, 1))
	go p.follow(ch, confirms, returns, failures)
	p.begin(ch, how)
	return nil
}

func (p *Publisher) begin(ch publishing, how EventKind) {
	p.ch = ch
	p.sent = nil
	if how == Promoted {
		for _, r := range p.recent {
			p.send(r)
		}
	}
	for _, r := range p.outbox {
		p.send(r)
	}
}

func (p *Publisher) detach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ch = nil
}

// follow handles the confirms and returns of one channel, until the channel is closed.
func (p *Publisher) follow(ch publishing, confirms <-chan amqp.Confirmation, returns <-chan amqp.Return, failures <-chan *amqp.Error) {
	for confirms != nil {
		select {
		case r, ok := <-returns:
			if !ok {
				returns = nil
				continue
			}
			p.returned(ch, &r)
		case c, ok := <-confirms:
			if !ok {
				confirms = nil
				continue
			}
			p.answered(ch, c.Ack)
		}
	}
	if e := <-failures; e != nil && p.failed(ch, e) {
		if err := p.s.reopen(p); err != nil && fatal(err) != nil {
			p.fail(err)
			p.s.leave(p)
		}
	}
}

// answered handles the ack or nack of the channel's oldest outstanding publish.
func (p *Publisher) answered(ch publishing, ack bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ch != ch || len(p.sent) == 0 {
		return
	}
	r := p.sent[0]
	p.sent = p.sent[1:]
	if len(p.outbox) == 0 || p.outbox[0] != r {
		return // a replay after a promotion, whose receipt is already done
	}
	switch {
	case !ack:
		p.resolve(ErrNacked)
	case r.returned:
		p.resolve(ErrReturned)
	default:
		p.remember(r)
		p.resolve(nil)
	}
}

// resolve completes the receipt of the oldest unconfirmed message.
func (p *Publisher) resolve(err error) {
	r := p.outbox[0]
	p.outbox[0] = nil
	p.outbox = p.outbox[1:]
	r.err = err
	close(r.done)
	<-p.slots
}

// remember keeps a confirmed message for replay after a promotion. It copies the body and the
// headers, because the caller may change them once the receipt is done.
func (p *Publisher) remember(r *Receipt) {
	r.at = time.Now()
	if p.s.o.Replay < 0 {
		return
	}
	r.msg.Body = bytes.Clone(r.msg.Body)
	for name, value := range r.msg.Headers { // Publish has copied only the table itself
		r.msg.Headers[name] = cloneField(value)
	}
	p.recent = append(p.recent, r)
	p.bytes += len(r.msg.Body)
	p.prune(r.at)
}

// cloneField returns a deep copy of a header's value.
func cloneField(value any) any {
	switch v := value.(type) {
	case []byte:
		return bytes.Clone(v)
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			list[i] = cloneField(item)
		}
		return list
	case amqp.Table:
		table := make(amqp.Table, len(v))
		for name, item := range v {
			table[name] = cloneField(item)
		}
		return table
	}
	return value
}

// replayMax limits the confirmed messages that are kept for replay. It matches the number that the
// broker remembers per publisher.
const replayMax = 10_000

func (p *Publisher) prune(now time.Time) {
	for len(p.recent) > 0 && (now.Sub(p.recent[0].at) > p.s.o.Replay || p.bytes > p.s.o.ReplayBytes || len(p.recent) > replayMax) {
		p.bytes -= len(p.recent[0].msg.Body)
		p.recent[0] = nil
		p.recent = p.recent[1:]
	}
}

// returned marks an unroutable message, whose confirm follows. The broker has removed its sequence
// number, so it is matched by exchange, key and body. Returns arrive in order, so the first
// unmarked match is the right one.
func (p *Publisher) returned(ch publishing, back *amqp.Return) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ch != ch {
		return
	}
	for _, r := range p.sent {
		if r.mandatory && !r.returned && r.exchange == back.Exchange && r.key == back.RoutingKey && bytes.Equal(r.msg.Body, back.Body) {
			r.returned = true
			return
		}
	}
}

// failed handles the broker's closing of the channel, and reports whether to reopen it. The error
// belongs to the oldest outstanding message: the broker has confirmed the earlier ones and ignored
// the later ones.
func (p *Publisher) failed(ch publishing, e *amqp.Error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ch != ch || !e.Server || hard(e) {
		return false
	}
	p.ch = nil
	if len(p.sent) > 0 && len(p.outbox) > 0 && p.sent[0] == p.outbox[0] {
		p.resolve(e)
	}
	return true
}

// hard reports whether an error closed the connection rather than one channel.
func hard(e *amqp.Error) bool {
	switch e.Code {
	case amqp.ContentTooLarge, amqp.NoRoute, amqp.NoConsumers, amqp.AccessRefused,
		amqp.NotFound, amqp.ResourceLocked, amqp.PreconditionFailed:
		return false
	}
	return true
}

func (p *Publisher) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return
	}
	p.err = err
	p.ch = nil
	for len(p.outbox) > 0 {
		p.resolve(err)
	}
}

// drained waits until nothing is unconfirmed.
func (p *Publisher) drained(ctx context.Context) error {
	p.mu.Lock()
	var last *Receipt
	if n := len(p.outbox); n > 0 {
		last = p.outbox[n-1]
	}
	p.mu.Unlock()
	if last == nil {
		return nil
	}
	if err := last.Wait(ctx); err != nil && errors.Is(err, ctx.Err()) {
		return err
	}
	return nil
}
