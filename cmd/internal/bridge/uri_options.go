package bridge

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// SASL mechanisms.
const (
	mechanismPlain     = "PLAIN"
	mechanismAMQPlain  = "AMQPLAIN"
	mechanismExternal  = "EXTERNAL"
	mechanismAnonymous = "ANONYMOUS"
)

// vhostPrefix begins an AMQP 1.0 hostname that selects a vhost.
const vhostPrefix = "vhost:"

// options are the settings in a URI's query. The zero value means the defaults.
type options struct {
	mechanisms     []string       // in order of preference
	heartbeat      *time.Duration // with AMQP 1.0, the idle timeout
	connectTimeout time.Duration
	channelMax     uint16
	frameBytes     int
	hostname       string // sent in AMQP 1.0's open frame
	containerID    string

	caFile, certFile, keyFile string
	unverified                bool
	serverName                string
	intermediatesMax          *int
	versions                  []uint16
}

// scope is the kind of URI in which an option has a meaning.
type scope string

const (
	scope091 scope = "AMQP 0-9-1"
	scope10  scope = "AMQP 1.0"
	scopeTLS scope = "amqps:// with a host"
)

// uriOption describes one option of RabbitMQ's URIs. The error of set says what the value should
// be.
type uriOption struct {
	scope scope
	set   func(p *place, value string) error
}

// uriOptions are all options that a URI may have.
var uriOptions = map[string]uriOption{
	"auth_mechanism": {scope091,
		oneOf(map[string]string{"plain": mechanismPlain, "amqplain": mechanismAMQPlain, "external": mechanismExternal},
			func(p *place, m string) { p.mechanisms = append(p.mechanisms, m) })},
	"heartbeat": {scope091, between(0, math.MaxUint16, func(p *place, n int) {
		p.heartbeat = new(time.Duration(n) * time.Second)
	})},
	"connection_timeout": {scope091, between(1, math.MaxInt32, func(p *place, n int) {
		p.connectTimeout = time.Duration(n) * time.Millisecond
	})},
	"channel_max": {scope091, between(0, math.MaxUint16, func(p *place, n int) { p.channelMax = uint16(n) })},
	"frame_max":   {scope091, frameSize(4096)},

	"sasl": {scope10, oneOf(map[string]string{
		"plain":     mechanismPlain,
		"external":  mechanismExternal,
		"anon":      mechanismAnonymous,
		"anonymous": mechanismAnonymous,
		"none":      mechanismAnonymous,
	}, func(p *place, m string) { p.mechanisms = []string{m} })},
	"idle_time_out": {scope10, between(0, math.MaxInt32, func(p *place, n int) {
		p.heartbeat = new(time.Duration(n) * time.Millisecond)
	})},
	"max_frame_size": {scope10, frameSize(512)},
	"hostname":       {scope10, setHostname},
	"container_id":   {scope10, text(func(p *place) *string { return &p.containerID })},

	"cacertfile":             {scopeTLS, text(func(p *place) *string { return &p.caFile })},
	"certfile":               {scopeTLS, text(func(p *place) *string { return &p.certFile })},
	"keyfile":                {scopeTLS, text(func(p *place) *string { return &p.keyFile })},
	"server_name_indication": {scopeTLS, text(func(p *place) *string { return &p.serverName })},
	"verify": {scopeTLS,
		oneOf(map[string]bool{"verify_peer": false, "verify_none": true}, func(p *place, b bool) { p.unverified = b })},
	"depth":    {scopeTLS, between(0, 255, func(p *place, n int) { p.intermediatesMax = &n })},
	"versions": {scopeTLS, setVersions},
	// A TLS client always fails without the server's certificate, and always matches names as HTTPS
	// does.
	"fail_if_no_peer_cert":     {scopeTLS, oneOf(map[string]bool{"true": true, "false": false}, func(*place, bool) {})},
	"customize_hostname_check": {scopeTLS, oneOf(map[string]bool{"https": true}, func(*place, bool) {})},
}

// readOptions applies a URI's query. Every option is honoured or refused.
func (p *place) readOptions(query, protocol string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return errors.New("its options are not of the form ?NAME=VALUE&NAME=VALUE")
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := p.setOption(name, values[name], protocol); err != nil {
			return err
		}
	}
	switch {
	case p.keyFile != "" && p.certFile == "":
		return errors.New("the option keyfile needs certfile")
	case protocol == amqp10 && slices.Contains(p.mechanisms, mechanismPlain) && p.user == nil:
		return errors.New("sasl=plain needs USER:PASSWORD@ before the host")
	}
	return nil
}

