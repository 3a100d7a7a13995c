package sidecartest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

// site is a node with a sidecar, and possibly a standby.
type site struct {
	*testing.T
	n, standby              *node.Node
	settings, otherSettings config.Config
	alarm                   atomic.Bool
	routesAll               bool // the random programs send no unroutable message

	sidecar  *sidecar.Sidecar
	address  string // of the sidecar
	relay    *relay
	log      *slog.Logger
	warnings sharedText
}

type sharedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (x *sharedText) Write(b []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.text.Write(b)
}

func (x *sharedText) String() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.text.String()
}

func withSite(t *testing.T, test func(*site)) { withPreparedSite(t, func(*site) {}, test) }

// withPreparedSite lets prepare change the settings first.
func withPreparedSite(t *testing.T, prepare, test func(*site)) {
	nodetest.Simulate(t, func(t *testing.T) {
		s := &site{T: t, settings: nodetest.Settings(t, 1), otherSettings: nodetest.Settings(t, 1)}
		warnings := slog.NewTextHandler(&s.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})
		s.log = slog.New(slog.NewMultiHandler(nodetest.Logger(t, "site").Handler(), warnings))
		token := filepath.Join(t.TempDir(), "token")
		s.must(os.WriteFile(token, []byte("a secret of both sites\n"), 0o600))
		addresses := nodetest.Addresses(t, 3)
		s.settings.AMQP = addresses[0]
		s.settings.Link = addresses[1]
		s.settings.LinkServeTokenFile = token
		s.settings.LinkFenceTokenFile = token
		s.otherSettings.AMQP = addresses[2]
		s.otherSettings.LinkSource = s.settings.Link
		s.otherSettings.LinkTokenFile = token
		s.otherSettings.Standby = true
		prepare(s)
		s.n = s.start(s.settings)
		s.startSidecar(sidecar.Options{})
		test(s)
		if text := s.warnings.String(); strings.Contains(text, "panic") {
			t.Error(text)
		}
	})
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) start(c config.Config) *node.Node {
	c.DiskFreeMin = config.Default().DiskFreeMin
	o := launch.Options(s.T, c)
	o.Logger = s.log.With("process", c.AMQP)
	o.Gauges = nodetest.FullMemoryWhile(s.alarm.Load)
	n := nodetest.Start(s.T, node.Start, o)
	nodetest.Ready(s.T, n)
	return n
}

// startSidecar starts the sidecar that later clients use. By default it knows only the first node.
func (s *site) startSidecar(o sidecar.Options) {
	s.relay = &relay{}
	if o.URLs == nil {
		o.URLs = []string{s.settings.AMQP}
	}
	if o.DialContext == nil {
		o.DialContext = s.relay.dial
	}
	o.Logger = s.log.With("process", "sidecar")
	started, err := sidecar.New(o)
	s.must(err)
	l, err := nodetest.Host().Network.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	go started.Serve(l) //nolint:errcheck // clients would fail
	s.Cleanup(func() { kill(started) })
	s.sidecar = started
	s.address = l.Addr().String()
}

// kill ends a sidecar without waiting for anything.
func kill(s *sidecar.Sidecar) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Shutdown(ctx)
}

func (s *site) direct() string { return nodetest.Address(s.n, "amqp") }

func (s *site) connect(address string) net.Conn {
	nc, err := nodetest.Connect("tcp", address)
	s.must(err)
	s.Cleanup(func() { _ = nc.Close() })
	return nc
}

func (s *site) setAlarm(on bool) {
	s.alarm.Store(on)
	nodetest.Eventually(s.T, "the alarm changes", func() bool { return on == (s.n.Broker().Flow().All() != "") })
}

func (s *site) addStandby(synchronous bool) {
	nodetest.Call(s.T, s.n, "PUT", "/api/global-parameters/"+api.ModeParameter, `{"value":{"link-confirm":"async"}}`, 201)
	s.standby = s.start(s.otherSettings)
	if synchronous {
		nodetest.Call(s.T, s.n, "PUT", "/api/policies/%2F/sync",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync"}}`, 201)
	}
	time.Sleep(8 * time.Second)
}

func (s *site) restart() {
	nodetest.Stop(s.T, s.n)
	s.n = s.start(s.settings)
}

func (s *site) move() {
	before, _ := s.n.VhostHome("/")
	nodetest.Call(s.T, s.n, "POST", "/api/vhosts/%2F/move", fmt.Sprintf(`{"to_group":%d}`, 3-before.Group), 204)
	nodetest.Eventually(s.T, "the vhost has moved", func() bool {
		v, _ := s.n.Accounts().Vhost("/")
		return v.Group != before.Group && !v.Relocation.Moving
	})
}

func (s *site) switchOver() {
	_, err := s.standby.Site().Switchover(s.Context(), api.Switchover{DrainSeconds: 5})
	s.must(err)
	s.n = s.standby
}

// failOver promotes the standby, which gets no entry after meanwhile has begun.
func (s *site) failOver(meanwhile func()) {
	nodetest.Stop(s.T, s.standby)
	meanwhile()
	nodetest.Stop(s.T, s.n)
	s.n = s.start(s.otherSettings)
	nodetest.Call(s.T, s.n, "POST", "/api/link/promote?force=true", "", 200)
}
