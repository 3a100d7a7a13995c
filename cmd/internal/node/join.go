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
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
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
	urls           []string
	self           api.NewMember
	user, password string
	succeeds       bool // the node takes a new id if its own was removed
	timeout, pause time.Duration
	web            *http.Client
	log            *slog.Logger
}

// join asks the cluster at the plan's URLs to add this node as a learner.
func (n *Node) join(ctx context.Context) (discovery.Place, error) {
	n.serveStarting(isWaiting+"to join its cluster (--join)", nil)
	j, err := n.joining(n.plan.Join)
	if err != nil {
		return discovery.Place{}, err
	}
	defer j.web.CloseIdleConnections()
	cluster, err := j.run(ctx)
	if err == nil {
		err = adoptPair(ctx, n, j)
	}
	if err != nil && n.secret != nil && ctx.Err() == nil { // the site's cluster may have changed
		err = fmt.Errorf("%w: %w", errRoleLost, err)
	}
	return discovery.Place{Cluster: cluster.ID, ID: j.self.ID, Groups: cluster.Groups}, err
}

// clusterAtJoin returns the cluster at the URLs that the plan watches, if there is one. An error means that one
// of those nodes has not answered whether it has a cluster.
func (n *Node) clusterAtJoin(ctx context.Context) (listed startup.Listing, unanswered error) {
	if n.plan.Watch == nil {
		return listed, nil
	}
	j, err := n.joining(n.plan.Watch)
	if err != nil {
		return listed, err
	}
	defer j.web.CloseIdleConnections()
	for _, u := range j.urls {
		var cluster api.Cluster
		ctx, cancel := context.WithTimeout(ctx, placeTimeout)
		err := j.call(ctx, http.MethodGet, strings.TrimRight(u, "/")+clusterPath, nil, &cluster)
		cancel()
		switch {
		case err == nil && cluster.ID != "":
			listed = startup.Listing{Cluster: cluster.ID, Removed: cluster.Removed}
			for _, m := range cluster.Members {
				listed.Members = append(listed.Members, m.ID)
			}
			return listed, nil
		case errors.Is(err, errLogin):
			return listed, err
		case err != nil && !errors.As(err, new(noCluster)):
			unanswered = fmt.Errorf("%s: %w", u, err)
		}
	}
	return listed, unanswered
}

func (n *Node) joining(urls []string) (*joining, error) {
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
	j := &joining{
		urls:     urls,
		self:     api.NewMember{ID: n.plan.Node, Address: n.plan.Peer},
		user:     n.cfg.DefaultUser,
		succeeds: n.plan.Unattended,
		timeout:  joinLimit,
		pause:    joinPause,
		web:      web,
		log:      n.log,
	}
	if n.cfg.Proxy() {
		j.self.Role = api.RoleProxy
	}
	if n.secret != nil { // the URLs are the link ports of this site, which need no password
		j.web, j.timeout = n.secret.Client(n.o.host()), joinTimeout
	} else {
		j.password, _ = n.cfg.Password() // takePassword has reported an unusable one
	}
	return j, nil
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
	for _, u := range j.urls {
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
	if j.succeeds {
		j.self.ID = startup.Successor(j.self.ID, cluster.Removed)
	}
	for _, m := range cluster.Members {
		switch {
		case m.ID != j.self.ID:
		case m.Address != j.self.Address:
			return cluster, fmt.Errorf("that cluster has a node %d already, at %s: choose another --node-id, or remove that member first",
				m.ID, m.Address)
		case j.self.Role != api.RoleProxy: // an earlier attempt has added this node; "nodes add" may not have named a proxy's role
			return cluster, nil
		}
	}
	return cluster, j.call(ctx, http.MethodPost, base+membersPath, j.self, nil)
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
	r.SetBasicAuth(j.user, j.password)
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
