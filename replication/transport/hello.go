package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/understudy-mq/understudy/internal/peersecret"
)

// magic begins every connection, so that a client on the wrong port is detected at once.
const magic = "USPEER\r\n"

// Version is the version of the peer protocol, which covers the hello, the frames and their
// payloads. A peer with another version is refused.
const Version = 1

const (
	handshakeTime = 5 * time.Second
	helloBytes    = 4096
	flagRecovers  = 2
)

// role is the purpose of a connection.
type role uint8

const (
	roleBulk role = iota
	roleUrgent
	roleStream
	roleDetour // see detour.go
	roleInquiry
)

// Hello is how a node introduces itself on a connection.
type Hello struct {
	Cluster  string // the sender's cluster UUID, or "" while the cluster is forming
	From, To uint64
	Address  string // where the sender listens
	Fresh    bool   // the sender has no data
	Recovers bool   // only with Fresh: see Options.Recovers
	// Committed is the sender's commit index of the system group. It is sent as the frame's group,
	// because the payload cannot grow.
	Committed uint64
	role      role
}

// ErrRefused is wrapped by the error with which this node refuses a handshake.
var ErrRefused = errors.New("refused")

// ErrUndecided from Options.Admit closes a connection without a refusal. The dialler tries again.
var ErrUndecided = errors.New("the handshake may be outdated")

// otherCluster is the suffix of the error that refuses a node of another cluster. The peer receives
// it as text.
const otherCluster = "this is normal for a moment during a rejoin; otherwise check the members' addresses"

// errPeerRefuses is wrapped by a peer's refusal of this node's hello.
var errPeerRefuses = errors.New("the peer reports")

func (h *Hello) encode() []byte {
	b := []byte{Version, byte(h.role), 0}
	if h.Fresh {
		b[2] = 1
	}
	if h.Fresh && h.Recovers {
		b[2] |= flagRecovers
	}
	b = binary.BigEndian.AppendUint64(b, h.From)
	b = binary.BigEndian.AppendUint64(b, h.To)
	b = binary.AppendUvarint(b, uint64(len(h.Cluster)))
	b = append(b, h.Cluster...)
	return append(b, h.Address...)
}

func decodeHello(b []byte) (Hello, error) {
	if len(b) == 0 {
		return Hello{}, fmt.Errorf("%w: empty handshake", ErrRefused)
	}
	if b[0] != Version {
		return Hello{}, fmt.Errorf("%w: the peer uses protocol version %d, this node %d: run the same release on both",
			ErrRefused, b[0], Version)
	}
	if len(b) < 20 {
		return Hello{}, fmt.Errorf("%w: truncated handshake", ErrRefused)
	}
	h := Hello{role: role(b[1]), Fresh: b[2] != 0, From: binary.BigEndian.Uint64(b[3:]), To: binary.BigEndian.Uint64(b[11:])}
	h.Recovers = b[2]&flagRecovers != 0
	n, w := binary.Uvarint(b[19:])
	if w <= 0 || n > uint64(len(b)-19-w) || h.role > roleInquiry {
		return Hello{}, fmt.Errorf("%w: malformed handshake", ErrRefused)
	}
	rest := b[19+w:]
	h.Cluster = string(rest[:n])
	h.Address = string(rest[n:])
	return h, nil
}

