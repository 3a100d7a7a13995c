package ldap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// connectionsMax bounds the connections of a node to its directory.
	connectionsMax = 32
	// queueTimeout is how long a request waits while the node has its maximum of LDAP connections
	// open.
	queueTimeout = 5 * time.Second
	// demotion is how long a server that has failed is tried after the others.
	demotion = 30 * time.Second
	// trialWait is how long other requests wait for the one request that is retrying a failed server,
	// counted from the start of that retry.
	trialWait = 500 * time.Millisecond
)

// Unavailable is the error when no server could give an answer. It says nothing about the user.
type Unavailable struct{ Reason string }

func (u *Unavailable) Error() string { return "the LDAP directory is unavailable: " + u.Reason }

// Refusal is a final answer about a user, which another server would repeat.
type Refusal struct {
	Reason string
	// fromEmpty is set if the server has no users at all. The refusal is then final only if every
	// server gives it.
	fromEmpty bool
}

func (r *Refusal) Error() string { return r.Reason }

func refuse(format string, args ...any) error { return &Refusal{Reason: fmt.Sprintf(format, args...)} }

func isRefusal(err error) bool { return errors.As(err, new(*Refusal)) }

// server is one address of the directory, and its recent history.
type server struct {
	url, host, address string
	ldaps              bool

	// The following fields are guarded by servers.mu.
	failure  error // the last request's error; nil if the server replied
	failedAt time.Time
	trial    chan struct{} // open while a request tries the server after a failure
	trialAt  time.Time
}

// CheckURL returns an error if text is not the URL of an LDAP server.
func CheckURL(text string) error {
	_, err := parseServer(text)
	return err
}

func parseServer(text string) (*server, error) {
	if strings.Contains(text, "@") { // not quoted, because it may hold a password
		return nil, errors.New("a URL has a user name: use --ldap-bind-dn and --ldap-bind-password-file instead")
	}
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "ldap" && u.Scheme != "ldaps") || u.Hostname() == "" ||
		strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("%q is not the URL of an LDAP server: expected ldaps://HOST[:PORT] or ldap://HOST[:PORT]", text)
	}
	port := u.Port()
	if port == "" {
		port = map[string]string{"ldap": "389", "ldaps": "636"}[u.Scheme]
	} else if n, err := net.LookupPort("tcp", port); err != nil || n == 0 {
		return nil, fmt.Errorf("%q has an invalid port: expected 1 to 65535", text)
	}
	return &server{url: text, host: u.Hostname(), address: net.JoinHostPort(u.Hostname(), port), ldaps: u.Scheme == "ldaps"}, nil
}

// servers runs requests at the first server that answers.
type servers struct {
	dialer *dialer
	list   []*server
	slots  chan struct{}
	now    func() time.Time
	log    *slog.Logger

	mu sync.Mutex
}

// ask runs a request on a new connection. If the request returns an error other than a *Refusal,
// it is repeated at the next server. Errors: *Refusal, *Unavailable.
func (s *servers) ask(ctx context.Context, request func(*conn) error) error {
	if len(s.list) == 0 {
		return &Unavailable{"this node has no servers: set --ldap-servers"}
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-time.After(queueTimeout):
		return &Unavailable{fmt.Sprintf("all %d connections to it are busy", connectionsMax)}
	case <-ctx.Done():
		return &Unavailable{context.Cause(ctx).Error()}
	}
	var failures []string
	var empty []*Refusal
	for _, at := range s.inOrder() {
		err := s.askOne(ctx, at, request)
		if r := (*Refusal)(nil); errors.As(err, &r) && r.fromEmpty {
			empty = append(empty, r)
		} else if err == nil || r != nil {
			return err
		}
		failures = append(failures, fmt.Sprintf("%s: %v", at.url, err))
	}
	if len(empty) == len(s.list) {
		return empty[0]
	}
	return &Unavailable{strings.Join(failures, "; ")}
}

// inOrder returns the servers as configured, except that those that failed recently come last.
func (s *servers) inOrder() []*server {
	s.mu.Lock()
	defer s.mu.Unlock()
	var first, last []*server
	for _, at := range s.list {
		if at.failure != nil && (at.trial != nil || s.now().Sub(at.failedAt) < demotion) {
			last = append(last, at)
		} else {
			first = append(first, at)
		}
	}
	return slices.Concat(first, last)
}

func (s *servers) askOne(ctx context.Context, at *server, request func(*conn) error) error {
	done, err := s.admit(at)
	if err != nil {
		return err
	}
	defer done()
	c, err := s.dialer.dial(ctx, at)
	if err == nil {
		defer c.close()
		err = request(c)
	}
	if ctx.Err() == nil { // a caller that gave up says nothing about the server
		s.record(at, err)
	}
	return err
}

// admit lets only one request at a time try a server that has failed, so that an outage does not
// make every login wait for a timeout. The others get the outcome of that trial, or the last error.
func (s *servers) admit(at *server) (done func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.failure == nil {
		return func() {}, nil
	}
	if trial := at.trial; trial != nil {
		wait := trialWait - s.now().Sub(at.trialAt)
		s.mu.Unlock()
		select {
		case <-trial:
		case <-time.After(wait):
		}
		s.mu.Lock()
		return func() {}, at.failure
	}
	at.trial, at.trialAt = make(chan struct{}), s.now()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(at.trial)
		at.trial = nil
	}, nil
}

func (s *servers) record(at *server, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isRefusal(err) {
		err = nil
	}
	switch {
	case err != nil && at.failure == nil:
		s.log.Warn("an LDAP server has failed", "server", at.url, "error", err)
	case err == nil && at.failure != nil:
		s.log.Info("an LDAP server answers again", "server", at.url)
	}
	at.failure, at.failedAt = err, s.now()
}
