package witness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/panics"
)

// This file chooses the server for each request. A member of etcd or Consul that has lost its peers
// still accepts connections, so only an answer shows that a server works.
//
// Requests go to the member that answered the last read. A read that fails or is late also goes to
// the next member, and the first result counts. A write goes to one member only, because a second
// copy would report a conflict with the first. Every write follows a read, which has just chosen
// that member.

const (
	// readHeadStart is how long a read waits for a member before it also asks the next. Two silent
	// members then leave time for a renewal of the lease.
	readHeadStart = 400 * time.Millisecond
	// slowWrite is the duration of a write after which the next member gets its turn.
	slowWrite = time.Second
	// lookupInterval is the time between two lookups of the store's names while the chosen member works.
	lookupInterval = 10 * time.Second
)

// A member is one way to reach the store.
type member struct {
	host    string // as the URL lists it; requests and certificates name it
	address string // where to connect, with a port: the host itself, or one of its IP addresses
}

// members are the servers of a store.
type members struct {
	hosts []member // one for each host of the URL
	names *dialer.Dialer

	mu     sync.Mutex
	all    []member
	listed time.Time // when all was made
	chosen member
}

// inTurn returns the members, beginning with the chosen one. It never waits for a name server.
func (ms *members) inTurn(lookUp bool) []member {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if lookUp || time.Since(ms.listed) >= lookupInterval {
		ms.all = ms.list()
		ms.listed = time.Now()
	}
	at := max(slices.Index(ms.all, ms.chosen), 0)
	return slices.Concat(ms.all[at:], ms.all[:at])
}

// list returns the hosts, and then the known addresses of each name that has several.
func (ms *members) list() []member {
	all := slices.Clone(ms.hosts)
	atOnce, cancel := context.WithCancel(context.Background())
	cancel()
	for _, m := range ms.hosts {
		addresses, _ := ms.names.Candidates(atOnce, m.address) // a request to the name itself reports the error
		if len(addresses) < 2 {
			continue
		}
		for _, address := range slices.Backward(addresses) { // the name itself has reached the first
			all = append(all, member{m.host, address})
		}
	}
	return all
}

// next returns the first member in turn that has not been tried.
func (ms *members) next(tried []member) (m member, ok bool) {
	for _, m := range ms.inTurn(len(tried) > 0) {
		if !slices.Contains(tried, m) {
			return m, true
		}
	}
	return member{}, false
}

func (ms *members) choose(m member) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.chosen = m
}

// passOver chooses a member that has not been tried, if there is one.
func (ms *members) passOver(tried []member) {
	if m, ok := ms.next(tried); ok {
		ms.choose(m)
	}
}

// A protocol reads and writes one key at a member, in the way of one kind of store.
type protocol interface {
	get(ctx context.Context, m member) ([]byte, Version, error)
	swap(ctx context.Context, m member, version Version, value []byte) error
}

// key is a Store that uses any member that works.
type key struct {
	protocol
	*members
}

// reading is a member's answer to a read.
type reading struct {
	member
	value   []byte
	version Version
	err     error
}

func (k key) read(ctx context.Context, m member) reading {
	r := reading{member: m}
	r.err = panics.Try(nil, panics.Link, func() (err error) {
		r.value, r.version, err = k.get(ctx, m)
		return err
	})
	return r
}

// Get implements Store.
func (k key) Get(ctx context.Context) ([]byte, Version, error) {
	var (
		tried  []member
		failed []reading
		won    *reading
	)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan reading)
	late := time.NewTicker(readHeadStart)
	defer late.Stop()
	for pending := 0; ; {
		if len(tried) == 0 || ctx.Err() == nil {
			if m, ok := k.next(tried); ok {
				tried = append(tried, m)
				pending++
				late.Reset(readHeadStart)
				go func() { results <- k.read(ctx, m) }()
			}
		}
		if pending == 0 {
			break
		}
		select {
		case <-late.C:
		case r := <-results:
			pending--
			if r.err != nil {
				failed = append(failed, r)
				continue
			}
			won = cmp.Or(won, &r)
			cancel()
		}
	}
	if won == nil {
		k.passOver(tried)
		return nil, "", k.failure(failed)
	}
	k.choose(won.member)
	return won.value, won.version, nil
}

// failure returns the error of a read that no member has answered. It has one cause for each host.
func (ms *members) failure(failed []reading) (err error) {
	for _, m := range ms.hosts {
		at := slices.IndexFunc(failed, func(r reading) bool { return r.member == m })
		switch {
		case at < 0:
		case len(ms.hosts) == 1:
			return failed[at].err
		case err == nil:
			err = fmt.Errorf("at %s: %w", m.host, failed[at].err)
		default:
			err = fmt.Errorf("%w; at %s: %w", err, m.host, failed[at].err)
		}
	}
	return cmp.Or(err, failed[0].err)
}

// Swap implements Store.
func (k key) Swap(ctx context.Context, version Version, value []byte) (err error) {
	var tried []member
	for m, ok := k.next(nil); ok; m, ok = k.next(tried) {
		tried = append(tried, m)
		began := time.Now()
		err = k.swap(ctx, m, version, value)
		if unlessConflict(err) != nil || time.Since(began) >= slowWrite {
			k.passOver(tried)
		}
		if !unsent(err) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// unsent reports whether a request has failed for want of a connection.
func unsent(err error) bool {
	failure, ok := errors.AsType[*net.OpError](err)
	return ok && failure.Op == "dial"
}
