package peersecret

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

func guard(t *testing.T, secrets ...string) *Guard {
	t.Helper()
	g, err := New(Options{Secrets: secrets})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// rig is a simulated network.
type rig struct {
	*testing.T
	network *simnet.Network
	running sync.WaitGroup
}

func simulate(t *testing.T, test func(*rig)) {
	replay.Test(t, func(t *testing.T) {
		r := &rig{T: t, network: simnet.New(time.Millisecond)}
		t.Cleanup(r.running.Wait)
		test(r)
	})
}

// listen serves the connections to a host until the test ends.
func (r *rig) listen(host string, serve func(net.Conn)) {
	l, err := r.network.Host(host).Listen("tcp", ":1")
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _ = l.Close() })
	r.running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			r.running.Go(func() {
				defer conn.Close()
				serve(conn)
			})
		}
	})
}

// node runs a node that greets its peers, and returns the results of its handshakes.
func (r *rig) node(host string, g *Guard) <-chan error {
	results := make(chan error, 1000)
	r.listen(host, func(plain net.Conn) {
		conn, err := g.Server(r.Context(), plain)
		results <- err
		if err == nil {
			_, _ = io.WriteString(conn, "hello")
		}
	})
	return results
}

func (r *rig) dialler(from, to string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return r.network.Host(from).DialContext(r.Context(), "tcp", to+":1") }
}

// greeting connects to a node, and reads its greeting.
func (r *rig) greeting(g *Guard, from, to string) error {
	conn, err := g.Dial(r.Context(), r.dialler(from, to))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = read(conn, len("hello"))
	return err
}

func TestBothEndsReachTheSameVerdict(t *testing.T) {
	for _, c := range []struct {
		dialling, accepting []string
		want                error
	}{
		{[]string{"a"}, []string{"a"}, nil},
		{[]string{"a"}, []string{"a", "b"}, nil},
		{[]string{"b", "a"}, []string{"a", "b"}, nil},
		{[]string{"a"}, []string{"b"}, ErrMismatch},
		{[]string{"c", "a"}, []string{"a", "b"}, ErrMismatch},
	} {
		simulate(t, func(r *rig) {
			results := r.node("node", guard(r.T, c.accepting...))
			dialling := r.greeting(guard(r.T, c.dialling...), "peer", "node")
			if accepting := <-results; !errors.Is(dialling, c.want) || !errors.Is(accepting, c.want) {
				r.Errorf("%v: the dialling node has %v, and the accepting node %v", c, dialling, accepting)
			}
		})
	}
}

func TestAProofDoesNotPassThroughAProxyThatEndsTLS(t *testing.T) {
	simulate(t, func(r *rig) {
		results := r.node("node", guard(r.T, "a"))
		proxy := guard(r.T, "unused")
		r.listen("proxy", func(plain net.Conn) {
			onward, err := r.dialler("proxy", "node")()
			if err != nil {
				r.Error(err)
				return
			}
			defer onward.Close()
			in, out := tls.Server(plain, proxy.server), tls.Client(onward, proxy.client)
			r.running.Go(func() { _, _ = io.Copy(in, out) })
			_, _ = io.Copy(out, in)
		})
		dialling := r.greeting(guard(r.T, "a"), "peer", "proxy")
		if accepting := <-results; !errors.Is(dialling, ErrMismatch) || !errors.Is(accepting, ErrMismatch) {
			r.Errorf("the dialling node has %v, and the accepting node %v", dialling, accepting)
		}
	})
}

// abandon begins a proof, and hangs up once it has the answers.
func (r *rig) abandon(ctx context.Context, g *Guard) error {
	plain, err := r.dialler("stranger", "node")()
	if err != nil {
		return err
	}
	defer plain.Close()
	defer context.AfterFunc(ctx, func() { _ = plain.Close() })()
	client, err := suite(nil).Client()
	if err != nil {
		return err
	}
	ke1, err := client.GenerateKE1(g.verifier.Load().proved)
	if err != nil {
		return err
	}
	_, err = exchange(tls.Client(plain, g.client), ke1.Serialize(), acceptedSecrets*ke2Bytes)
	return err
}

func TestAbandonedProofsAreLimitedAndDoNotLockOutAMember(t *testing.T) {
	simulate(t, func(r *rig) {
		r.node("node", guard(r.T, "a"))
		stranger := guard(r.T, "b")
		ctx, cancel := context.WithTimeout(r.Context(), 5*penalty/2)
		defer cancel()
		var answers atomic.Int64
		for range 5 * concurrentProofs {
			r.running.Go(func() {
				if r.abandon(ctx, stranger) == nil {
					answers.Add(1)
				}
			})
		}
		time.Sleep(penalty / 2)
		if err := r.greeting(guard(r.T, "a"), "peer", "node"); err != nil || ctx.Err() != nil {
			r.Errorf("the member has %v, and the time limit %v", err, ctx.Err())
		}
		<-ctx.Done()
		if n := answers.Load(); n < concurrentProofs || n > 3*concurrentProofs {
			r.Errorf("the stranger got %d answers", n)
		}
	})
}

func TestADialledStrangerGetsFewAndLateRefusals(t *testing.T) {
	simulate(t, func(r *rig) {
		stranger, member := guard(r.T, "b"), guard(r.T, "a")
		refused := make(chan time.Duration)
		began := time.Now()
		r.listen("stranger", func(plain net.Conn) {
			conn := tls.Server(plain, stranger.server)
			_, _ = read(conn, ke1Bytes) // after an error, the refusal comes too early
			_, _ = exchange(conn, make([]byte, acceptedSecrets*ke2Bytes), ke3Bytes)
			refused <- time.Since(began)
		})
		const dials = 2 * concurrentProofs
		for range dials {
			r.running.Go(func() { _ = r.greeting(member, "peer", "stranger") })
		}
		for i := range dials {
			if after := <-refused; after < time.Duration(1+i/concurrentProofs)*penalty {
				r.Errorf("refusal %d came after %v", i, after)
			}
		}
	})
}

func TestAnEmptySecretIsRefused(t *testing.T) {
	for _, secrets := range [][]string{nil, {""}, {"a", ""}, {"a", "b", "c"}} {
		if _, err := New(Options{Secrets: secrets}); err == nil {
			t.Errorf("%q is accepted", secrets)
		}
	}
}
