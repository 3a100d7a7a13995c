package endpoint

import "github.com/understudy-mq/understudy/internal/panics"

// contain stops a panic and ends the connection. It must be deferred directly. The client gets no
// close frame, because the state of the protocol is unknown.
func (c *Conn) contain() {
	value := recover()
	if value == nil {
		return
	}
	c.mu.Lock()
	user, vhost := c.info.User, c.info.Vhost
	c.mu.Unlock()
	_ = panics.Report(c.log.With("user", user, "vhost", vhost), panics.Connection, value)
	c.status.Closing.Store(true)
	c.end()
}

// contained runs f, and ends the connection if f panics.
func (c *Conn) contained(f func()) {
	defer c.contain()
	f()
}
