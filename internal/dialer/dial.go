package dialer

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"
)

const (
	// lookupHeadStart is how long a lookup runs before the remembered addresses are dialled. Without
	// it, the first dial after a name has moved would reach the old host, although DNS works.
	lookupHeadStart = 250 * time.Millisecond
	// dialHeadStart is how long an address is dialled before the next one is dialled too.
	dialHeadStart = 250 * time.Millisecond
)

type hintKey struct{}

// WithHint returns a context in which DialContext also tries an IP address that the caller has
// learned elsewhere, if the lookup is slow or fails.
func WithHint(ctx context.Context, ip string) context.Context {
	return context.WithValue(ctx, hintKey{}, ip)
}

// DialContext connects to the first address of a name that accepts. It uses the remembered
// addresses if the lookup is slow or fails. Anything but a name on the network "tcp" is dialled as
// it is.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || network != "tcp" || !isName(host) {
		return d.o.Dial(ctx, network, address)
	}
	l, err := d.refresh(host)
	if err != nil {
		return nil, err
	}
	r := &race{dialer: d, lookup: l, host: host, port: port, results: make(chan result)}
	r.hint, _ = ctx.Value(hintKey{}).(string)
	defer r.closeLosers()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return r.run(ctx)
}

// race dials the addresses of one name, each a little after the one before.
type race struct {
	dialer     *Dialer
	lookup     *lookup
	host, port string
	hint       string

	answered bool     // the lookup has ended
	tried    []string // IP addresses
	pending  int      // dials whose results have not been received
	results  chan result
	failure  error // of the first dial that failed
}

type result struct {
	conn net.Conn
	err  error
}

func (r *race) run(ctx context.Context) (net.Conn, error) {
	answer := r.lookup.done
	next := time.NewTimer(lookupHeadStart - time.Since(r.lookup.began))
	defer next.Stop()
	for {
		select {
		case <-answer:
			answer = nil
			r.answered = true
		case <-next.C:
		case got := <-r.results:
			r.pending--
			if got.err == nil {
				return got.conn, nil
			}
			r.failure = cmp.Or(r.failure, got.err)
		case <-ctx.Done():
			r.closeLosers() // their errors name the addresses
			return nil, r.explain(ctx)
		}
		if rest := r.untried(); len(rest) > 0 {
			r.start(ctx, rest[0])
			next.Reset(headStart(ctx, len(rest)))
		} else if r.pending == 0 && (r.answered || len(r.known()) > 0) {
			// Waiting for a silent name server here would turn every refusal into a timeout.
			return nil, r.explain(ctx)
		}
	}
}

// known returns the addresses that a name server has given.
func (r *race) known() []string {
	if r.answered {
		return r.lookup.after
	}
	return r.lookup.before
}

func (r *race) untried() []string {
	ips := slices.Clone(r.known())
	if resolved := r.answered && r.lookup.err == nil; !resolved && r.hint != "" {
		ips = append(ips, r.hint)
	}
	return slices.DeleteFunc(ips, func(ip string) bool { return slices.Contains(r.tried, ip) })
}

func (r *race) start(ctx context.Context, ip string) {
	r.tried = append(r.tried, ip)
	r.pending++
	go func() {
		conn, err := r.dialer.o.Dial(ctx, "tcp", net.JoinHostPort(ip, r.port))
		r.results <- result{conn, err}
	}()
}

// headStart returns a pause between dials that gives each address a turn before the deadline.
func headStart(ctx context.Context, addresses int) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(dialHeadStart, time.Until(deadline)/time.Duration(addresses))
	}
	return dialHeadStart
}

// closeLosers waits for the pending dials, whose context has ended.
func (r *race) closeLosers() {
	for ; r.pending > 0; r.pending-- {
		got := <-r.results
		if got.err == nil {
			_ = got.conn.Close()
		}
		r.failure = cmp.Or(r.failure, got.err)
	}
}

// explain returns the error of a race without a winner. It blames DNS if no address is known.
func (r *race) explain(ctx context.Context) error {
	var cause error
	switch known := len(r.known()) > 0; {
	case known && r.failure != nil:
		return r.failure
	case known:
		cause = ctx.Err()
	case r.answered:
		cause = r.lookup.err
	default:
		cause = unanswered(ctx, r.host)
	}
	return &net.OpError{Op: "dial", Net: "tcp", Err: cause}
}