// validate returns an error if a hello must be refused. The cluster ids must match, unless one side
// has none yet. Options.Admit checks the peer's membership and data.
func (t *Transport) validate(h *Hello) error {
	if t.opts.Self == 0 {
		if t.opts.Called != nil {
			t.opts.Called(*h)
		}
		return ErrUndecided
	}
	own := t.opts.ClusterID()
	foreign := checkCluster(h, own)
	if foreign != nil && !h.Fresh {
		t.claim.Store(&claim{h.Address, time.Now()})
	}
	if h.To != t.opts.Self {
		return fmt.Errorf("%w: this is node %d, but the peer (node %d) expected node %d: check the members' addresses",
			ErrRefused, t.opts.Self, h.From, h.To)
	}
	if h.From == t.opts.Self || h.From == 0 {
		return fmt.Errorf("%w: the peer has node id %d, as this node does: give each node a unique id", ErrRefused, h.From)
	}
	if foreign != nil {
		return foreign
	}
	if err := t.opts.Admit(*h); err != nil {
		if errors.Is(err, ErrUndecided) {
			return err
		}
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if own == "" && h.Cluster != "" {
		return checkCluster(h, t.first.choose(h, t.opts.Fresh()))
	}
	return nil
}

// claim is the last handshake of a node that has the data of another cluster.
type claim struct {
	address string
	at      time.Time
}

// Claimant returns the address of a node that keeps dialling this one as a member of another cluster, or "".
func (t *Transport) Claimant() string {
	if c := t.claim.Load(); c != nil && time.Since(c.at) < handshakeTime {
		return c.address
	}
	return ""
}

// checkCluster returns an error if a hello names another cluster than own.
func checkCluster(h *Hello, own string) error {
	if own == "" || h.Cluster == "" || own == h.Cluster {
		return nil
	}
	return fmt.Errorf("%w: node %d belongs to cluster %s, this node to cluster %s: %s", ErrRefused, h.From, h.Cluster, own, otherCluster)
}

// greet performs the handshake on an outgoing connection: it sends this node's hello, and reads the
// peer's hello or refusal.
func (t *Transport) greet(conn net.Conn, to uint64, r role) (*frameReader, error) {
	if err := conn.SetDeadline(time.Now().Add(handshakeTime)); err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, magic); err != nil {
		return nil, err
	}
	if err := writeFrame(conn, t.hello(to, r)); err != nil {
		return nil, err
	}
	fr := newFrameReader(conn)
	fr.limit = helloBytes
	f, err := fr.next()
	if err != nil {
		return nil, fmt.Errorf("no reply to the handshake: %w", err)
	}
	switch f.Kind {
	case kindHello: // the peer has accepted this node, which now validates the peer
		peer, err := decodeHello(f.Payload)
		peer.Committed = f.Group
		if err == nil && peer.From != to {
			err = fmt.Errorf("%w: the peer is node %d, not node %d", ErrRefused, peer.From, to)
		}
		if err == nil {
			err = t.validate(&peer)
		}
		if err != nil {
			return nil, err
		}
		return fr, conn.SetDeadline(time.Time{})
	case kindRefusal:
		return nil, fmt.Errorf("%w: %s", errPeerRefuses, f.Payload)
	}
	return nil, fmt.Errorf("no reply to the handshake: %w", errUnexpected)
}

// hello returns this node's encoded Hello.
func (t *Transport) hello(to uint64, r role) Frame {
	h := Hello{Cluster: t.opts.ClusterID(), From: t.opts.Self, To: to, Address: t.opts.Advertise, Fresh: t.opts.Fresh(), role: r}
	h.Recovers = t.opts.Recovers
	if t.opts.Committed != nil {
		h.Committed = t.opts.Committed()
	}
	return Frame{Kind: kindHello, Group: h.Committed, Payload: h.encode()}
}

// readHello reads the first frame of an incoming connection.
func readHello(conn net.Conn) (Frame, *frameReader, error) {
	if err := conn.SetDeadline(time.Now().Add(handshakeTime)); err != nil {
		return Frame{}, nil, err
	}
	var m [len(magic)]byte
	switch _, err := io.ReadFull(conn, m[:]); {
	case err != nil:
		return Frame{}, nil, err
	case peersecret.BeginsTLS(m[:]):
		return Frame{}, nil, errNoTLS
	case string(m[:]) != magic:
		return Frame{}, nil, errors.New("not a peer: this port is for nodes of the cluster")
	}
	fr := newFrameReader(conn)
	fr.limit = helloBytes
	f, err := fr.next()
	if err == nil && f.Kind != kindHello {
		err = errUnexpected
	}
	return f, fr, err
}

// receive performs the handshake on an incoming connection.
func (t *Transport) receive(conn net.Conn) (Hello, *frameReader, error) {
	f, fr, err := readHello(conn)
	if err != nil {
		return Hello{}, nil, err
	}
	h, err := decodeHello(f.Payload)
	h.Committed = f.Group
	if err == nil && h.role == roleInquiry {
		return h, fr, nil
	}
	if err == nil {
		err = t.validate(&h)
	}
	if err != nil {
		if !errors.Is(err, ErrUndecided) {
			_ = writeFrame(conn, Frame{Kind: kindRefusal, Payload: []byte(err.Error())})
		}
		return h, nil, err
	}
	t.callers.note(h.Address, conn.RemoteAddr())
	fr.limit = frameBytesMax
	return h, fr, writeFrame(conn, t.hello(h.From, h.role))
}
