package discovery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	// nameKey is the key in a service's metadata under which RabbitMQ registers a node's name.
	nameKey = "erlang-node-name"
	// productKey marks the instances that this program has registered.
	productKey     = "understudy"
	consulBytesMax = 8 << 20
	// withdrawTimeout limits the delay that an unreachable Consul adds to a node's stop.
	withdrawTimeout = time.Second
)

// Consul describes the service under which the nodes register with their Consul agents.
type Consul struct {
	URL     string // of the agent
	Token   string
	CA      string // a file; "" is the system's CAs
	Service string
	ID      string
	Address string // for clients; "" is the agent's
	Port    int    // for clients
	Tags    []string
	Meta    map[string]string
	Cluster string // a tag that separates clusters; "" is none

	TTL             time.Duration
	DeregisterAfter time.Duration // 0 is never

	// ReadOnly is set if an orchestrator registers the nodes and checks their health.
	ReadOnly bool
}

// consulClient keeps a node registered, and lists the registered nodes.
type consulClient struct {
	plan    *Plan
	web     *http.Client
	log     *slog.Logger
	renewed atomic.Pointer[time.Time] // nil while the node is not known to be registered
	failing atomic.Bool
	serves  atomic.Bool // the result of the node's check
}

func newConsulClient(p *Plan, host platform.Host, log *slog.Logger) (*consulClient, error) {
	web, err := certs.WebOn(host, p.Consul.CA)
	if err != nil {
		return nil, fmt.Errorf("cluster_formation.consul.ssl_options.cacertfile: %w", err)
	}
	web.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // the token stays with the agent
	return &consulClient{plan: p, web: web, log: log}, nil
}

// consulEntry is an instance of a service, as /v1/health/service lists it.
type consulEntry struct {
	Node    struct{ Node string }
	Service struct {
		Address string
		Meta    map[string]string
	}
	Checks []consulCheck
}

type consulCheck struct{ Status string }

// contacts registers this node if that is due, and returns all registered nodes. A failed instance
// that RabbitMQ has left behind may not exist. A failed one of this program may have the cluster's data.
func (c *consulClient) contacts(ctx context.Context) (list []contact, err error) {
	if err := c.keepRegistered(ctx); err != nil {
		return nil, err
	}
	query := url.Values{"consistent": {""}}
	if tag := c.plan.Consul.Cluster; tag != "" {
		query.Set("tag", tag)
	}
	var entries []consulEntry
	err = c.call(ctx, http.MethodGet, "/v1/health/service/"+url.PathEscape(c.plan.Consul.Service)+"?"+query.Encode(), nil, &entries)
	for _, e := range entries {
		// An orchestrator's instances have no mark. If they counted as RabbitMQ's, an empty node would
		// found a second cluster while the nodes with the data are down.
		ours := c.plan.Consul.ReadOnly || e.Service.Meta[productKey] != ""
		list = append(list, contact{
			address:  c.plan.AddressOf(cmp.Or(e.Service.Meta[nameKey], e.Service.Address, e.Node.Node)),
			possible: slices.Contains(e.Checks, consulCheck{"critical"}) && !ours,
		})
	}
	return list, err
}

// renew keeps the node registered, and logs the first of a series of failures.
func (c *consulClient) renew(ctx context.Context, serves bool) {
	if c.serves.Swap(serves) != serves && c.renewed.Load() != nil {
		c.renewed.Store(&time.Time{}) // a change is reported at once
	}
	attempt, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	err := c.keepRegistered(attempt)
	if repeated := c.failing.Swap(err != nil); err != nil && !repeated && ctx.Err() == nil {
		c.log.Warn("cannot register this node with Consul", "error", err)
	}
}

// keepRegistered reports the node's check three times in each TTL. It registers the node at first, and
// after a failure, because the agent may have lost its state.
func (c *consulClient) keepRegistered(ctx context.Context) (err error) {
	switch last := c.renewed.Load(); {
	case c.plan.Consul.ReadOnly:
		return nil
	case last == nil:
		err = c.call(ctx, http.MethodPut, "/v1/agent/service/register", c.registration(), nil)
	case time.Since(*last) < c.plan.Consul.TTL/3:
		return nil
	}
	if err == nil {
		err = c.report(ctx, c.serves.Load())
	}
	if err != nil {
		c.renewed.Store(nil)
		return err
	}
	c.renewed.Store(new(time.Now()))
	return nil
}

func (c *consulClient) report(ctx context.Context, passes bool) error {
	result := "fail"
	if passes {
		result = "pass"
	}
	return c.call(ctx, http.MethodPut, "/v1/agent/check/"+result+"/"+url.PathEscape("service:"+c.plan.Consul.ID), nil, nil)
}

func (c *consulClient) registration() map[string]any {
	s := c.plan.Consul
	check := map[string]string{"TTL": s.TTL.String(), "Status": "critical"}
	if s.DeregisterAfter > 0 {
		check["DeregisterCriticalServiceAfter"] = s.DeregisterAfter.String()
	}
	meta := map[string]string{}
	maps.Copy(meta, s.Meta)
	meta[nameKey] = c.plan.Name
	meta[productKey] = "true"
	tags := s.Tags
	if s.Cluster != "" {
		tags = slices.Concat([]string{s.Cluster}, tags)
	}
	return map[string]any{"ID": s.ID, "Name": s.Service, "Address": s.Address, "Port": s.Port, "Tags": tags, "Meta": meta, "Check": check}
}

// close fails the node's check, so that load balancers drop it. The node stays registered, so that new
// nodes wait for it.
func (c *consulClient) close() {
	if c.renewed.Load() != nil {
		ctx, cancel := context.WithTimeout(context.Background(), withdrawTimeout)
		defer cancel()
		_ = c.report(ctx, false) // the check expires otherwise
	}
	c.web.CloseIdleConnections()
}

func (c *consulClient) call(ctx context.Context, method, path string, body, into any) error {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // it has only texts and numbers
	}
	r, err := http.NewRequestWithContext(ctx, method, c.plan.Consul.URL+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	if token := c.plan.Consul.Token; token != "" {
		r.Header.Set("X-Consul-Token", token)
	}
	response, err := c.web.Do(r)
	if err != nil {
		return fmt.Errorf("cannot reach Consul: %w", err)
	}
	defer response.Body.Close()
	text, err = io.ReadAll(io.LimitReader(response.Body, consulBytesMax))
	switch {
	case err != nil:
		return fmt.Errorf("cannot read Consul's response: %w", err)
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("the Consul agent answers %s: %.200q", response.Status, bytes.TrimSpace(text))
	case into != nil:
		return json.Unmarshal(text, into)
	}
	return nil
}
