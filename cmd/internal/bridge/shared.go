package bridge

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file lets Transfers use channels of a few connections, so that they do not use up a broker's connections.

// Shared returns the broker for Transfers that share one connection for consuming and one for publishing, and a function
// that closes these. Such Transfers have no named sessions.
func (b Broker) Shared() (shared Broker, release func()) {
	b.pools = [2]*pool{{}, {}}
	return b, func() {
		for _, p := range b.pools {
			p.close()
		}
	}
}

// pool has the shared connections for one purpose. It needs a second one only at the broker's limit of channels.
type pool struct {
	mu          longlock.Mutex
	connections []*sharedConnection
}

// join makes a client use two channels of a shared connection.
func (p *pool) join(ctx context.Context, w *world, at place, by caller, c *client091) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.connections = slices.DeleteFunc(p.connections, func(s *sharedConnection) bool { return s.why() != nil })
	for _, s := range p.connections {
		if joined, err := s.add(c); joined || err != nil {
			return err
		}
	}
	s := &sharedConnection{channels: map[uint16]*sharedChannel{}}
	s.dispatch = s.distribute
	by.pool = nil
	by.session = session{}
	if err := w.open091(ctx, at, by, &s.client091); err != nil {
		return err
	}
	go contain(ctx, s.failUsers)
	if joined, err := s.add(c); !joined {
		s.leave()
		return errors.Join(errors.New("the broker allows fewer than two channels, or has closed the connection"), err)
	}
	p.connections = append(p.connections, s)
	return nil
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.connections {
		s.leave()
	}
	p.connections = nil
}

type channelState int

const (
	channelClosed channelState = iota
	channelOpen
	channelClosing // until the broker's channel.close-ok
)

type sharedChannel struct {
	state channelState
	user  *client091 // nil once it has ended
}

// sharedConnection carries the channels of several clients. It tracks their states, because a frame on a channel that is
// not open makes the broker close the connection, and so requeue the messages of all clients.
type sharedConnection struct {
	client091

	lock     sync.Mutex
	channels map[uint16]*sharedChannel // has the numbers that are taken
	blocked  *wire.ConnectionBlocked
}

// add gives a client two free channels, and reports whether there are any.
func (s *sharedConnection) add(c *client091) (bool, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.blocked != nil { // the broker would not answer a request for a channel
		return false, errors.New("the destination blocks publishers: " + s.blocked.Reason)
	}
	for main := 1; main < s.channelMax && s.why() == nil; main += 2 {
		c.main, c.side = uint16(main), uint16(main+1)
		if s.channels[c.main] != nil || s.channels[c.side] != nil {
			continue
		}
		s.channels[c.main] = &sharedChannel{user: c}
		s.channels[c.side] = &sharedChannel{user: c}
		c.socket = &socket{carrier: &share{s, c}, gone: make(chan struct{}), room: task.NewSignal()}
		c.frameMax = s.frameMax
		c.cluster = s.cluster
		return true, nil
	}
	return false, nil
}

func (s *sharedConnection) users() (users []*client091) {
	s.lock.Lock()
	defer s.lock.Unlock()
	for number, ch := range s.channels {
		if ch.user != nil && ch.user.main == number {
			users = append(users, ch.user)
		}
	}
	return users
}

// failUsers passes the end of the connection on to its clients.
func (s *sharedConnection) failUsers() {
	<-s.gone
	for _, c := range s.users() {
		c.fail(s.reason)
	}
}

// distribute passes a received method to the clients that it concerns.
func (s *sharedConnection) distribute(number uint16, m wire.Method, content *parcel) {
	switch user := s.note(number, m); {
	case number == 0:
		for _, c := range s.users() {
			c.dispatch(number, m, content)
		}
	case user != nil:
		user.dispatch(number, m, content)
	}
}

// note updates the states from a received method, and returns the channel's client or nil.
func (s *sharedConnection) note(number uint16, m wire.Method) *client091 {
	s.lock.Lock()
	defer s.lock.Unlock()
	switch m := m.(type) {
	case *wire.ConnectionBlocked:
		s.blocked = m
	case *wire.ConnectionUnblocked:
		s.blocked = nil
	}
	ch := s.channels[number]
	if ch == nil {
		return nil
	}
	switch m.(type) {
	case *wire.ChannelClose:
		s.method(number, &wire.ChannelCloseOk{})
		if ch.state == channelOpen { // if both ends close at once, the broker still answers our close
			ch.state = channelClosed
		}
	case *wire.ChannelCloseOk:
		ch.state = channelClosed
	}
	if ch.user == nil && ch.state == channelClosed {
		delete(s.channels, number)
	}
	return ch.user
}

// share is the carrier of one client's frames.
type share struct {
	of   *sharedConnection
	user *client091
}

// carry sends frames that begin with a method, and belong to one channel. It refuses them if the channel's state forbids them.
func (x *share) carry(pieces ...[]byte) {
	const channelAt, methodAt = 1, 7
	s, number := x.of, binary.BigEndian.Uint16(pieces[0][channelAt:])
	id, _, _ := wire.SplitMethod(pieces[0][methodAt:])
	s.lock.Lock()
	defer s.lock.Unlock()
	ch, needed := s.channels[number], channelOpen
	if id == (&wire.ChannelOpen{}).ID() {
		needed = channelClosed
	}
	switch {
	case ch == nil || ch.user != x.user || id == (&wire.ChannelCloseOk{}).ID(): // note has sent that answer
		return
	case ch.state != needed:
		x.user.reply(number, &wire.ChannelClose{ReplyCode: amqp.ChannelError, ReplyText: "the channel is closed"})
		return
	case id == (&wire.ChannelClose{}).ID():
		ch.state = channelClosing
	default:
		ch.state = channelOpen
	}
	s.write(pieces...)
}

// close closes the client's channels. Their numbers are free once the broker has answered.
func (x *share) close() {
	s := x.of
	s.lock.Lock()
	defer s.lock.Unlock()
	for _, number := range []uint16{x.user.main, x.user.side} {
		ch := s.channels[number]
		ch.user = nil
		switch ch.state {
		case channelOpen:
			ch.state = channelClosing
			s.method(number, &wire.ChannelClose{ReplyCode: 200})
		case channelClosed:
			delete(s.channels, number)
		}
	}
}
