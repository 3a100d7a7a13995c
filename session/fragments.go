package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// topologyWaitMax is how long a command waits for the fragments of its vhost.
const topologyWaitMax = time.Minute

// Fragmented identifies a fragmented vhost.
type Fragmented struct {
	Name, ID  string
	Fragments entry.Fragments
}

// Fragments does the work that concerns all fragments of a vhost. Its methods may block until ctx
// ends, and are safe from any goroutine.
type Fragments interface {
	// Choose returns the Raft group of the fragment that a new unnamed session should use.
	Choose(ctx context.Context, v Fragmented) uint64
	// Use returns, by Raft group, how many connections each available fragment has and whether
	// clientID is in use there.
	Use(ctx context.Context, v Fragmented, clientID string) map[uint64]core.FragmentUse
	// Queue returns a queue's counts, summed over the available fragments.
	Queue(ctx context.Context, v Fragmented, name string) (core.QueueInfo, bool)
	// CatchUp returns once the available fragments have the newest topology, and at least the given
	// version. It returns their version.
	CatchUp(ctx context.Context, v Fragmented, version uint64) (uint64, error)
	// Change applies commands that change queues, exchanges or bindings in all fragments, and returns
	// the result of the last one, a core.EffectTopology. A refusal is an *Error.
	Change(ctx context.Context, v Fragmented, user string, commands ...entry.Addressed) (Event, error)
}

// FragmentOfSession returns the Raft group of the fragment that stores the named session with this
// key. Stored sessions depend on the result, so it must never change.
func FragmentOfSession(fragments entry.Fragments, key string) uint64 {
	return fragments.Groups()[xxhash.Sum64String(key)%uint64(fragments.Len())]
}

// fragmentFor returns the Raft group that will serve a new connection to a fragmented vhost.
func (b *Broker) fragmentFor(ctx context.Context, a Attach, home Home) (uint64, error) {
	switch {
	case b.o.Fragments == nil || (a.Group != 0 && home.Fragments.Index(a.Group) < 0):
		return 0, &Error{Code: core.CodeInternalError, Text: fmt.Sprintf("vhost '%s' has no fragment in group %d", a.Vhost, a.Group)}
	case a.Group != 0:
		return a.Group, nil
	case a.Subscriber != nil: // each fragment would have its own retained messages
		return 0, &Error{Code: core.CodeNotImplemented, Text: fmt.Sprintf(
			"vhost '%s' is fragmented and does not support MQTT: use a vhost without fragments", a.Vhost)}
	case a.Part != nil: // the part would have to be both in its connection's fragment and in its former one
		return 0, &Error{Code: core.CodeNotImplemented, Text: fmt.Sprintf(
			"vhost '%s' is fragmented and does not support links that outlive their connection: set no timeout, and use a named session", a.Vhost)}
	}
	policy, err := b.policyOf(a)
	if err != nil {
		return 0, unavailable(err)
	}
	if r, _ := ParseRequest(a.Properties, a.ClientID, policy); r.Key != "" { // Attach reports the error
		return FragmentOfSession(home.Fragments, r.Key), nil
	}
	return b.o.Fragments.Choose(ctx, Fragmented{a.Vhost, home.ID, home.Fragments}), nil
}

func (s *Session) fragmented() Fragmented { return Fragmented{s.vhost, s.home.ID, s.home.Fragments} }