func (p *place) setOption(name string, values []string, protocol string) error {
	o, known := uriOptions[name]
	switch {
	case name == "password":
		return errors.New("the option password is not supported: keyfile must name a key that is not encrypted")
	case !known:
		// The error omits the unknown option's name, which may be the rest of a password with an
		// unescaped "?".
		return fmt.Errorf("it has an unknown option; the options for this URI are %s", strings.Join(p.optionNames(protocol), ", "))
	case !p.within(o.scope, protocol):
		return fmt.Errorf("the option %s applies only to %s; the options for this URI are %s",
			name, o.scope, strings.Join(p.optionNames(protocol), ", "))
	case len(values) > 1 && name != "auth_mechanism":
		return fmt.Errorf("the option %s is given more than once", name)
	}
	for _, value := range values {
		if err := o.set(p, value); err != nil {
			return fmt.Errorf("the option %s %w", name, err)
		}
	}
	return nil
}

func (p *place) within(s scope, protocol string) bool {
	if s == scopeTLS {
		return p.secure && !p.here()
	}
	return (s == scope10) == (protocol == amqp10)
}

func (p *place) optionNames(protocol string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(uriOptions)), func(name string) bool {
		return !p.within(uriOptions[name].scope, protocol)
	})
}

func oneOf[T any](choices map[string]T, set func(*place, T)) func(*place, string) error {
	return func(p *place, value string) error {
		choice, known := choices[strings.ToLower(value)]
		if !known {
			return fmt.Errorf("should be one of %s", strings.Join(slices.Sorted(maps.Keys(choices)), ", "))
		}
		set(p, choice)
		return nil
	}
}

func between(lowest, highest int, set func(*place, int)) func(*place, string) error {
	return func(p *place, value string) error {
		n, err := strconv.Atoi(value)
		if err != nil || n < lowest || n > highest {
			return fmt.Errorf("should be a number from %d to %d", lowest, highest)
		}
		set(p, n)
		return nil
	}
}

// frameSize reads an upper bound for frames, of which 0 means none.
func frameSize(lowest int) func(*place, string) error {
	set := between(lowest, math.MaxInt32, func(p *place, n int) { p.frameBytes = min(n, frameBytesMax) })
	return func(p *place, value string) error {
		if value == "0" {
			return nil
		}
		return set(p, value)
	}
}

func text(field func(*place) *string) func(*place, string) error {
	return func(p *place, value string) error {
		if value == "" {
			return errors.New("needs a value")
		}
		*field(p) = value
		return nil
	}
}

func setHostname(p *place, value string) error {
	vhost, selects := strings.CutPrefix(value, vhostPrefix)
	switch {
	case vhost == "":
		return errors.New("needs a value")
	case !selects && (p.here() || p.vhost != ""), selects && p.vhost != "" && p.vhost != vhost:
		return errors.New("contradicts the URI's vhost: name the vhost once, as hostname=vhost:NAME")
	case selects:
		p.vhost = vhost
	}
	p.hostname = value
	return nil
}

// setVersions reads the TLS versions that are allowed. Versions before 1.2 are never used.
func setVersions(p *place, value string) error {
	for name := range strings.SplitSeq(value, ",") {
		switch name {
		case "tlsv1.2":
			p.versions = append(p.versions, tls.VersionTLS12)
		case "tlsv1.3":
			p.versions = append(p.versions, tls.VersionTLS13)
		case "tlsv1", "tlsv1.1":
		default:
			return errors.New("should list tlsv1.2, tlsv1.3 or both")
		}
	}
	if len(p.versions) == 0 {
		return errors.New("should list tlsv1.2, tlsv1.3 or both")
	}
	return nil
}

// heartbeatOr returns the URI's heartbeat interval or idle timeout, or fallback if it has none.
func (o *options) heartbeatOr(fallback time.Duration) time.Duration {
	if o.heartbeat == nil {
		return fallback
	}
	return *o.heartbeat
}

// mechanism returns the preferred SASL mechanism.
func (o *options) mechanism() string {
	if len(o.mechanisms) == 0 {
		return mechanismPlain
	}
	return o.mechanisms[0]
}

// sasl091 returns the logins to offer over AMQP 0-9-1, in order of preference.
func (p place) sasl091(owner string) (logins []amqp.Authentication) {
	user, password := p.login(owner)
	byName := map[string]amqp.Authentication{
		mechanismPlain:    &amqp.PlainAuth{Username: user, Password: password},
		mechanismAMQPlain: &amqp.AMQPlainAuth{Username: user, Password: password},
		mechanismExternal: &amqp.ExternalAuth{},
	}
	mechanisms := p.mechanisms
	if len(mechanisms) == 0 {
		mechanisms = []string{mechanismPlain, mechanismAMQPlain}
	}
	for _, name := range mechanisms {
		logins = append(logins, byName[name])
	}
	return logins
}
