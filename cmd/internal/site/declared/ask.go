package declared

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// The routes for nodes that know the sites' secret. A running node also has those with which a node joins.
const (
	pathState  = "/link/v1/sites/state"
	pathInvite = "/link/v1/sites/invite"
)

const (
	askTimeout    = 3 * time.Second
	inviteTimeout = time.Minute
)

var errOtherSecret = errors.New("it has another secret, or lacks the setting sites")

// Asker calls the nodes of the setting sites.
type Asker struct {
	host platform.Host
	cfg  *config.Config
	web  *http.Client
	log  *slog.Logger
}

// NewAsker returns an Asker, which must be closed.
func NewAsker(host platform.Host, cfg *config.Config, secret *pairing.Secret, log *slog.Logger) *Asker {
	return &Asker{host: host, cfg: cfg, web: secret.Client(host), log: log}
}

// Close closes its connections.
func (a *Asker) Close() { a.web.CloseIdleConnections() }

// Identity returns the part of a node's State that its settings give.
func Identity(cfg *config.Config, client string) State {
	return State{Site: cfg.SiteName, Founder: cfg.DeclaredSites()[0].Name, Node: cfg.NodeID, Client: client}
}

// Survey asks all listed nodes at once.
func (a *Asker) Survey(ctx context.Context, self State) *Survey {
	s := &Survey{Self: self, First: a.cfg.NodeID == a.cfg.FirstMember(), FormerHosts: a.cfg.FormerHosts}
	for _, site := range a.cfg.DeclaredSites() {
		for _, address := range site.Addresses {
			s.Answers = append(s.Answers, Answer{Address: address, Listed: site.Name, Err: errors.New("no answer")})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for i := range s.Answers {
		x := &s.Answers[i]
		calls.Go(func() {
			defer panics.Recover(a.log, panics.Link, nil)
			var state State
			if x.Err = a.call(ctx, http.MethodGet, x.Address, pathState, &state); x.Err == nil {
				x.State = state
			}
		})
	}
	calls.Wait()
	return s
}

// Unserved returns the client addresses of empty nodes, or nil if a broker answers at one of them. Such an address is
// shared with a deployment that still runs, whose witness record a restored copy would otherwise take.
func (a *Asker) Unserved(ctx context.Context, clients []string) []string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var served atomic.Bool
	task.Each(a.log, panics.Link, clients, func(_ int, address string) {
		conn, err := a.host.DialContext(ctx, "tcp", address)
		if err != nil {
			return
		}
		defer conn.Close()
		// A port without TLS answers too, with its protocol header. A balancer without a node only closes the connection.
		_ = tls.Client(heardConn{conn, &served}, &tls.Config{ServerName: "understudy"}).HandshakeContext(ctx)
	})
	if served.Load() {
		return nil
	}
	return clients
}

// heardConn notes whether its peer has sent anything.
type heardConn struct {
	net.Conn
	heard *atomic.Bool
}

// Read implements net.Conn.
func (c heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, err
}

// Invitation asks a node of the primary for an invitation that replaces this site's former cluster.
func (a *Asker) Invitation(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, inviteTimeout)
	defer cancel()
	var answer api.Invitation
	if err := a.call(ctx, http.MethodPost, address, pathInvite+"?site="+url.QueryEscape(a.cfg.SiteName), &answer); err != nil {
		return "", fmt.Errorf("the primary's node at %s does not admit this site: %w", address, err)
	}
	return answer.Invitation, nil
}

func (a *Asker) call(ctx context.Context, method, address, path string, answer any) error {
	r, err := http.NewRequestWithContext(ctx, method, "https://"+address+path, http.NoBody)
	if err != nil {
		return err
	}
	response, err := a.web.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if errors.Is(err, pairing.ErrUnpinned) {
			return errOtherSecret
		}
		return failed.Err // the wrapping error only adds the URL
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return wire.ReadJSON(response.Body, answer)
	}
	why := api.Error{Reason: response.Status}
	_ = wire.ReadJSON(io.LimitReader(response.Body, 4096), &why) // the status is enough otherwise
	return errors.New(why.Reason)
}