// admitToFragment undoes an attachment that conflicts with the client ids or the connection count
// of the other fragments. It runs after the attach, so that of two conflicting clients at least one
// sees the other.
func (s *Session) admitToFragment(ctx context.Context, a Attach) error {
	clientID := ""
	if a.Client != nil {
		clientID = ClientDigest(a.ClientID)
	}
	var refusal *Error
	all := s.fragments.Use(ctx, s.fragmented(), clientID)
	sessions := 0
	for group, use := range all {
		sessions += use.Sessions
		if group != s.home.Group && use.Connections > 0 && (use.Sole || a.Client.Sole) {
			refusal = &Error{
				Code: core.CodePreconditionFailed,
				Text: "another connection to vhost '" + s.vhost + "' has this client id: close it, or use another id",
			}
		}
	}
	fresh := s.grant.State == core.StateNew
	if own, ok := all[s.home.Group]; ok && fresh && own.MaxConnections >= 0 && int64(sessions) > own.MaxConnections {
		refusal = &Error{Code: core.CodeNotAllowed, Text: fmt.Sprintf(
			"access to vhost '%s' refused for user '%s': connection limit (%d) is reached", s.vhost, s.user, own.MaxConnections)}
	}
	if refusal == nil {
		return nil
	}
	s.Detach()
	if fresh && s.grant.Named { // End would not remove a session with KeepOnClose
		// If the close cannot be submitted, the session expires by itself.
		_ = s.group.submitter.Submit(entry.Append(nil, &entry.SessionClose{Session: s.id, Text: refusal.Text}), 1)
	}
	return refusal
}

// acrossFragments handles a command that one fragment cannot answer alone, and reports whether cmd
// is one. It blocks until the reply or refusal is encoded.
func (s *Session) acrossFragments(cmd entry.Addressed) bool {
	var err error
	if text := core.FragmentRefusal(s.vhost, cmd); text != "" {
		err = &Error{Code: core.CodeNotImplemented, Text: text}
	} else if x, ok := cmd.(*entry.QueueDeclare); core.ChangesTopology(cmd) || (ok && !x.NoWait) {
		err = s.changeFragments(cmd)
	} else {
		return false
	}
	if err != nil {
		why := &Error{Code: core.CodeConnectionForced, Text: err.Error()}
		errors.As(err, &why)
		s.encode(&entry.Refuse{Ref: s.ref(channelOf(cmd)), Command: cmd.Kind(), Code: uint8(why.Code), Text: why.Text})
	}
	return true
}

func (s *Session) encode(cmd entry.Command) {
	s.buf = entry.Append(s.buf, cmd)
	s.encoded()
}

// waiting returns the context of a wait for other fragments. It ends with the connection.
func (s *Session) waiting() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(s.topologyWait, topologyWaitMax))
	go func() {
		defer panics.Recover(s.group.o.Logger, panics.Task, nil)
		defer cancel()
		for ctx.Err() == nil && !s.endpoint.Ending() {
			task.Sleep(ctx, endingEvery)
		}
	}()
	return ctx, cancel
}

// changeFragments carries out a change of topology, or a passive declare of a queue.
func (s *Session) changeFragments(cmd entry.Addressed) error {
	ctx, cancel := s.waiting()
	defer cancel()
	if err := s.Flush(); err != nil { // the earlier commands need not wait
		return err
	}
	v := s.fragmented()
	version, err := s.fragments.CatchUp(ctx, v, 0) // otherwise the probe could find a queue that was deleted
	if err != nil {
		return err
	}
	probe, err := s.probe(ctx, cmd)
	if err != nil || probe.Code == core.CodeChannelError { // an earlier command has closed the channel
		return err
	}
	reply, noWait := replyTopology(cmd)
	if reply.Ref = s.ref(channelOf(cmd)); !noWait && reply.Name != "" {
		q, _ := s.fragments.Queue(ctx, v, reply.Name)
		reply.Messages = uint32(q.Ready)
		reply.Consumers = uint32(q.Consumers)
	}
	switch {
	case probe.Active && probe.Tag > version:
		_, err = s.fragments.CatchUp(ctx, v, probe.Tag)
	case probe.Active:
	case !core.ChangesTopology(cmd): // a failed passive declare: the session's fragment produces the refusal
		cmd.Address(s.id, s.epoch)
		s.encode(cmd)
		return nil
	default:
		var e Event
		e, err = s.fragments.Change(s.withBar(ctx), v, s.user, cmd)
		reply.Created = e.Count == 1
	}
	if err == nil && !noWait {
		s.encode(reply)
	}
	return err
}

