package dialer

import (
	"context"
	"net"

	"github.com/understudy-mq/understudy/internal/platform"
)

// On returns a host that connects through a new Dialer, and the function that closes the Dialer. The
// host's LookupNetIP still asks the name servers each time: with a remembered list of nodes, discovery
// could overlook a cluster and found a second one.
func On(host platform.Host) (_ platform.Host, closeDialer func()) {
	d := New(Options{Lookup: LookupOn(host), Dial: host.DialContext})
	host.Network = dialling{host, d}
	return host, d.Close
}

type dialling struct {
	platform.Network
	dialer *Dialer
}

func (n dialling) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if n.dialer.open.Err() != nil { // a node that `stop_app` has stopped must still reach the cluster that it joins
		return n.Network.DialContext(ctx, network, address)
	}
	return n.dialer.DialContext(ctx, network, address)
}
