package transport

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// guarded starts a transport on the host of the same name. Its secrets are separated by spaces, and
// a final ? makes them optional.
func guarded(t *testing.T, network *simnet.Network, id uint64, host, secrets string) *end {
	e := newEnd(id)
	e.opts.Network = network.Host(host)
	e.opts.Listen = ":1"
	if secrets != "" {
		list, optional := strings.CutSuffix(secrets, "?")
		g, err := peersecret.New(peersecret.Options{Secrets: strings.Fields(list), Optional: optional})
		if err != nil {
			t.Fatal(err)
		}
		e.opts.Guard = g
	}
	e.start(t)
	return e
}

// record forwards the connections to the host proxy to the host b, and writes their bytes to capture.
func record(t *testing.T, network *simnet.Network, capture io.Writer) {
	host := network.Host("proxy")
	l, err := host.Listen("tcp", ":1")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(func() { _ = l.Close() })
	pass := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, io.TeeReader(from, capture))
	}
	running.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			out, err := host.DialContext(t.Context(), "tcp", "b:1")
			if err != nil {
				_ = in.Close()
				continue
			}
			running.Go(func() { pass(in, out) })
			running.Go(func() { pass(out, in) })
		}
	})
}

// The pairs include every state of a cluster that introduces or changes its secret.
func TestACaptureShowsBodiesOnlyWithoutACommonSecret(t *testing.T) {
	const body = "the body of a message"
	for _, c := range []struct {
		a, b    string
		visible bool
	}{
		{"", "", true}, {"cookie?", "", true}, {"", "cookie?", true}, {"cookie?", "other?", true},
		{"cookie?", "cookie?", false}, {"cookie?", "cookie", false}, {"cookie", "cookie?", false}, {"cookie", "cookie", false},
		{"cookie next", "next cookie", false}, {"next", "next cookie", false},
	} {
		replay.Test(t, func(t *testing.T) {
			network, capture := simnet.New(time.Millisecond), &end{}
			record(t, network, capture)
			a, b := guarded(t, network, 1, "a", c.a), guarded(t, network, 2, "b", c.b)
			a.SetPeer(2, "proxy:1")
			a.send(t, Frame{Kind: Append, Payload: []byte(body)})
			a.send(t, Frame{Kind: Raft, Urgent: true, Payload: []byte(body)})
			if err := a.Stream(t.Context(), 2, 1, nil, bytes.NewReader([]byte(body))); err != nil {
				t.Fatalf("%v: %v", c, err)
			}
			eventually(t, "the frames arrive", func() bool { return len(b.frames()) == 2 })
			if seen := capture.logged(); strings.Contains(seen, body) != c.visible || strings.Contains(seen, "cookie") {
				t.Errorf("%v: the capture has %q", c, seen)
			}
		})
	}
}

func TestBothNodesLogWhyTheirSecretsDoNotMatch(t *testing.T) {
	for _, c := range []struct {
		a, b, logOfA, logOfB string
		refusal              bool
	}{
		{"cookie", "other", "different secrets", "different secrets", true},
		{"", "cookie", "has no secret", "has no secret", true},
		{"other?", "cookie", "the same peer-secret", "different secrets", true},
		{"cookie", "", "has no peer-secret", "this node has none", false},
	} {
		replay.Test(t, func(t *testing.T) {
			network := simnet.New(time.Millisecond)
			a, b := guarded(t, network, 1, "a", c.a), guarded(t, network, 2, "b", c.b)
			a.SetPeer(2, "b:1")
			time.Sleep(2 * time.Second)
			refusal, _ := a.Refusal(2)
			if a.Send(2, Frame{Kind: Raft}) || (refusal != "") != c.refusal {
				t.Errorf("%v: the nodes are connected, or the refusal is %q", c, refusal)
			}
			if !strings.Contains(a.logged(), c.logOfA) || !strings.Contains(b.logged(), c.logOfB) {
				t.Errorf("%v: the logs are\n%s\nand\n%s", c, a.logged(), b.logged())
			}
		})
	}
}
