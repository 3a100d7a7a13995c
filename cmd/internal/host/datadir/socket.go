package datadir

import (
	"context"
	"net"
	"path/filepath"

	"github.com/understudy-mq/understudy/internal/platform"
)

// SocketFile is the Unix socket on which a running node serves the owner of its data directory.
const SocketFile = "admin.sock"

// Listen opens the directory's socket, which only the process's user and root can connect to. It
// replaces the socket of a node that crashed. Closing the directory removes the file.
func (d *Dir) Listen(network platform.Network) (net.Listener, error) {
	d.listening = true
	return network.Listen("unix", d.Path(SocketFile))
}

// Dial connects to the node that runs in a data directory of this machine.
func Dial(ctx context.Context, dir string) (net.Conn, error) {
	return platform.System{}.DialContext(ctx, "unix", filepath.Join(dir, SocketFile))
}
