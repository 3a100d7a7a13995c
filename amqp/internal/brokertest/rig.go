package brokertest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// Local is the host at which an application finds the sidecar. Both run on the host "pod".
const Local = "127.0.0.1"

// Rig has a sidecar that knows the hosts one, two and three. The primary serves at the first.
type Rig struct {
	*testing.T
	Network *simnet.Network
	Sidecar *sidecar.Sidecar
	Primary *Site

	log    *slog.Logger
	mu     sync.Mutex
	logged strings.Builder
}

// Must returns a value, and panics after an error.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Run runs a test in simulated time. It completes the sidecar's options.
func Run(t *testing.T, o sidecar.Options, test func(*Rig)) {
	t.Helper()
	replay.Test(t, func(t *testing.T) {
		r := &Rig{T: t, Network: simnet.New(time.Millisecond)}
		r.log = slog.New(slog.NewTextHandler(r, nil))
		t.Cleanup(func() {
			r.Network.Host("pod").Crash()
			time.Sleep(time.Minute) // the last goroutines notice their closed connections
			if log := r.Log(); t.Failed() || strings.Contains(log, "panic") {
				t.Error(log)
			}
		})
		r.Primary = r.Found("first", "one")
		o.URLs, o.DialContext, o.Logger = []string{"one", "two", "three"}, r.Network.Host("pod").DialContext, r.log
		r.Sidecar = Must(sidecar.New(o))
		go r.Sidecar.Serve(Must(r.Network.Host("pod").Listen("tcp", ":5672"))) //nolint:errcheck // clients would fail
		t.Cleanup(func() { _ = r.Sidecar.Shutdown(t.Context()) })
		test(r)
	})
}

// Write takes the log of the sidecar and the sites.
func (r *Rig) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logged.Write(b)
}

// Log returns that log.
func (r *Rig) Log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logged.String()
}

// Dial connects an application to a host.
func (r *Rig) Dial(host string) net.Conn {
	return Must(r.Network.Host("pod").DialContext(context.Background(), "tcp", host+":5672"))
}

// Connect opens a connection of AMQP 0-9-1.
func (r *Rig) Connect(host, password string) (*client.Connection, error) {
	login := []client.Authentication{&client.PlainAuth{Username: "ann", Password: password}}
	return client.Open(r.Dial(host), client.Config{SASL: login, Vhost: "/", Heartbeat: 10 * time.Second})
}

// Channel opens a connection with one channel.
func (r *Rig) Channel(host string) *client.Channel {
	return Must(Must(r.Connect(host, "secret")).Channel())
}

// FailOver crashes the primary, and promotes its standby at the host two.
func (r *Rig) FailOver() *Site {
	r.Primary.Crash()
	next := r.Primary.Promote()
	next.Serve("two")
	return next
}

// Faults are those that no application may notice.
var Faults = map[string]func(*Rig){
	"a reset":    func(r *Rig) { r.Network.Reset("pod", "one") },
	"a stall":    func(r *Rig) { time.AfterFunc(4*time.Second, r.Network.Cut("one", "pod")) },
	"a failover": func(r *Rig) { r.FailOver() },
}

// Program is an application. It says all that it observes, and then closes its connection.
type Program func(r *Rig, host string, say func(...any))

// Interrupt runs a program behind the sidecar once for each fault and each multiple of an interval at which that can strike.
// The program must observe the same as with a direct connection. A packet takes a millisecond.
func (p Program) Interrupt(t *testing.T, interval time.Duration) {
	var want string
	var took time.Duration
	Run(t, sidecar.Options{}, func(r *Rig) { want, took = p.observe(r, "one") })
	for name, fault := range Faults {
		for at := time.Millisecond / 2; at < took+10*time.Millisecond && !t.Failed(); at += interval {
			Run(t, sidecar.Options{}, func(r *Rig) {
				defer time.AfterFunc(at, func() { fault(r) }).Stop()
				if got, _ := p.observe(r, Local); got != want {
					r.Errorf("with %s after %v, the program has observed\n%s\nand directly\n%s", name, at, got, want)
				}
				err := r.Sidecar.Drain(r.Context())
				x := r.Sidecar.Stats()
				if err != nil || x != (sidecar.Stats{Failovers: x.Failovers, Resumes: x.Resumes, Paused: x.Paused}) {
					r.Errorf("with %s after %v, the sidecar has ended with %+v: %v", name, at, x, err)
				}
			})
		}
	}
}

func (p Program) observe(r *Rig, host string) (observed string, took time.Duration) {
	began := time.Now()
	defer time.AfterFunc(time.Minute, r.Network.Host("pod").Crash).Stop() // ends a program that waits in vain
	p(r, host, func(values ...any) { observed += fmt.Sprintln(values...) })
	return observed, time.Since(began)
}
