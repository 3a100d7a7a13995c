package witness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/internal/task"
)

// cluster is a store on the machines a, b and c of a simulated network. The name "all" has their addresses.
type cluster struct {
	*simnet.Host
	t        *testing.T
	network  *simnet.Network
	handlers sync.Map // by machine; replaces the store there
	named    atomic.Pointer[[]string]
	writes   atomic.Int64
}

var machines = []string{"a", "b", "c"}

// withCluster runs a test in simulated time.
func withCluster(t *testing.T, name string, store http.Handler, test func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) {
		replay.Test(t, func(t *testing.T) {
			c := &cluster{t: t, network: simnet.New(time.Millisecond)}
			c.Host = c.network.Host("node")
			c.named.Store(&machines)
			for _, machine := range machines {
				c.serve(machine, store)
			}
			test(t, c)
		})
	})
}

func (c *cluster) serve(machine string, store http.Handler) {
	l, err := c.network.Host(machine).Listen("tcp", ":80")
	if err != nil {
		c.t.Fatal(err)
	}
	c.handlers.Store(machine, store)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			c.writes.Add(1)
		}
		if _, err := netip.ParseAddrPort(r.Host); err == nil {
			c.t.Errorf("a request names %s, and not the host of the URL", r.Host)
		}
		handler, _ := c.handlers.Load(machine)
		handler.(http.Handler).ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(l) }()
	c.t.Cleanup(func() {
		_ = server.Close()
		time.Sleep(time.Minute) // for the delayed answers
	})
}

func (c *cluster) LookupNetIP(ctx context.Context, network, host string) (all []netip.Addr, err error) {
	if host != "all" {
		return c.Host.LookupNetIP(ctx, network, host)
	}
	for _, machine := range *c.named.Load() {
		ips, _ := c.Host.LookupNetIP(ctx, network, machine)
		all = append(all, ips...)
	}
	return all, nil
}

func (c *cluster) open(url string) *Witness {
	host, closeDialer := dialer.On(platform.Host{Network: c})
	c.t.Cleanup(closeDialer)
	return open(c.t, Options{URL: url, Host: host, TokenFile: file(c.t, "name:secret")})
}

func (c *cluster) replace(machine string, handler http.HandlerFunc) {
	c.handlers.Store(machine, handler)
}

func hang(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	task.Sleep(r.Context(), time.Minute)
}

// delayed returns a store that waits before it serves a request with one of the methods.
func delayed(store http.Handler, delay time.Duration, methods string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(methods, r.Method) {
			time.Sleep(delay)
		}
		store.ServeHTTP(w, r)
	}
}

// renew reads and writes a key within the time that a failover allows.
func renew(s Store) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	value, version, err := s.Get(ctx)
	if err != nil {
		return err
	}
	return s.Swap(ctx, version, append(value, '+'))
}

const (
	limit    = 1500 * time.Millisecond
	listed   = "consul+http://a:80,b:80,c:80/mq"
	oneName  = "consul+http://all:80/mq"
	onlyHost = "consul+http://a:80/mq"
)

func TestAStoreWorksWhileAnyOneOfItsMembersDoes(t *testing.T) {
	faults := map[string]func(*cluster, string){
		"hangs":   func(c *cluster, machine string) { c.replace(machine, hang) },
		"is cut":  func(c *cluster, machine string) { c.network.Partition([]string{"node"}, []string{machine}) },
		"is down": func(c *cluster, machine string) { c.network.Host(machine).Crash() },
		"refuses": func(c *cluster, machine string) {
			c.replace(machine, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "No known Consul servers", 500) })
		},
	}
	for _, url := range []string{listed, oneName} {
		for name, fault := range faults {
			for _, harmed := range []string{"a", "b", "c", "a b", "a c", "b c"} {
				for _, used := range []bool{false, true} {
					withCluster(t, fmt.Sprint(url, " ", harmed, " ", name, " ", used), NewMemory(), func(t *testing.T, c *cluster) {
						s := c.open(url).Record
						if used {
							_ = renew(s)
						}
						for machine := range strings.FieldsSeq(harmed) {
							fault(c, machine)
						}
						c.writes.Store(0)
						first := renew(s)
						began := time.Now()
						if err := errors.Join(first, renew(s)); err != nil || c.writes.Load() != 2 || time.Since(began) >= readHeadStart {
							t.Errorf("%d writes, the second after %v: %v", c.writes.Load(), time.Since(began), err)
						}
					})
				}
			}
		}
	}
}

func TestAWriteIsSentOnceAndThenTheNextMemberHasItsTurn(t *testing.T) {
	for _, url := range []string{listed, oneName} {
		for _, delay := range []time.Duration{slowWrite, limit} {
			store := NewMemory()
			withCluster(t, fmt.Sprint(url, " ", delay), store, func(t *testing.T, c *cluster) {
				c.replace("a", delayed(store, delay, "PUT"))
				s := c.open(url).Record
				if err := renew(s); (err == nil) != (delay < limit) || errors.Is(err, ErrConflict) || c.writes.Load() != 1 {
					t.Errorf("%d writes: %v", c.writes.Load(), err)
				}
				time.Sleep(time.Second)
				began := time.Now()
				if err := renew(s); err != nil || time.Since(began) >= readHeadStart {
					t.Errorf("the next write takes %v: %v", time.Since(began), err)
				}
			})
		}
	}
}

func TestAWriteThatFindsNoConnectionGoesToTheNextMember(t *testing.T) {
	withCluster(t, "", NewMemory(), func(t *testing.T, c *cluster) {
		if err := c.open("consul+http://a:81,unknown:80,c:80/mq").Record.Swap(t.Context(), "", nil); err != nil {
			t.Error(err)
		}
	})
}

func TestAnAddressIsNotUsedAfterItHasLeftItsName(t *testing.T) {
	store := NewMemory()
	withCluster(t, "", store, func(t *testing.T, c *cluster) {
		c.replace("a", hang)
		s := c.open(oneName).Record
		_ = renew(s)
		c.named.Store(&[]string{"b"})
		for range 2 {
			time.Sleep(lookupInterval)
			_ = renew(s)
		}
		c.replace("c", func(http.ResponseWriter, *http.Request) { t.Error("the former address gets a request") })
		if err := renew(s); err != nil {
			t.Error(err)
		}
	})
}

func TestAFailedReadNamesTheCauseAtEachHost(t *testing.T) {
	withCluster(t, "", http.HandlerFunc(hang), func(t *testing.T, c *cluster) {
		err := fmt.Sprint(renew(c.open("consul+http://a:80,b:81/mq").Record))
		if !strings.HasPrefix(err, "at a:80: no answer in time; at b:81: ") || !strings.HasSuffix(err, "connection refused") {
			t.Error(err)
		}
	})
}

func TestAddressesOfDifferentStoresAreRefusedButASilentOneIsNot(t *testing.T) {
	for _, url := range []string{listed, oneName} {
		withCluster(t, url, NewMemory(), func(t *testing.T, c *cluster) {
			s := c.open(url).Scratch
			c.replace("b", hang)
			if err := Check(t.Context(), s, "first"); err != nil {
				t.Error(err)
			}
			c.replace("c", NewMemory().ServeHTTP)
			if err := Check(t.Context(), s, "second"); err == nil || !strings.Contains(err.Error(), "only members of one store") {
				t.Error(err)
			}
		})
	}
}
