package link

import (
	"context"
	"crypto/tls"

	"github.com/understudy-mq/understudy/internal/platform"
)

// Caller sends JSON requests to link ports, for routes that other packages add.
type Caller struct{ c *client }

// NewCaller returns a Caller that presents the first token of a file. secure is nil without TLS.
func NewCaller(host platform.Host, tokenFile string, secure *tls.Config) *Caller {
	return &Caller{newClient(host, tokenFile, secure, nil)}
}

// Call posts request to a path, and decodes a successful response. Errors include advice for the
// operator.
func (x *Caller) Call(ctx context.Context, address, path string, request, response any) error {
	return x.c.call(ctx, address, path, request, response)
}

// Close closes the idle connections.
func (x *Caller) Close() { x.c.http.CloseIdleConnections() }

// Call is Caller.Call with this standby's credentials.
func (l *Link) Call(ctx context.Context, address, path string, request, response any) error {
	return l.shared.client.call(ctx, address, path, request, response)
}
