package datadir

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// SocketFile is the Unix socket on which a running node serves the owner of its data directory.
const SocketFile = "admin.sock"

// socketPathBytes is the longest path that fits a socket address on both Linux and macOS.
const socketPathBytes = 103

// Listen opens the directory's socket, which only the process's user and root can connect to. It
// replaces the socket of a node that crashed. Closing the directory removes the file.
func (d *Dir) Listen() (net.Listener, error) {
	path := d.Path(SocketFile)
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
	d.listening = true
	err = withSocketAddress(d.path, func(address string) error { return syscall.Bind(fd, &syscall.SockaddrUnix{Name: address}) })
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

// Dial connects to the node that runs in a data directory.
func Dial(ctx context.Context, dir string) (conn net.Conn, err error) {
	err = withSocketAddress(dir, func(address string) error {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", address)
		return err
	})
	return conn, err
}

// withSocketAddress calls use with an address of the directory's socket. A path that is too long
// for an address is reached through a temporary link.
func withSocketAddress(dir string, use func(address string) error) error {
	dir, err := filepath.Abs(dir) // a relative name that begins with @ would be an abstract address
	if err != nil {
		return err
	}
	if path := filepath.Join(dir, SocketFile); len(path) <= socketPathBytes {
		return use(path)
	}
	short, err := os.MkdirTemp("/tmp", "understudy") // $TMPDIR may be too long as well
	if err != nil {
		return err
	}
	defer os.Remove(short)
	link := filepath.Join(short, "data")
	if err := os.Symlink(dir, link); err != nil {
		return err
	}
	defer os.Remove(link)
	return use(filepath.Join(link, SocketFile))
}
