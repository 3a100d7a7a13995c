package v091

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// Conn drives one connection.
//
// Deprecated: Use [endpoint.Conn].
type Conn = endpoint.Conn

// Info describes a connection.
//
// Deprecated: Use [endpoint.Info].
type Info = endpoint.Info

// Session is the part of a session that AMQP 0-9-1 needed before it had streams.
//
// Deprecated: Use [endpoint.Session].
type Session interface {
	Do(entry.Addressed)
	Publish(channel uint16, mandatory, inPieces bool, rec *message.Record)
	Fragment(channel uint16, piece []byte)
	Settle(channel uint16, outcome entry.Outcome, multiple bool, first, last uint64)
	Flush() error
	FlushLater() error
	Written(channel uint16, tag uint64) error
	Content(*session.Event) (record []byte, parts [][]byte, err error)
	Impersonates() bool
	Grant() session.Grant
	Answered()
	End()
	Detach()
}

// Options configure a connection. Fields without a comment are those of [endpoint.Options].
//
// Deprecated: Use [endpoint.Options].
type Options struct {
	Attach       func(context.Context, session.Attach, session.Endpoint) (Session, error)
	Authenticate func(user, password string, peer net.Addr) (name string, err error)
	Certified    func(cert *x509.Certificate, peer net.Addr) (name string, err error)
	Occupied     func(vhost, queue string) (wait func(ctx context.Context))
	Flow         *session.Flow

	MaxMessageBytes  uint64
	AssemblyBytes    uint64        // ignored: incomplete messages buffer about 4 x MaxMessageBytes
	ChannelMax       uint16        // proposed to clients; 2047, which is also the maximum
	FrameMax         uint32        // proposed to clients; 131072, which is also the maximum
	Heartbeat        time.Duration // proposed to clients, in whole seconds; 60 s
	HandshakeTimeout time.Duration
	CloseTimeout     time.Duration
	LoginDelay       time.Duration
	OccupiedWait     time.Duration

	Product     string
	Version     string
	Platform    string
	ClusterName func() string
	Announce    func(vhost, queue string, properties, body []byte)
	Hosts       func() []string
	Logger      *slog.Logger
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	e := o.endpoint()
	*o = Options{
		Attach:           o.Attach,
		Authenticate:     e.Authenticate,
		Certified:        e.Certified,
		Occupied:         e.Occupied,
		Flow:             e.Flow,
		MaxMessageBytes:  e.MaxMessageBytes,
		AssemblyBytes:    assembliesBuffered * e.MaxMessageBytes,
		ChannelMax:       cmp.Or(o.ChannelMax, channelMax),
		FrameMax:         cmp.Or(o.FrameMax, frameMax),
		Heartbeat:        cmp.Or(o.Heartbeat, e.Tuning.Heartbeat),
		HandshakeTimeout: e.HandshakeTimeout,
		CloseTimeout:     e.CloseTimeout,
		LoginDelay:       e.LoginDelay,
		OccupiedWait:     e.OccupiedWait,
		Product:          e.Product,
		Version:          e.Version,
		Platform:         e.Platform,
		ClusterName:      e.ClusterName,
		Announce:         e.Announce,
		Hosts:            e.Hosts,
		Logger:           e.Logger,
	}
}

func (o *Options) endpoint() *endpoint.Options {
	e := &endpoint.Options{
		Attach: o.attach, Authenticate: o.Authenticate, Certified: o.Certified, Occupied: o.Occupied, Flow: o.Flow,
		MaxMessageBytes:  o.MaxMessageBytes,
		HandshakeTimeout: o.HandshakeTimeout, CloseTimeout: o.CloseTimeout, LoginDelay: o.LoginDelay, OccupiedWait: o.OccupiedWait,
		Product: o.Product, Version: o.Version, Platform: o.Platform,
		ClusterName: o.ClusterName, Announce: o.Announce, Hosts: o.Hosts, Logger: o.Logger,
	}
	e.EnsureDefaults()
	return e
}

func (o *Options) attach(ctx context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
	s, err := o.Attach(ctx, a, e)
	if err != nil {
		return nil, err
	}
	if full, ok := s.(endpoint.Session); ok {
		return full, nil
	}
	return basicSession{s}, nil
}

// NewConn returns the endpoint of a connection that was accepted at since and whose protocol header
// has been read. opts must have its defaults.
//
// Deprecated: Use [endpoint.NewConn] with [New].
func NewConn(nc net.Conn, since time.Time, opts *Options) *Conn {
	o := opts.endpoint()
	o.Tuning = endpoint.Tuning{
		Heartbeat:  opts.Heartbeat,
		ChannelMax: min(opts.ChannelMax, channelMax),
		FrameMax:   min(opts.FrameMax, frameMax),
	}
	return endpoint.NewConn(nc, since, o, New)
}

// basicSession extends a Session to an endpoint.Session that cannot read streams.
type basicSession struct{ Session }

func (s basicSession) FragmentOf(channel uint16, pieces [][]byte) {
	s.Fragment(channel, bytes.Join(pieces, nil))
}

func (basicSession) Read(*session.Event) session.Reader { return noStream{} }
func (basicSession) Progress(uint16, string, uint64)    {}

// Only AMQP 1.0 calls the following three methods.

func (basicSession) Forbids(*message.Record) string { return "" }
func (basicSession) Attachment() entry.Ref          { return entry.Ref{} }
func (s basicSession) PublishKnown(channel uint16, inPieces bool, rec *message.Record, _ []byte, _ bool) {
	s.Publish(channel, false, inPieces, rec)
}

type noStream struct{}

func (noStream) Await(func()) bool { return false }
func (noStream) Close() error      { return nil }
func (noStream) Next(int) ([]message.Numbered, error) {
	return nil, errors.New("a v091.Session cannot read streams: implement endpoint.Session")
}
