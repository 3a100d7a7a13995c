package dialer

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/understudy-mq/understudy/internal/platform"
)

// Options gives a Dialer its network. A nil function stands for the operating system's. Both
// functions must return when their context ends.
type Options struct {
	// Lookup returns the IP addresses of a host name.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Dial connects to one address.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Dialer opens connections, and remembers the addresses of the names that it has resolved.
type Dialer struct {
	o       Options
	open    context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	lookups map[string]*lookup // the latest lookup of each name
}

// New returns a Dialer, which the caller must close.
func New(o Options) *Dialer {
	if o.Lookup == nil {
		o.Lookup = LookupOn(platform.System{})
	}
	if o.Dial == nil {
		o.Dial = platform.System{}.DialContext
	}
	d := &Dialer{o: o, lookups: map[string]*lookup{}}
	d.open, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close cancels the lookups and waits for them. Afterwards no name resolves. Connections stay open.
func (d *Dialer) Close() {
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.running.Wait()
}

// Candidates returns "ip:port" for each address of "host:port". It returns the last good answer at
// once, and refreshes it in the background. It waits for the lookup only if it knows no address.
func (d *Dialer) Candidates(ctx context.Context, address string) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !isName(host) {
		return []string{address}, nil
	}
	l, err := d.refresh(host)
	if err != nil {
		return nil, err
	}
	if len(l.before) > 0 {
		return withPort(l.before, port), nil
	}
	select {
	case <-l.done:
		return withPort(l.after, port), l.err
	case <-ctx.Done():
		return nil, unanswered(ctx, host)
	}
}

// isName reports whether a host needs a lookup. An empty host means the local machine.
func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

func withPort(ips []string, port string) (addresses []string) {
	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip, port))
	}
	return addresses
}
