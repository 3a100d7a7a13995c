package httpauth

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/session/auth"
)

// Name is the backend's name in settings, principals and metrics.
const Name = "http"

// controlUser is the user of control requests, whose decisions grant nothing.
const controlUser = "understudy-health-check"

// Settings say how a node reaches the service.
type Settings struct {
	UserURL, VhostURL, ResourceURL, TopicURL string

	Post           bool          // send forms instead of GET requests
	Timeout        time.Duration // for a request, including the wait for its turn
	ConnectTimeout time.Duration // 0 for Timeout
	TLS            certs.Files
	ServerName     string // the name in the service's certificate; "" for the URL's host

	CacheLifetime time.Duration // 0 for no cache
	CacheRefusals bool
}

// Backend passes logins and permission checks to the service.
type Backend struct {
	settings Settings
	client   *client
	cache    *cache

	user, vhost, resource, topic *endpoint
}

// New returns a Backend. It checks the files of the settings, and connects nowhere.
func New(s Settings, network platform.Network, log *slog.Logger) (*Backend, error) {
	c, err := newClient(s, network, log)
	if err != nil {
		return nil, err
	}
	logins := fair.NewTurns(requestsMax)
	checks := fair.NewTurns(requestsMax)
	b := &Backend{
		settings: s, client: c, cache: newCache(s.CacheLifetime),
		user:     &endpoint{setting: "auth-http-user-path", url: s.UserURL, turns: logins, givesTags: true},
		vhost:    &endpoint{setting: "auth-http-vhost-path", url: s.VhostURL, turns: logins},
		resource: &endpoint{setting: "auth-http-resource-path", url: s.ResourceURL, turns: checks},
		topic:    &endpoint{setting: "auth-http-topic-path", url: s.TopicURL, turns: checks},
	}
	nobody := account{User: controlUser, IP: ipOf(nil)}
	b.user.control = formOf(loginFields(Credentials{User: controlUser, Password: rand.Text()}))
	for e, kind := range map[*endpoint]string{b.vhost: auth.Vhost, b.resource: auth.Queue, b.topic: auth.Topic} {
		e.control = formOf(nobody.fields(auth.Question{Vhost: "/", Kind: kind, Name: controlUser, Key: controlUser, Operation: auth.Read}))
	}
	return b, nil
}

// Run waits until ctx ends, and then cancels all requests and closes the connections.
func (b *Backend) Run(ctx context.Context) {
	<-ctx.Done()
	b.client.close()
}

// Probe returns an error if the service accepts no connection. It sends no request.
func (b *Backend) Probe(ctx context.Context) error { return b.client.probe(ctx, b.user.url) }

// Failure describes for an operator why the latest request to one of the paths has failed, or
// returns "".
func (b *Backend) Failure() string {
	return cmp.Or(b.user.recentFailure(), b.vhost.recentFailure(), b.resource.recentFailure(), b.topic.recentFailure())
}

// LoginsHang reports whether the latest check of a password has got no reaction from the service.
func (b *Backend) LoginsHang() bool {
	f := b.user.failure.Load()
	return f != nil && !f.reacted && time.Since(f.at) < failureLifetime
}

// Credentials are a login for the service.
type Credentials struct {
	User, Password string
	Owner          string   // the user's principal
	Peer           net.Addr // may be nil
	Uncached       bool     // bypass the cache
	Vhost          string   // of an MQTT or STOMP client
	ClientID       string   // of an MQTT client
}

// Login checks a password. Errors: *auth.Refusal, Error.
func (b *Backend) Login(c Credentials) (*auth.Identity, error) {
	d, err := b.decide(b.user, fair.SourceOf(c.Peer), c.Uncached, loginFields(c))
	if err != nil {
		return nil, err
	}
	if !d.allowed {
		return nil, &auth.Refusal{Reason: fmt.Sprintf("user '%s' - denied by the HTTP authentication service", c.User)}
	}
	return b.identityOf(account{User: c.User, Owner: c.Owner, Tags: d.tags, IP: ipOf(c.Peer), clientID: c.ClientID}), nil
}

