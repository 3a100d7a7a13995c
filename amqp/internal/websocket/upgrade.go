package websocket

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gobwas/ws"

	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	// requestBytesMax bounds the HTTP request that opens a connection, with its cookies.
	requestBytesMax = 32 << 10
	// readAheadBytes holds any control frame. Larger reads bypass the buffer.
	readAheadBytes = 512
)

// Options say which clients are accepted.
type Options struct {
	Path         string // "" accepts every path
	Subprotocols []string
	// Origins are the allowed origins of pages, in addition to the host of the request. An element is
	// SCHEME://HOST[:PORT], whose host may begin with "*.", or "*" for all origins.
	Origins []string
	// Strict refuses text messages, and clients that offer none of Subprotocols.
	Strict bool
	// Text sends valid UTF-8 in text messages instead of binary ones.
	Text bool
}

// proxyHeaders show that a proxy has passed a request on.
var proxyHeaders = []string{"forwarded", "x-forwarded-for", "x-real-ip", "via"}

// Upgrade answers a client's HTTP request. The caller sets the deadline, and closes nc after an
// error.
func Upgrade(nc net.Conn, o Options) (*Conn, error) {
	r := request{Options: o}
	upgrader := ws.Upgrader{
		OnRequest:       r.noteTarget,
		OnHost:          r.noteHost,
		OnHeader:        r.noteHeader,
		Protocol:        r.offer,
		OnBeforeUpgrade: r.check,
	}
	limited := &io.LimitedReader{R: nc, N: requestBytesMax}
	_, err := upgrader.Upgrade(struct {
		io.Reader
		io.Writer
	}{limited, nc})
	switch {
	case err != nil && limited.N == 0:
		return nil, fmt.Errorf("the HTTP request has more than %d bytes", requestBytesMax)
	case err != nil:
		return nil, err
	}
	peer := nc.RemoteAddr()
	// Any page that a browser on this host opens, and any client of a local proxy, could otherwise log in as guest.
	if tcp, ok := peer.(*net.TCPAddr); ok && tcp.IP.IsLoopback() && r.foreign {
		peer = &net.TCPAddr{IP: net.IPv4zero, Port: tcp.Port}
	}
	return &Conn{
		Conn:        nc,
		peer:        peer,
		in:          bufio.NewReaderSize(nc, readAheadBytes),
		state:       ws.StateServerSide,
		refusesText: o.Strict,
		sendsText:   o.Text,
		writing:     make(chan struct{}, 1),
	}, nil
}

// request collects the parts of an HTTP request that decide whether it is accepted.
type request struct {
	Options
	path, host string
	origins    []string
	agreed     bool // a subprotocol is chosen
	foreign    bool // a proxy has passed it on, or its page is not from a loopback address
}

func (r *request) noteTarget(uri []byte) error {
	r.path, _, _ = strings.Cut(string(uri), "?")
	return nil
}

func (r *request) noteHost(host []byte) error {
	r.host = (&url.URL{Host: strings.ToLower(string(host))}).Hostname()
	return nil
}

func (r *request) noteHeader(key, value []byte) error {
	switch name := strings.ToLower(string(key)); {
	case name == "origin":
		origin := strings.ToLower(string(value))
		r.origins = append(r.origins, origin)
		r.foreign = r.foreign || !platform.IsLoopback(hostOf(origin))
	case slices.Contains(proxyHeaders, name):
		r.foreign = true
	}
	return nil
}

// hostOf returns the host name of an origin, or "" if it has none.
func hostOf(origin string) string {
	page, err := url.Parse(origin)
	if err != nil {
		return ""
	}
	return page.Hostname()
}

func (r *request) offer(subprotocol []byte) bool {
	r.agreed = slices.Contains(r.Subprotocols, string(subprotocol))
	return r.agreed
}

func (r *request) check() (ws.HandshakeHeader, error) {
	if r.Path != "" && strings.TrimSuffix(r.path, "/") != strings.TrimSuffix(r.Path, "/") {
		return nil, refusal(http.StatusNotFound, "the path %.100q is not served: connect to %s", r.path, r.Path)
	}
	for _, origin := range r.origins {
		if !r.allows(origin) {
			return nil, refusal(http.StatusForbidden, "pages from %.100q may not connect: add that origin to web-origins", origin)
		}
	}
	if r.Strict && !r.agreed {
		return nil, refusal(http.StatusBadRequest, "the client must offer the subprotocol %s", r.Subprotocols[0])
	}
	return nil, nil
}

func refusal(status int, format string, args ...any) error {
	return ws.RejectConnectionError(ws.RejectionStatus(status), ws.RejectionReason(fmt.Sprintf(format, args...)))
}

func (r *request) allows(origin string) bool {
	page := hostOf(origin)
	if (page != "" && page == r.host) || (platform.IsLoopback(page) && platform.IsLoopback(r.host)) {
		return true
	}
	return slices.ContainsFunc(r.Origins, func(allowed string) bool {
		before, after, wild := strings.Cut(allowed, "*")
		return origin == allowed || (wild && strings.HasPrefix(origin, before) && strings.HasSuffix(origin, after))
	})
}
