package transport

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/understudy-mq/understudy/internal/peersecret"
)

// errNoTLS is logged when a peer begins TLS with a node that has no way to answer.
var errNoTLS = errors.New("the peer has a secret or a certificate, but this node has none: " +
	"give all nodes the same peer-secret or Erlang cookie, and a peer-tls-cert to all or none")

// listen opens the peer port. Only one that authenticates its callers may open more widely than its address says.
func (t *Transport) listen() (net.Listener, error) {
	if t.opts.TLS != nil || t.opts.Guard.IsRequired() {
		return t.host.ListenAs(t.opts.Listen)
	}
	return t.host.Listen("tcp", t.opts.Listen)
}

// connectTo opens a connection to an address, and secures it as the options say.
func (t *Transport) connectTo(ctx context.Context, address string) (net.Conn, error) {
	dial := func() (net.Conn, error) {
		if t.opts.TLS != nil {
			return t.host.DialTLS(ctx, address, t.opts.TLS)
		}
		return t.host.DialContext(ctx, "tcp", address)
	}
	if t.opts.Guard == nil {
		return dial()
	}
	conn, err := t.opts.Guard.Dial(ctx, dial)
	if errors.Is(err, peersecret.ErrMismatch) || errors.Is(err, peersecret.ErrCertificates) {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return conn, err
}

// secure checks the secret of an incoming connection, if this node has one. A node that connects
// without a secret is sent the reason for its refusal.
func (t *Transport) secure(plain net.Conn) (net.Conn, error) {
	if t.opts.Guard == nil {
		return plain, nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, handshakeTime)
	defer cancel()
	conn, err := t.opts.Guard.Server(ctx, plain)
	if !errors.Is(err, peersecret.ErrMissing) {
		return conn, err
	}
	if _, _, unread := readHello(conn); unread != nil {
		return nil, unread
	}
	err = fmt.Errorf("%w: %w", ErrRefused, err)
	_ = writeFrame(conn, Frame{Kind: kindRefusal, Payload: []byte(err.Error())}) // the refusal is logged anyway
	return nil, err
}
