package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// protocolLocal names the data directory's socket, which Listeners does not list.
const protocolLocal = "local"

// serveSocket serves the admin API to the owner of the data directory. Some file systems have no
// sockets, so a node runs without one if it must.
func serveSocket(n *Node) {
	var ports []port
	if n.cfg.Admin != "" { // a drill's copy has no admin API
		if l, err := n.dir.Listen(n.o.host()); err == nil {
			ports = []port{{l, protocolLocal}}
		} else {
			n.log.Warn("cannot create the admin socket; rabbitmqctl needs UNDERSTUDY_ADMIN_URL and UNDERSTUDY_USER",
				"file", n.dir.Path(datadir.SocketFile), "error", err)
		}
	}
	n.serveOn(ports, protocolLocal, admin.Local(&n.adminHandler), nil, n.shares.Admin)
}
