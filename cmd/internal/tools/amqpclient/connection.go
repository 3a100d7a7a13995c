package amqpclient

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// ConfirmTimeout limits the wait for a publisher confirm, and for each write to the socket.
const ConfirmTimeout = 30 * time.Second

// ErrUnconfirmed reports that a publisher has waited for ConfirmTimeout.
var ErrUnconfirmed = fmt.Errorf("not confirmed within %v", ConfirmTimeout)

// Connection is a connection that a blocked publisher can still end.
type Connection struct {
	*amqp.Connection
	socket timedSocket
}

// Dial connects to a broker. Its error names the remedy.
func Dial(url string, config amqp.Config) (*Connection, error) {
	address, err := bridge.Configure(url, &config)
	if err != nil {
		return nil, console.Usagef("--amqp-url: %w", err)
	}
	dial := config.Dial
	c := &Connection{}
	config.Dial = func(network, address string) (_ net.Conn, err error) {
		c.socket.Conn, err = dial(network, address)
		return &c.socket, err
	}
	if c.Connection, err = amqp.DialConfig(address, config); err != nil {
		return nil, fmt.Errorf("cannot connect: %w (%s)", plain(err), adviceFor(err))
	}
	return c, nil
}

// End closes the connection after work that ended with err, and returns the error to report.
func (c *Connection) End(err error) error {
	if errors.Is(err, ErrUnconfirmed) {
		// The broker answers a close only after the earlier publishes. Without the abort, the
		// command would hang for as long as an alarm lasts, and never print its error.
		_ = c.socket.Close()
	}
	_ = c.Close() // callers have already waited for the replies that they depend on
	if err != nil && c.socket.stalled.Load() {
		return fmt.Errorf("the broker has accepted no data for %v: run understudy problems for the cause, and then try again", ConfirmTimeout)
	}
	return err
}

// timedSocket closes itself if a write takes longer than ConfirmTimeout. The client library writes
// one frame at a time, so a large message on a slow network is not affected.
type timedSocket struct {
	net.Conn
	stalled atomic.Bool
}

func (s *timedSocket) Write(p []byte) (int, error) {
	if err := s.SetWriteDeadline(time.Now().Add(ConfirmTimeout)); err != nil {
		return 0, err
	}
	n, err := s.Conn.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.stalled.Store(true)
		_ = s.Close() // otherwise the closing alert of TLS would wait for another timeout
	}
	return n, err
}

// adviceFor returns the remedy for a failure to connect.
func adviceFor(err error) string {
	refusal, _ := errors.AsType[*amqp.Error](err)
	switch {
	case refusal != nil && refusal.Code == amqp.ConnectionForced:
		return "run understudy problems for the cause, or use another node in --amqp-url"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "pass the broker's CA certificate with --amqp-ca"
	case errors.As(err, new(x509.HostnameError)), errors.As(err, new(x509.CertificateInvalidError)):
		return "the broker's certificate must be valid now, and name the host in --amqp-url"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "this port does not use TLS: check the port in --amqp-url"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "is the node running? Use --amqp-url or understudy context set for another address"
	}
	return "check the host, user, password and vhost in --amqp-url"
}
