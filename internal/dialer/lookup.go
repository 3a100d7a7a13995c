package dialer

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	// lookupTimeout lets a resolver wait for two silent name servers in each of several search domains.
	lookupTimeout = 90 * time.Second
	// namesMax limits the names that a Dialer remembers.
	namesMax = 1024
)

// lookup is one query for a name, which all callers share while it runs.
type lookup struct {
	began  time.Time
	before []string // the IP addresses that were known when it began

	done  chan struct{} // closed once the fields below are set
	after []string      // the IP addresses that are known now; empty only with an error
	err   error
}

func (l *lookup) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// refresh returns the running lookup of a name, and starts one if there is none.
func (d *Dialer) refresh(host string) (*lookup, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open.Err() != nil {
		return nil, net.ErrClosed
	}
	last := d.lookups[host]
	if last != nil && !last.isDone() {
		return last, nil
	}
	l := &lookup{began: time.Now(), done: make(chan struct{})}
	if last != nil {
		l.before = last.after
	} else if len(d.lookups) >= namesMax {
		d.forgetOldest()
	}
	d.lookups[host] = l
	d.running.Go(func() { d.resolve(host, l) })
	return l, nil
}

func (d *Dialer) forgetOldest() {
	oldest := ""
	for host, l := range d.lookups {
		if oldest == "" || l.began.Before(d.lookups[oldest].began) {
			oldest = host
		}
	}
	delete(d.lookups, oldest)
}

func (d *Dialer) resolve(host string, l *lookup) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(d.open, lookupTimeout)
	defer cancel()
	ips, err := d.o.Lookup(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	l.err = err
	switch dns, ok := errors.AsType[*net.DNSError](err); {
	case err == nil:
		l.after = ips
	case ok && dns.IsNotFound:
		// The addresses of a deleted name may go to a stranger, who would then be sent our logins.
	default:
		l.after = l.before
	}
}

// unanswered returns the error for a caller whose context has ended before the lookup.
func unanswered(ctx context.Context, host string) error {
	return &net.DNSError{
		Err:       "no name server has answered yet",
		Name:      host,
		UnwrapErr: ctx.Err(),
		IsTimeout: errors.Is(ctx.Err(), context.DeadlineExceeded),
	}
}

// LookupOn returns an Options.Lookup that asks a network's name servers.
func LookupOn(network platform.Network) func(context.Context, string) ([]string, error) {
	return func(ctx context.Context, host string) (ips []string, err error) {
		found, err := network.LookupNetIP(ctx, "ip", host)
		for _, ip := range found {
			ips = append(ips, ip.Unmap().String())
		}
		return ips, err
	}
}
