package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/transient"
)

const (
	joinLimit       = 2 * time.Minute // generous, because the cluster may start after this node
	joinPause       = time.Second
	joinLogInterval = 15 * time.Second // the minimum time between identical log lines
	joinTimeout     = 15 * time.Second
	answerBytesMax  = 1 << 20
	clusterPath     = "/api/cluster"
	membersPath     = "/api/cluster/members"
	contentTypeJSON = "application/json"
)

var errLogin = errors.New("--default-user and its password must be those of an administrator of that cluster " +
	"(guest can log in from localhost only)")

// joining is a new node's request to join a cluster through the admin API, or its routes at a peer port.
type joining struct {
	cfg            config.Config
	password       string // the default user's password
	unattended     bool
	timeout, pause time.Duration
	web            *http.Client
	log            *slog.Logger
}

// join asks the cluster at the --join URLs to add this node as a learner, and returns that
// cluster's description. Meanwhile the admin port reports that the node is waiting.
func (n *Node) join(ctx context.Context) (api.Cluster, error) {
	n.serveStarting(isWaiting+"to join its cluster (--join)", nil)
	j, err := n.joining(n.password)
	if err != nil {
		return api.Cluster{}, err
	}
	defer j.web.CloseIdleConnections()
	cluster, err := j.run(ctx)
	if err != nil {
		return cluster, err
	}
	n.takeID(j.cfg.NodeID)
	return cluster, adoptPair(ctx, n, j)
}

func (n *Node) joining(password string) (*joining, error) {
	web, err := certs.WebOn(n.o.host(), n.cfg.AdminCA)
	if err != nil {
		return nil, fmt.Errorf("--admin-ca: %w", err)
	}
	port, err := peerPort(n)
	if err != nil {
		return nil, err
	}
	if ports, ok := web.Transport.(*http.Transport); ok {
		ports.RegisterProtocol(config.PeerScheme, discovery.Joiner{Transport: port})
	}
	timeout := joinLimit
	if n.secret != nil { // --join has the link ports of this site, which need no password
		web, password, timeout = n.secret.Client(n.o.host()), "", joinTimeout
	}
	return &joining{
		cfg:        n.cfg,
		password:   password,
		unattended: n.unattended,
		timeout:    timeout,
		pause:      joinPause,
		web:        web,
		log:        n.log,
	}, nil
}

