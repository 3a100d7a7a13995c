package platform

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Network opens connections. Its methods behave like those of package net, for the networks "tcp"
// and "unix".
type Network interface {
	Listen(network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Host is the machine on which a node runs. A nil field stands for the operating system.
type Host struct {
	Network Network
	FS      vfs.FS // without encryption at rest
}

var _ Network = Host{}

func (h Host) network() Network {
	if h.Network == nil {
		return System{}
	}
	return h.Network
}

// Disk returns the file system, which is never nil.
func (h Host) Disk() vfs.FS {
	if h.FS == nil {
		return vfs.Default
	}
	return h.FS
}

// Listen implements Network.
func (h Host) Listen(network, address string) (net.Listener, error) {
	return h.network().Listen(network, address)
}

// DialContext implements Network.
func (h Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return h.network().DialContext(ctx, network, address)
}

// LookupNetIP implements Network.
func (h Host) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return h.network().LookupNetIP(ctx, network, host)
}

// DialTLS connects to a TCP address and completes a TLS handshake. Unless the configuration names a
// server, the certificate must name the address's host.
func (h Host) DialTLS(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address) // a malformed address fails below
	}
	plain, err := h.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(plain, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, err
	}
	return secure, nil
}

// ReadFile returns the content of a file that the operator provides, such as a token file.
func (h Host) ReadFile(path string) ([]byte, error) {
	f, err := h.Disk().Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// Stat describes a file.
func (h Host) Stat(path string) (os.FileInfo, error) { return h.Disk().Stat(path) }
