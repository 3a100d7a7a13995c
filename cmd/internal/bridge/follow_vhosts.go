package bridge

import (
	amqp "github.com/rabbitmq/amqp091-go"
)

// Vhosts returns the vhosts that the two URIs name, "" for a URI that names none.
func (f *Follower) Vhosts() (from, to string) { return f.from.vhost, f.to.vhost }

// Between returns a Follower that moves messages between the same two brokers, but from and to the
// given vhosts.
func (f *Follower) Between(from, to string) *Follower {
	other := &Follower{from: f.from, to: f.to, prefetch: f.prefetch, world: f.world}
	other.from.vhost, other.to.vhost = from, to
	return other
}

// Close ends the connection that was opened to count the messages left at the source broker.
func (f *Follower) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counter != nil {
		_ = f.counter.Close()
		f.counter = nil
	}
}

// Refused reports whether a broker has denied access to a vhost or a queue.
func Refused(err error) bool {
	return refusedWith(err, amqp.AccessRefused) || refusedWith(err, amqp.NotAllowed)
}

// FollowTitle is the name of the connections that `migrate follow` opens.
const FollowTitle = "understudy migrate follow"
