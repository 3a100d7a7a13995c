package platform

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
)

// socketPathBytes is the longest path that fits a socket address on both Linux and macOS.
const socketPathBytes = 103

// System is the operating system's Network.
type System struct{}

// Listen implements Network. A Unix socket replaces the file at its path, and closing the listener
// does not remove the file.
func (System) Listen(network, address string) (net.Listener, error) {
	if network == "unix" {
		return listenPrivately(address)
	}
	return net.Listen(network, address)
}

// DialContext implements Network.
func (System) DialContext(ctx context.Context, network, address string) (conn net.Conn, err error) {
	dial := func(address string) error {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	}
	if network == "unix" {
		err = withSocketAddress(address, dial)
	} else {
		err = dial(address)
	}
	return conn, err
}

// LookupNetIP implements Network.
func (System) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, network, host)
}

// listenPrivately opens a Unix socket to which only the process's user and root can connect.
func listenPrivately(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close() // the listener has its own descriptor
	err = withSocketAddress(path, func(address string) error { return syscall.Bind(fd, &syscall.SockaddrUnix{Name: address}) })
	if err != nil {
		return nil, err
	}
	// Nobody can connect before Listen, so the mode is in force from the start, whatever the umask.
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, err
	}
	if err := syscall.Listen(fd, syscall.SOMAXCONN); err != nil {
		return nil, err
	}
	return net.FileListener(socket)
}

// withSocketAddress calls use with an address of the socket at path. A path that is too long for an
// address is reached through a temporary link to its directory.
func withSocketAddress(path string, use func(address string) error) error {
	path, err := filepath.Abs(path) // a relative name that begins with @ would be an abstract address
	if err != nil {
		return err
	}
	if len(path) <= socketPathBytes {
		return use(path)
	}
	short, err := os.MkdirTemp("/tmp", "understudy") // $TMPDIR may be too long as well
	if err != nil {
		return err
	}
	defer os.Remove(short)
	link := filepath.Join(short, "data")
	if err := os.Symlink(filepath.Dir(path), link); err != nil {
		return err
	}
	defer os.Remove(link)
	return use(filepath.Join(link, filepath.Base(path)))
}
