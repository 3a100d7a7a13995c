package ldap

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	// answerTimeout bounds connecting, and each request after that.
	answerTimeout = 2 * time.Second
	// answerBytesMax bounds what a server may send in answer to one request.
	answerBytesMax = 1 << 20
)

// dialer connects to servers as the bind account.
type dialer struct {
	tls       func(host string) *tls.Config
	alwaysTLS bool // also on loopback
	bindDN    string
	password  func() (string, error)
	timeout   time.Duration
	connect   func(ctx context.Context, network, address string) (net.Conn, error)
}

// conn is a connection to one server. It serves one goroutine.
type conn struct {
	ldap   *goldap.Conn
	socket *socket
	dialer *dialer
	url    string
	stop   func() bool
	// asAccount is set while the connection is bound as the bind account, or anonymous without one.
	asAccount bool
}

// socket bounds the bytes that the LDAP library reads, and remembers why reading ended: the library
// reports that only as text.
type socket struct {
	net.Conn
	budget  atomic.Int64
	failure atomic.Pointer[error]
}

var errTooLarge = fmt.Errorf("its answer has more than %d bytes", answerBytesMax)

func (s *socket) Read(b []byte) (n int, err error) {
	if err = errTooLarge; s.budget.Load() > 0 {
		n, err = s.Conn.Read(b)
		s.budget.Add(-int64(n))
	}
	if err != nil {
		s.failure.CompareAndSwap(nil, &err)
	}
	return n, err
}

// dial connects, and starts TLS unless the server is on this host.
func (d *dialer) dial(ctx context.Context, at *server) (*conn, error) {
	deadline := time.Now().Add(d.timeout)
	connecting, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	raw, err := d.connect(connecting, "tcp", at.address)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: &socket{Conn: raw}, dialer: d, url: at.url, asAccount: d.bindDN == ""}
	c.socket.budget.Store(answerBytesMax)
	_ = raw.SetDeadline(deadline) // it fails only if the socket is closed, and then so does reading
	var stream net.Conn = c.socket
	if at.ldaps {
		secure := tls.Client(c.socket, d.tls(at.host))
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, adviseTLS(c.describe(err))
		}
		stream = secure
	}
	c.stop = context.AfterFunc(ctx, func() { _ = raw.Close() })
	c.ldap = goldap.NewConn(stream, at.ldaps)
	c.ldap.Start()
	if peer, _ := raw.RemoteAddr().(*net.TCPAddr); !at.ldaps && (d.alwaysTLS || peer == nil || !peer.IP.IsLoopback()) {
		// The library stops reading after any one message, and then the socket's deadline has no effect.
		c.ldap.SetTimeout(d.timeout)
		if err := c.ldap.StartTLS(d.tls(at.host)); err != nil {
			err = adviseTLS(c.describe(err))
			c.close()
			return nil, fmt.Errorf("StartTLS failed, and no password is sent without it: %w", err)
		}
	}
	c.ldap.SetTimeout(d.timeout)
	return c, nil
}

func adviseTLS(err error) error {
	if strings.Contains(err.Error(), x509.UnknownAuthorityError{}.Error()) { // the library keeps only the text
		return fmt.Errorf("%w (name its CA with --ldap-tls-ca)", err)
	}
	return err
}

func (c *conn) close() {
	c.stop()
	_ = c.socket.Close() // first, so that the library's goroutines never wait for the server
	_ = c.ldap.Close()
}

// begin resets the deadline and the read limit for the next request.
func (c *conn) begin() {
	c.socket.budget.Store(answerBytesMax)
	_ = c.socket.SetDeadline(time.Now().Add(c.dialer.timeout))
}

// resultCode returns the result code that a server sent, or 0 if err has another cause.
func resultCode(err error) uint16 {
	if e := (*goldap.Error)(nil); errors.As(err, &e) && e.Packet != nil && e.ResultCode < goldap.ErrorNetwork {
		return e.ResultCode
	}
	return 0
}

// describe returns the cause of a failed request. It omits the server's diagnostic message, which
// could repeat a password.
func (c *conn) describe(err error) error {
	if code := resultCode(err); code != 0 {
		return fmt.Errorf("result code %d (%s)%s", code, goldap.LDAPResultCodeMap[code], c.advise(code))
	}
	if failure := c.socket.failure.Load(); failure != nil && !errors.Is(*failure, net.ErrClosed) {
		err = *failure
	}
	if timeout := net.Error(nil); (errors.As(err, &timeout) && timeout.Timeout()) || strings.Contains(err.Error(), "timed out") {
		return fmt.Errorf("no answer within %v", c.dialer.timeout)
	}
	return err
}

// advise returns the remedy for a result code that a setting of the node causes, or "".
func (c *conn) advise(code uint16) string {
	switch code {
	case goldap.LDAPResultStrongAuthRequired, goldap.LDAPResultConfidentialityRequired:
		return ": the server requires TLS, so use ldaps:// or set --ldap-tls-ca"
	case goldap.LDAPResultOperationsError, goldap.LDAPResultInsufficientAccessRights, goldap.LDAPResultInappropriateAuthentication:
		if c.asAccount && c.dialer.bindDN == "" {
			return ": the server allows no anonymous search, so set --ldap-bind-dn and --ldap-bind-password-file"
		}
	}
	return ""
}

// bindAccount binds as the bind account, or anonymously if there is none.
func (c *conn) bindAccount() (err error) {
	if c.asAccount {
		return nil
	}
	request := &goldap.SimpleBindRequest{Username: c.dialer.bindDN, AllowEmptyPassword: c.dialer.bindDN == ""}
	if request.Username != "" {
		if request.Password, err = c.dialer.password(); err != nil {
			return err
		}
	}
	c.begin()
	if _, err := c.ldap.SimpleBind(request); resultCode(err) == goldap.LDAPResultInvalidCredentials {
		return fmt.Errorf("it refuses the bind account %s%s: check --ldap-bind-dn and --ldap-bind-password-file",
			request.Username, bindReason(err))
	} else if err != nil {
		return c.describe(err)
	}
	c.asAccount = true
	return nil
}

// bindUser checks a user's password.
func (c *conn) bindUser(dn, password string) error {
	c.asAccount = false
	c.begin()
	err := c.ldap.Bind(dn, password)
	switch resultCode(err) {
	case 0:
		if err == nil {
			return nil
		}
	case goldap.LDAPResultInvalidCredentials:
		return refuse("the directory refuses the password of %s%s", dn, bindReason(err))
	case goldap.LDAPResultReferral:
		return errReferral(dn)
	case goldap.LDAPResultOperationsError, goldap.LDAPResultProtocolError, goldap.LDAPResultTimeLimitExceeded, goldap.LDAPResultBusy,
		goldap.LDAPResultUnavailable, goldap.LDAPResultOther, goldap.LDAPResultStrongAuthRequired, goldap.LDAPResultConfidentialityRequired:
	default: // servers differ in how they report locked, expired and unknown accounts
		return refuse("the directory refuses a bind as %s: %v", dn, c.describe(err))
	}
	return c.describe(err)
}

func errReferral(dn string) error {
	return refuse("the directory refers to another server for %s, and referrals are not followed", dn)
}
