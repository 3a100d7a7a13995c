package bridge

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// clientDialTimeout limits a command's wait for a connection, unless the URI has connection_timeout.
const clientDialTimeout = 10 * time.Second

// Configure applies a URI to the settings of the client library, and returns the URL to dial with them. The
// library's own parser would ignore options that it does not know, such as one that names a vhost.
func Configure(uri string, c *amqp.Config) (address string, err error) {
	if u, err := url.Parse(uri); err == nil && u.Opaque == "" { // clients also write forms such as amqp://guest@//
		if u.Hostname() == "" {
			u.Host = "localhost" + u.Host
		}
		if _, has := u.User.Password(); u.User != nil && !has {
			u.User = url.UserPassword(u.User.Username(), guest)
		}
		u.RawPath = "/" + url.PathEscape(strings.TrimPrefix(u.Path, "/"))
		uri = u.String()
	}
	b, err := ParseBroker(uri, nil)
	if err != nil {
		return "", err
	}
	p := b.at
	c.SASL = p.sasl091("")
	c.Vhost = cmp.Or(c.Vhost, p.vhostOr(defaultVhost))
	c.ChannelMax = p.channelMax
	c.FrameSize = p.frameBytes
	if c.Dial == nil {
		c.Dial = amqp.DefaultDial(cmp.Or(p.connectTimeout, clientDialTimeout))
	}
	if address = p.String(); p.heartbeat != nil { // only the URL can turn heartbeats off
		address += fmt.Sprint("?heartbeat=", int(p.heartbeat.Seconds()))
	}
	c.TLSClientConfig, err = p.tls()
	return address, err
}
