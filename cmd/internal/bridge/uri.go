package bridge

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"strings"
)

// defaultVhost is the vhost of a shovel's URI that names none, as in RabbitMQ.
const defaultVhost = "/"

// place is a parsed URI.
type place struct {
	host, port string // "" and "" for this cluster
	vhost      string // "" where the URI names none
	user       *url.Userinfo
	secure     bool
	written    string // the URI as it was written, without credentials and options
	options
}

// ports has the default port of each URI scheme.
var ports = map[string]string{"amqp": "5672", "amqps": "5671"}

// parseURI parses the URI of a source or destination that speaks protocol. Its errors quote no
// value from the URI, which may contain a password.
func parseURI(text, protocol string) (place, error) {
	u, err := url.Parse(text)
	if err != nil {
		return place{}, errors.New("percent-encode reserved characters in names and passwords, such as %2F for /")
	}
	p, err := placeOf(u)
	if err != nil {
		return place{}, err
	}
	if err := p.readOptions(u.RawQuery, protocol); err != nil {
		return place{}, err
	}
	if protocol == amqp10 && p.user == nil && !p.here() && len(p.mechanisms) == 0 {
		p.mechanisms = []string{mechanismAnonymous}
	}
	return p, nil
}

// placeOf parses all parts of a URI except its query options.
func placeOf(u *url.URL) (place, error) {
	port, known := ports[u.Scheme]
	switch {
	case !known:
		return place{}, errors.New("the scheme must be amqp:// or amqps://")
	case u.Fragment != "", u.Opaque != "":
		return place{}, errors.New("it is not of the form amqp://USER:PASSWORD@HOST:PORT/VHOST")
	}
	p := place{user: u.User, secure: u.Scheme == "amqps", vhost: strings.TrimPrefix(u.Path, "/")}
	p.written = u.Scheme + "://" + u.Host + u.EscapedPath()
	if strings.Contains(strings.TrimPrefix(u.EscapedPath(), "/"), "/") {
		return place{}, errors.New("write a slash in a vhost's name as %2F")
	}
	if p.host = u.Hostname(); p.host != "" {
		p.port = cmp.Or(u.Port(), port)
	} else if u.Port() != "" {
		return place{}, errors.New("it has a port without a host")
	}
	return p, nil
}

// here reports whether the URI refers to this cluster.
func (p place) here() bool { return p.host == "" }

// vhostOr returns the vhost that the URI names, or the argument if it names none.
func (p place) vhostOr(vhost string) string { return cmp.Or(p.vhost, vhost) }

// openHostname returns the hostname for AMQP 1.0's open frame, which also selects the vhost.
func (p place) openHostname(vhost string) string {
	switch {
	case p.hostname != "":
		return p.hostname
	case p.here() || p.vhost != "":
		return vhostPrefix + p.vhostOr(vhost)
	}
	return p.host
}

// String returns the URI without credentials and options.
func (p place) String() string {
	u := url.URL{Scheme: "amqp", Path: "/" + p.vhost, RawPath: "/" + url.PathEscape(p.vhost)}
	if p.secure {
		u.Scheme = "amqps"
	}
	if p.here() {
		return u.Scheme + "://" + u.EscapedPath()
	}
	u.Host = net.JoinHostPort(p.host, p.port)
	return u.String()
}

// login returns the URI's user and password. Without any, a bridge enters this cluster as its
// owner, and other brokers as guest.
func (p place) login(owner string) (user, password string) {
	switch {
	case p.user == nil && p.here():
		return owner, ""
	case p.user == nil:
		return guest, guest
	}
	password, _ = p.user.Password()
	return p.user.Username(), password
}
