package amqp

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

func (s *Server) listen(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.listeners[l] = struct{}{}
	return true
}

func (s *Server) unlisten(l net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.listeners, l)
	_ = l.Close()
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

func (s *Server) enter(nc net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.sockets[nc] = false
	s.serving.Add(1)
	return true
}

func (s *Server) leave(nc net.Conn) {
	s.mu.Lock()
	delete(s.sockets, nc)
	s.mu.Unlock()
	s.serving.Done()
}

func (s *Server) add(nc net.Conn, c *endpoint.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, counted := s.sockets[nc]; s.closed || !counted {
		return false
	}
	s.conns[c] = struct{}{}
	s.sockets[nc] = true
	return true
}

func (s *Server) remove(c *endpoint.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// Sockets returns how many connections clients have open, logged in or not.
func (s *Server) Sockets() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sockets)
}

// Endpoints returns the connections that have sent a valid protocol header.
func (s *Server) Endpoints() []*endpoint.Conn { return s.named("") }

// Connections lists the connections, sorted by name.
func (s *Server) Connections() []ConnectionInfo { return s.ConnectionsNamed("") }

// named returns the connections with a name, or all if it is "".
func (s *Server) named(name string) (list []*endpoint.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if name == "" || c.Name() == name {
			list = append(list, c)
		}
	}
	return list
}

// ConnectionsNamed lists the connections with a name, or all if it is "".
func (s *Server) ConnectionsNamed(name string) []ConnectionInfo {
	var infos []ConnectionInfo
	for _, c := range s.named(name) {
		infos = append(infos, c.Info())
	}
	slices.SortFunc(infos, func(a, b ConnectionInfo) int { return strings.Compare(a.Name, b.Name) })
	return infos
}

// Open returns the number of connections that have sent a valid protocol header.
func (s *Server) Open() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Channels returns the number of open channels on all connections.
func (s *Server) Channels() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		n += c.Channels()
	}
	return n
}

// Users counts the connections by user. Those still in their handshake count under "".
func (s *Server) Users() map[string]int {
	users := map[string]int{}
	for _, c := range s.Endpoints() {
		users[c.User()]++
	}
	return users
}

// CloseConnectionsOf closes the connections of a user with 320 and reason.
func (s *Server) CloseConnectionsOf(user, reason string) {
	for _, c := range s.Endpoints() {
		if c.User() == user {
			c.CloseWith(session.Error{Text: reason, Administrative: true})
		}
	}
}

// CloseConnectionsOfPrincipal closes a user's connections with reply code 320 and reason. It spares
// other users of the same name, such as those of another login backend; see auth.Principal.
func (s *Server) CloseConnectionsOfPrincipal(user, principal, reason string) {
	for _, c := range s.Endpoints() {
		if c.User() == user && auth.Principal(user, c.Info().Owner) == principal {
			c.CloseWith(session.Error{Text: reason, Administrative: true})
		}
	}
}

// CloseConnection closes the connection of that name with 320 and reason; false if there is none.
func (s *Server) CloseConnection(name, reason string) bool {
	for _, c := range s.named(name) {
		if c.Name() == name {
			c.CloseWith(session.Error{Text: reason, Administrative: true})
			return true
		}
	}
	return false
}

// CloseAll closes the current connections with reply code 320 and reason. The server keeps
// listening.
func (s *Server) CloseAll(reason string) {
	for _, c := range s.Endpoints() {
		c.Close(reason)
	}
}

// abortTimeout is how long Close waits for the connections' goroutines after it has closed their
// sockets.
const abortTimeout = time.Second

// Close stops listening, closes every connection with reply code 320 and reason, and waits until
// all have ended. If ctx ends first, it closes the remaining sockets and returns an error with
// their number. Sockets that have no endpoint yet are closed at once.
func (s *Server) Close(ctx context.Context, reason string) error {
	why := s.StopAccepting(reason)
	for _, c := range s.Endpoints() {
		c.CloseWith(why)
	}
	gone := make(chan struct{})
	go func() {
		s.serving.Wait()
		close(gone)
	}()
	select {
	case <-gone:
		return nil
	case <-ctx.Done():
	}
	n := s.abort()
	select {
	case <-gone:
	case <-time.After(abortTimeout):
	}
	if n == 0 {
		return nil
	}
	return fmt.Errorf("close AMQP clients: %d did not reply in time and were disconnected", n)
}

// StopAccepting is the first step of Close: it closes the listeners, and the sockets that have no
// endpoint yet. It returns the error for the remaining connections.
func (s *Server) StopAccepting(reason string) session.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for l := range s.listeners {
		_ = l.Close()
	}
	for nc, served := range s.sockets {
		if !served {
			_ = nc.Close()
		}
	}
	return session.Error{Text: fmt.Sprintf("broker forced connection closure with reason '%s'", reason), Shutdown: true}
}

// abort closes all sockets and returns how many there were.
func (s *Server) abort() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for nc := range s.sockets {
		_ = nc.Close()
	}
	return len(s.sockets)
}
