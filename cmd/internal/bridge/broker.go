package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/platform"
)

// The names of a migration's connections, in the cluster and in `migrate follow`.
const (
	MigrationTitle = core.MigrationPeer
	FollowTitle    = "understudy migrate follow"
)

// listingBytesMax bounds a response of another broker's management API.
const listingBytesMax = 128 << 20

// Broker is a vhost of one broker, with the means to connect to it.
type Broker struct {
	world *world
	at    place
	by    caller
	pools [2]*pool // for sources and destinations; see Shared
}

// ParseBroker returns the Broker at a URI, for a command that runs in its user's own process. A nil network
// is the operating system's.
func ParseBroker(uri string, network platform.Network) (Broker, error) {
	at, err := parseURI(uri, amqp091)
	if err == nil && at.here() {
		err = errors.New("the URI has no host")
	}
	if err != nil {
		return Broker{}, fmt.Errorf("must be a URI such as amqp://USER:PASSWORD@HOST/VHOST: %w", err)
	}
	guard, _ := NewGuard(nil)
	if network != nil {
		guard.UseNetwork(network)
	}
	return Broker{world: &world{guard: guard}, at: at, by: caller{vhost: defaultVhost, title: FollowTitle, sockets: &sockets{}}}, nil
}

// Vhost returns the vhost that the URI names, or "".
func (b Broker) Vhost() string { return b.at.vhost }

// In returns another vhost of the same broker.
func (b Broker) In(vhost string) Broker {
	b.at.vhost = vhost
	return b
}

// Remote reports whether connections to the broker use the network.
func (b Broker) Remote() bool { return !b.at.here() }

// Address returns the broker's host and port.
func (b Broker) Address() string { return net.JoinHostPort(b.at.host, b.at.port) }

// Login returns the credentials for the broker.
func (b Broker) Login() (user, password string) { return b.at.login(b.by.user) }

// String returns the broker's URI without credentials.
func (b Broker) String() string { return b.at.String() }

// PlainAdminURL returns the usual URL of RabbitMQ's management API on the broker's host.
func (b Broker) PlainAdminURL() string { return "http://" + net.JoinHostPort(b.at.host, "15672") }

// AdminURL returns the given URL of the management API, or the default if that is safe.
func (b Broker) AdminURL(given string) (string, error) {
	if given == "" && b.at.secure {
		return "", errors.New("an amqps URI needs --from-admin, such as https://HOST:15671: the default would send the password without TLS")
	}
	return cmp.Or(given, b.PlainAdminURL()), nil
}

// Missing reports whether a broker has answered that a queue or an exchange does not exist.
func Missing(err error) bool { return refusedWith(err, amqp.NotFound) }

// Locked reports whether a broker has answered that a queue is exclusive to another connection.
func Locked(err error) bool { return refusedWith(err, amqp.ResourceLocked) }

// Refused reports whether a broker has denied access to a vhost or a queue.
func Refused(err error) bool {
	return refusedWith(err, amqp.AccessRefused) || refusedWith(err, amqp.NotAllowed)
}

// API is a client of a broker's management API. It has the login, the TLS settings and the restrictions of
// the AMQP connections, and follows no redirects.
type API struct {
	broker    Broker
	base      string
	transport *http.Transport
}

// API returns a client of the management API at a URL, or at the default one for "".
func (b Broker) API(base string) (*API, error) {
	base, err := b.AdminURL(base)
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(base)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || u.User != nil || strings.ContainsAny(base, "?#") {
		return nil, errors.New("from_admin must be a URL without credentials, such as http://HOST:15672")
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		at := b.at
		at.host, at.port, _ = net.SplitHostPort(address)
		at.secure = u.Scheme == "https"
		at.mechanisms = nil // HTTP always uses the password
		by := b.by
		by.sockets = nil
		return b.world.dial(ctx, at, by)
	}
	return &API{b, strings.TrimSuffix(base, "/"), &http.Transport{DialContext: dial, DialTLSContext: dial, DisableCompression: true}}, nil
}

// Get returns the body of the response to a GET request.
func (a *API) Get(ctx context.Context, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, a.base+path, nil)
	if err != nil {
		return nil, err
	}
	request.SetBasicAuth(a.broker.Login())
	response, err := a.transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.base, err)
	}
	defer response.Body.Close() //nolint:errcheck // it is read only
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %d %s", a.base, response.StatusCode, http.StatusText(response.StatusCode))
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, listingBytesMax+1))
	if len(body) > listingBytesMax {
		return nil, fmt.Errorf("%s answers with more than %d bytes", a.base, listingBytesMax)
	}
	return body, err
}

// Close ends the client's idle connections.
func (a *API) Close() { a.transport.CloseIdleConnections() }