func loginFields(c Credentials) []string {
	if c.ClientID != "" {
		return []string{"username", c.User, "vhost", c.Vhost, "client_id", c.ClientID, "password", c.Password}
	}
	return withField([]string{"username", c.User, "password", c.Password}, "vhost", c.Vhost)
}

// withField appends a field unless its value is empty.
func withField(fields []string, name, value string) []string {
	if value == "" {
		return fields
	}
	return append(fields, name, value)
}

// ipOf returns a client's IP address, or "unknown" for a client without one, such as a shovel.
func ipOf(peer net.Addr) string {
	if peer != nil && peer.Network() == "tcp" {
		if at, err := netip.ParseAddrPort(peer.String()); err == nil {
			return at.Addr().Unmap().String()
		}
	}
	return "unknown"
}

// account is a user whom the service has admitted. It implements auth.Origin.
type account struct {
	User  string   `json:"user"`
	Owner string   `json:"owner"`
	Tags  []string `json:"tags"`
	IP    string   `json:"ip"`

	clientID string // of an MQTT client, whose identity never moves to another node
}

func (account) Backend() string { return Name }

func (account) Current(who *auth.Identity) (*auth.Identity, error) { return who, nil }

func (a account) Record() []byte {
	record, _ := json.Marshal(a) // strings cannot fail
	return record
}

// Restore rebuilds an identity from its auth.Origin's Record, without a request.
func (b *Backend) Restore(record []byte) (*auth.Identity, error) {
	var a account
	if err := json.Unmarshal(record, &a); err != nil {
		return nil, fmt.Errorf("read the record of a login: %w", err)
	}
	return b.identityOf(a), nil
}

func (b *Backend) identityOf(a account) *auth.Identity {
	grants := auth.NewRemote(func(q auth.Question) (bool, error) {
		d, err := b.authorize(a, q)
		return d.allowed, err
	})
	return &auth.Identity{User: a.User, Owner: a.Owner, Tags: a.Tags, Grants: grants, Origin: a}
}

func (b *Backend) authorize(a account, q auth.Question) (decision, error) {
	e := b.resource
	switch q.Kind {
	case auth.Vhost:
		e = b.vhost
	case auth.Topic:
		e = b.topic
	}
	ip, _ := netip.ParseAddr(a.IP) // zero for a client without an address
	return b.decide(e, fair.SourceOfIP(ip), false, a.fields(q))
}

// fields returns the fields of a permission check.
func (a account) fields(q auth.Question) []string {
	tags := strings.Join(a.Tags, " ")
	if q.Kind == auth.Vhost {
		return withField([]string{"username", a.User, "vhost", q.Vhost, "ip", a.IP, "tags", tags}, "client_id", a.clientID)
	}
	fields := []string{"username", a.User, "vhost", q.Vhost, "resource", q.Kind, "name", q.Name, "permission", q.Operation.String()}
	fields = append(fields, "tags", tags)
	if q.Kind != auth.Topic {
		return withField(fields, "client_id", a.clientID)
	}
	fields = append(fields, "routing_key", q.Key, "variable_map.username", a.User, "variable_map.vhost", q.Vhost)
	return withField(fields, "variable_map.client_id", q.ClientID)
}

// formOf encodes fields, which alternates between names and values, in RabbitMQ's order.
func formOf(fields []string) string {
	var pairs []string
	for pair := range slices.Chunk(fields, 2) {
		pairs = append(pairs, pair[0]+"="+url.QueryEscape(pair[1]))
	}
	return strings.Join(pairs, "&")
}

// decide returns the decision from the cache or the service.
func (b *Backend) decide(e *endpoint, from fair.Source, uncached bool, fields []string) (decision, error) {
	form := formOf(fields)
	key := b.cache.keyOf(e.setting, form)
	if d, ok := b.cache.find(key); ok && !uncached {
		return d, nil
	}
	d, err := b.client.request(e, from, form)
	if err == nil && (d.allowed || b.settings.CacheRefusals) {
		b.cache.add(key, d)
	}
	return d, err
}
