package peersecret

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

const (
	// protocol names this package's handshake in ALPN, and labels the keying material that binds a
	// proof to its connection.
	protocol = "EXPORTER-understudy-peer-secret-1"
	// tlsHandshake is the first byte that a TLS client sends.
	tlsHandshake = 0x16
	// concurrentProofs is the number of proofs that run at once in each direction. A failed one keeps
	// its turn for penalty.
	concurrentProofs = 10
	penalty          = time.Second
)

var (
	// ErrMismatch means that the other end did not prove an accepted secret.
	ErrMismatch = errors.New("the two nodes have different secrets: give all nodes the same peer-secret or Erlang cookie")
	// ErrMissing means that the other end connected without TLS.
	ErrMissing = errors.New("the connecting node has no secret, but the other requires one: give all nodes the same peer-secret or Erlang cookie")
	// ErrCertificates means that the other end uses TLS without a secret.
	ErrCertificates = errors.New("the other node uses a certificate, and this node only a secret: give a peer-tls-cert to all nodes or none")
)

// Options configure a Guard.
type Options struct {
	// Secrets has one or two secrets. The node proves the first, and accepts either.
	Secrets []string
	// Optional admits nodes without the secret, while a running cluster introduces one.
	Optional bool
}

// Guard secures the connections of one node, and limits the guesses that they allow.
type Guard struct {
	optional           bool
	verifier           atomic.Pointer[verifier]
	server, client     *tls.Config
	incoming, outgoing *fair.Turns
}

// New returns a Guard with keys that last as long as the process.
func New(o Options) (*Guard, error) {
	certificate, err := anonymousCertificate()
	if err != nil {
		return nil, fmt.Errorf("create a key for the peer port: %w", err)
	}
	g := &Guard{
		optional: o.Optional,
		server: &tls.Config{
			MinVersion: tls.VersionTLS13, NextProtos: []string{protocol},
			Certificates: []tls.Certificate{certificate}, SessionTicketsDisabled: true,
		},
		// The proof authenticates the server, so its certificate is not checked.
		client:   &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, InsecureSkipVerify: true},
		incoming: fair.NewTurns(concurrentProofs),
		outgoing: fair.NewTurns(concurrentProofs),
	}
	return g, g.Use(o.Secrets)
}

// Use replaces Options.Secrets for new connections. Open ones continue.
func (g *Guard) Use(secrets []string) error {
	if len(secrets) == 0 || len(secrets) > acceptedSecrets || slices.Contains(secrets, "") {
		return errors.New("expected one or two peer secrets that are not empty")
	}
	v, err := newVerifier(secrets)
	if err != nil {
		return fmt.Errorf("register the peer secret: %w", err)
	}
	g.verifier.Store(v)
	return nil
}

func anonymousCertificate() (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}

// IsRequired reports whether every caller must prove a secret. g may be nil.
func (g *Guard) IsRequired() bool { return g != nil && !g.optional }

// Dial opens a connection with dial, and secures it. If that fails and the secret is optional, Dial
// opens a second connection and returns it unsecured.
func (g *Guard) Dial(ctx context.Context, dial func() (net.Conn, error)) (net.Conn, error) {
	plain, err := dial()
	if err != nil {
		return nil, err
	}
	conn, err := g.Client(ctx, plain)
	if err == nil {
		return conn, nil
	}
	_ = plain.Close()
	if g.optional && ctx.Err() == nil {
		return dial()
	}
	return nil, err
}

// Client secures an outgoing connection. After an error the caller closes the connection.
func (g *Guard) Client(ctx context.Context, plain net.Conn) (net.Conn, error) {
	conn := tls.Client(plain, g.client)
	return untilDone(ctx, plain, func() (net.Conn, error) {
		binding, err := bind(conn)
		if err != nil {
			return nil, err
		}
		return conn, g.prove(ctx, conn, binding)
	})
}

// Server secures an incoming connection. If the other end does not begin TLS, Server returns the
// connection unsecured: with ErrMissing, so that the caller can send a refusal, or without an error
// if the secret is optional. After an error the caller closes the connection.
func (g *Guard) Server(ctx context.Context, plain net.Conn) (net.Conn, error) {
	return untilDone(ctx, plain, func() (net.Conn, error) {
		peeked := &peekedConn{Conn: plain, first: make([]byte, 1)}
		if _, err := io.ReadFull(plain, peeked.first); err != nil {
			return nil, err
		}
		switch {
		case BeginsTLS(peeked.first):
		case g.optional:
			return peeked, nil
		default:
			return peeked, ErrMissing
		}
		conn := tls.Server(peeked, g.server)
		binding, err := bind(conn)
		if err != nil {
			return nil, err
		}
		return conn, g.verify(ctx, conn, binding)
	})
}

// BeginsTLS reports whether the first bytes of a connection are those of a TLS client.
func BeginsTLS(first []byte) bool { return len(first) > 0 && first[0] == tlsHandshake }

// untilDone runs a handshake, and interrupts it by closing the connection when ctx ends.
func untilDone(ctx context.Context, plain net.Conn, handshake func() (net.Conn, error)) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = plain.Close() })
	conn, err := handshake()
	switch {
	case !stop():
		return nil, fmt.Errorf("the peer secret was not proved in time: %w", ctx.Err())
	case err != nil && !errors.Is(err, ErrMissing):
		return nil, err
	}
	return conn, err
}

// bind completes the TLS handshake, and returns a value that only the two ends of this TLS
// connection share.
func bind(conn *tls.Conn) ([]byte, error) {
	if err := conn.Handshake(); err != nil {
		return nil, fmt.Errorf("no TLS handshake, as with a node that has no peer-secret or Erlang cookie: %w", err)
	}
	state := conn.ConnectionState()
	if state.NegotiatedProtocol != protocol {
		return nil, ErrCertificates
	}
	return state.ExportKeyingMaterial(protocol, nil, 32)
}

// attempt runs the part of a proof that lets the other end test a guess. A failure is returned only
// once penalty has passed, which limits the rate of guesses and hides the step that failed.
func attempt(ctx context.Context, turns *fair.Turns, conn net.Conn, test func() error) error {
	turn := turns.Ask(fair.SourceOf(conn.RemoteAddr()))
	if !turn.Wait(ctx.Done()) {
		turn.Release()
		return ctx.Err()
	}
	over := make(chan struct{})
	timer := time.AfterFunc(penalty, func() { close(over) })
	err := test()
	if err == nil {
		timer.Stop()
		turn.Release()
		return nil
	}
	select {
	case <-over:
		turn.Release()
	case <-ctx.Done():
		time.AfterFunc(penalty, turn.Release)
	}
	return err
}

// peekedConn is a connection whose first bytes have been read already.
type peekedConn struct {
	net.Conn
	first []byte
}

func (c *peekedConn) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}
