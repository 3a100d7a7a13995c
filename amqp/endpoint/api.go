package endpoint

import (
	"context"
	"net"
	"time"

	"github.com/understudy-mq/understudy/session/auth"
)

// APIRequest is a client's request to the admin API.
type APIRequest struct {
	Method, Path string // the path is percent-encoded, and may have a query
	Body         []byte

	// Conn.CallAPI sets the following fields, which identify the client.
	User  string
	Lease *auth.Lease // nil for a local user
	Peer  net.Addr
}

// APIResponse is the status and the body that HTTP would return.
type APIResponse struct {
	Status int
	Body   []byte
}

// apiTimeout is above the admin API's own timeouts.
const apiTimeout = 10 * time.Minute

// CallAPI runs a request in a new goroutine, and then calls done on the reading goroutine. stop
// cancels the request. Only the reading goroutine may call CallAPI.
func (c *Conn) CallAPI(x APIRequest, done func(APIResponse)) (stop func()) {
	x.User = c.User()
	x.Lease = c.lease
	x.Peer = c.nc.RemoteAddr()
	response := APIResponse{Status: 404, Body: []byte("this server has no admin API")}
	return c.Await(apiTimeout, func(ctx context.Context) {
		if c.opts.API != nil {
			response = c.opts.API(ctx, x)
		}
	}, func() { done(response) })
}

// Look returns the functions with which this connection looks up queues, exchanges and bindings. A
// lookup that fails closes the connection, because its result would be mistaken for a missing
// object.
func (c *Conn) Look() Look {
	if c.opts.LookFor == nil {
		return c.opts.Look
	}
	return c.opts.LookFor(c.received.Load, func(err error) { c.Close(err.Error()) })
}