// run retries the request while the cluster is unreachable or still forming. A refusal, the timeout
// or the end of ctx stops it. The error lists the last failure of each URL.
func (j *joining) run(ctx context.Context) (api.Cluster, error) {
	bounded, cancel := context.WithTimeout(ctx, j.timeout)
	defer cancel()
	var last error
	var told time.Time
	for {
		cluster, err := j.round(bounded)
		if err == nil || !errors.As(err, new(notYet)) {
			return cluster, err
		}
		if bounded.Err() == nil && (last == nil || last.Error() != err.Error() || time.Since(told) > joinLogInterval) {
			told = time.Now()
			j.log.Info("waiting to join the cluster", "at_most", j.timeout.String(), "reason", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		if last == nil || bounded.Err() == nil { // the error of a cancelled attempt is not informative
			last = err
		}
		if !task.Sleep(bounded, j.pause) {
			if ctx.Err() != nil {
				return api.Cluster{}, fmt.Errorf("stopped before this node could join the cluster:\n%w", last)
			}
			return api.Cluster{}, fmt.Errorf("cannot join the cluster in %v:\n%w", j.timeout, last)
		}
	}
}

// notYet marks a temporary error: the cluster is unreachable or still forming.
type notYet struct{ error }

func (e notYet) Unwrap() error { return e.error }

// noCluster marks the answer of a node that is waiting for a cluster itself.
type noCluster struct{ error }

// round tries each URL until one adds the node. Its error is marked as temporary only if all URLs
// failed temporarily.
func (j *joining) round(ctx context.Context) (api.Cluster, error) {
	var errs []error
	refused := false
	for _, u := range j.cfg.JoinURLs() {
		cluster, err := j.at(ctx, strings.TrimRight(u, "/"))
		if err == nil {
			return cluster, nil
		}
		refused = refused || !errors.As(err, new(notYet))
		errs = append(errs, fmt.Errorf("%s: %w", u, err))
	}
	if refused {
		return api.Cluster{}, fmt.Errorf("cannot join the cluster:\n%v", errors.Join(errs...)) // %v hides any notYet
	}
	return api.Cluster{}, errors.Join(errs...)
}

func (j *joining) at(ctx context.Context, base string) (api.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var cluster api.Cluster
	if err := j.call(ctx, http.MethodGet, base+clusterPath, nil, &cluster); err != nil {
		return cluster, err
	}
	if cluster.ID == "" {
		return cluster, notYet{errors.New("that cluster is still forming")}
	}
	if cluster.Groups < 1 || cluster.Groups > placement.GroupsMax {
		return cluster, fmt.Errorf("that cluster reports %d data groups, which is not a valid number", cluster.Groups)
	}
	if j.unattended { // the cluster may have been down when findPlace asked
		j.cfg.NodeID = successorID(j.cfg.NodeID, cluster.Removed)
	}
	self := api.NewMember{ID: j.cfg.NodeID, Address: j.cfg.Peer}
	if j.cfg.Proxy() {
		self.Role = api.RoleProxy
	}
	for _, m := range cluster.Members {
		if m.ID == self.ID && m.Address == self.Address && j.cfg.Proxy() { // "nodes add" may not have named the role
			break
		}
		if m.ID == j.cfg.NodeID && m.Address == j.cfg.Peer { // an earlier attempt has added this node
			return cluster, nil
		}
		if m.ID == j.cfg.NodeID {
			return cluster, fmt.Errorf("that cluster has a node %d already, at %s: choose another --node-id, or remove that member first",
				m.ID, m.Address)
		}
	}
	return cluster, j.call(ctx, http.MethodPost, base+membersPath, self, nil)
}

// call asks the admin API of another node as the default user.
func (j *joining) call(ctx context.Context, method, to string, body, into any) error {
	var b []byte
	if body != nil {
		var err error
		if b, err = json.Marshal(body); err != nil {
			return err
		}
	}
	r, err := http.NewRequestWithContext(ctx, method, to, bytes.NewReader(b))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", contentTypeJSON)
	r.SetBasicAuth(j.cfg.DefaultUser, j.password)
	answer, err := j.web.Do(r)
	if err != nil && r.URL.Scheme == config.PeerScheme && !errors.Is(err, peersecret.ErrMismatch) {
		return notYet{errors.Unwrap(err)} // a node that is starting, or that waits itself, refuses inquiries
	}
	if err != nil {
		return unanswered(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, answerBytesMax))
	if err != nil {
		return notYet{err}
	}
	if answer.StatusCode/100 != 2 {
		return j.refused(answer, text)
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("the response is not from an Understudy admin API: check the URL in --join")
	}
	return nil
}

// unanswered classifies a failed HTTP request. A network error is temporary; a TLS or protocol
// error is final.
func unanswered(err error) error {
	if where, ok := errors.AsType[*url.Error](err); ok {
		err = where.Err // the rest repeats the URL
	}
	if transient.Is(err) || errors.Is(err, context.Canceled) {
		return notYet{err}
	}
	return certs.Advise(err)
}

func (j *joining) refused(answer *http.Response, text []byte) error {
	if certs.WantsTLS(answer, text) {
		return errors.New("that port uses HTTPS: start its URL with https://")
	}
	var refusal api.Error
	_ = json.Unmarshal(text, &refusal) // other kinds of server send no such body
	err := fmt.Errorf("%s: %s", answer.Status, refusal.Reason)
	switch answer.StatusCode {
	case http.StatusServiceUnavailable:
		if strings.HasPrefix(refusal.Reason, isWaiting) {
			err = noCluster{err}
		}
		return notYet{err}
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %w", err, errLogin)
	}
	return err
}