// probe waits until the session's earlier commands are applied. Its result says whether cmd's
// channel is still open, and whether cmd would change the session's fragment.
func (s *Session) probe(ctx context.Context, cmd entry.Addressed) (Event, error) {
	answers, err := s.group.request(ctx, 1, func(first uint64) error {
		s.encode(&entry.TopologyProbe{Ref: s.ref(channelOf(cmd)), Request: first, Command: entry.Append(nil, cmd)})
		return s.Flush()
	})
	if err != nil {
		return Event{}, fmt.Errorf("the fragment of vhost '%s' in Raft group %d does not respond: %w", s.vhost, s.home.Group, err)
	}
	if e := answers[0]; e.Code == core.CodeConnectionForced {
		return e, errors.New(e.Text)
	}
	return answers[0], nil
}

// replyTopology returns the client's reply to a change of topology. If the reply must carry a
// queue's message or consumer counts, it also returns the queue's name.
func replyTopology(cmd entry.Addressed) (reply *entry.TopologyReply, noWait bool) {
	reply = &entry.TopologyReply{Command: cmd.Kind()}
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		reply.Name = x.Name
		noWait = x.NoWait
	case *entry.QueueDelete:
		reply.Name = x.Name
		noWait = x.NoWait
	case *entry.QueuePurge:
		reply.Name = x.Name
		noWait = x.NoWait
	case *entry.QueuePause:
		reply.Name = x.Name
	case *entry.ExchangeDeclare:
		noWait = x.NoWait
	case *entry.ExchangeDelete:
		noWait = x.NoWait
	case *entry.QueueBind:
		noWait = x.NoWait
	case *entry.QueueUnbind:
		noWait = x.NoWait
	case *entry.ExchangeBind:
		noWait = x.NoWait
	case *entry.ExchangeUnbind:
		noWait = x.NoWait
	}
	return reply, noWait
}

// RequestTopology has the first fragment of a vhost carry out commands of a user, and returns the
// core.EffectTopology of each. After an error they may still be carried out.
func (b *Broker) RequestTopology(ctx context.Context, v Fragmented, user string, commands []entry.Addressed) ([]Event, error) {
	id := v.Fragments.Groups()[0]
	g := b.group(id)
	if g == nil {
		return nil, fmt.Errorf("this node has not opened Raft group %d yet", id)
	}
	if b.o.Enter != nil {
		if err := b.o.Enter(ctx, id); err != nil {
			return nil, err
		}
	}
	return g.request(ctx, len(commands), func(first uint64) error {
		for i, cmd := range commands {
			x := entry.TopologyRequest{
				Request: first + uint64(i),
				VhostID: v.ID,
				User:    user,
				Command: appendBar(ctx, entry.Append(nil, cmd)),
			}
			if err := g.submitter.Submit(entry.Append(nil, &x), 1); err != nil {
				return err
			}
		}
		return nil
	})
}

// request calls send, which must submit n requests numbered consecutively from first, and returns
// their replies. first is random, because a request of this node's previous process may still be
// waiting in the state machine.
func (g *group) request(ctx context.Context, n int, send func(first uint64) error) ([]Event, error) {
	first := rand.Uint64() >> 1
	answer := make(chan Event, n)
	g.mu.Lock()
	for i := range uint64(n) {
		g.asking[first+i] = answer
	}
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		for i := range uint64(n) {
			delete(g.asking, first+i)
		}
	}()
	if err := send(first); err != nil {
		return nil, err
	}
	answers := make([]Event, n)
	for i := range answers {
		select {
		case answers[i] = <-answer:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return answers, nil
}

// answered passes the result of a topology request to the goroutine that waits for it. g.mu is
// held.
func (g *group) answered(e *Event) {
	if answer := g.asking[e.Request]; answer != nil && e.Node == g.o.Node {
		delete(g.asking, e.Request)
		answer <- *e
	}
}
