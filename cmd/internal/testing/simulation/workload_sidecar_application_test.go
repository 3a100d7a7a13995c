package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/internal/task"
)

// sidecarApplication is a vhost with one publisher and its receivers, which connect through sidecars.
type sidecarApplication struct {
	onceLedger
	setup    *application
	random   *rand.Rand // for the choices at its start
	queues   []string   // these must be empty in the end
	sidecars []listeningSidecar
	programs []*program // without the publisher
}

// listeningSidecar is a sidecar on a socket of the clients' host. Sidecar.Dial has no buffer, and a client library
// that waits for it holds a mutex, which stops simulated time.
type listeningSidecar struct {
	*sidecar.Sidecar
	socket string
}

// program is a client without reconnect code, timeouts or message ids. A supervisor restarts it when it ends.
type program struct {
	name             string
	run              func(*program) error
	seesOnlyConfirms bool // once its channel is set up
	connectsOften    bool
	declares         bool // each burst has a new exchange

	*amqp.Channel
	conn         *amqp.Connection
	socket       net.Conn // of conn
	ledger       *onceLedger
	random       *rand.Rand
	ctx          context.Context
	cancel       context.CancelFunc
	hasConnected atomic.Bool
	ended        chan struct{}
}

func newSidecarApplication(w *World, name string) *sidecarApplication {
	setup := newApplication(w, name)
	delay := Pick(w.Random("distance of the clients"), []time.Duration{localDelay, 5 * time.Millisecond, 25 * time.Millisecond})
	for _, n := range w.Nodes() { // so that faults meet frames on their way
		w.Network.SetDelay("clients", n.Name, delay)
		w.Network.SetDelay(n.Name, "clients", delay)
	}
	return &sidecarApplication{onceLedger: onceLedger{world: w, name: name, class: setup.vhost.Class}, setup: setup, random: setup.random}
}

func (a *sidecarApplication) addQueue(name string, arguments amqp.Table) {
	a.setup.declare(name, arguments)
	a.queues = append(a.queues, name)
}

// anySidecar returns an existing sidecar, or a new one that knows one node of either site.
func (a *sidecarApplication) anySidecar() listeningSidecar {
	if len(a.sidecars) > 0 && a.random.IntN(2) == 0 {
		return Pick(a.random, a.sidecars)
	}
	s := Pick(a.random, a.world.Nodes()).startSidecar(fmt.Sprintf("%s-%d", a.name, len(a.sidecars)+1))
	a.sidecars = append(a.sidecars, s)
	return s
}

// startSidecar starts a sidecar that knows only this node.
func (n *Node) startSidecar(name string) listeningSidecar {
	w := n.world
	log := journalWriter{w, "sidecar " + name}
	w.Eventf("%s knows %s", log.source, n.Name)
	s, err := sidecar.New(sidecar.Options{
		URLs:        []string{n.Name + amqpPort},
		DialContext: w.dialAsClient,
		Logger:      slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{ReplaceAttr: withoutTime})),
	})
	w.Must("start a sidecar", err)
	socket := "/run/" + name
	l, err := w.Clients.Listen("unix", socket)
	w.Must("listen for applications", err)
	w.running.Go(func() { _ = s.Serve(l) }) // it ends with the listener
	w.Cleanup(func() {
		_ = l.Close()
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = s.Shutdown(ctx) // only a failed run still has connections
	})
	return listeningSidecar{s, socket}
}

func (a *sidecarApplication) startReceiver(name string, prefetch int, run func(*program) error) {
	a.addReceiver(name)
	p := &program{name: name, run: func(p *program) error {
		if err := p.Qos(prefetch, 0, false); err != nil {
			return err
		}
		return run(p)
	}}
	a.programs = append(a.programs, p)
	a.start(p)
}

func (a *sidecarApplication) startPublisher(p *program) {
	a.publisher = p
	a.start(p)
}

func (a *sidecarApplication) start(p *program) {
	w := a.world
	s := a.anySidecar()
	p.ledger = &a.onceLedger
	p.random = w.Random(a.name + " " + p.name)
	p.ended = make(chan struct{})
	p.ctx, p.cancel = context.WithCancel(context.Background())
	w.Cleanup(p.cancel)
	w.running.Go(func() {
		defer close(p.ended)
		for again := true; again; again = p.pause(3 * time.Second) {
			if c := p.runOnce(s); c.err != nil {
				a.noteClose(c)
			}
		}
	})
	w.Await("the "+p.name+" of /"+a.name+" has connected", func() error {
		if !p.hasConnected.Load() {
			return errDisconnected
		}
		return nil
	})
}

// runOnce runs the program on one connection.
func (p *program) runOnce(s listeningSidecar) (c connectionEnd) {
	dial := func(_, _ string) (_ net.Conn, err error) {
		p.socket, err = p.ledger.world.Clients.DialContext(context.Background(), "unix", s.socket)
		return p.socket, err
	}
	c = connectionEnd{program: p, dialed: time.Now()}
	conn, err := amqp.DialConfig("amqp://sidecar/"+p.ledger.name, amqp.Config{
		Dial: dial, FrameSize: smallFrameBytes, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}},
	})
	if err != nil {
		c.err = err
		return c
	}
	p.conn = conn
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	p.Channel, err = conn.Channel()
	c.opened = time.Now()
	if err == nil {
		p.hasConnected.Store(true)
		p.ledger.noteStart(p)
		err = p.run(p)
	}
	closeErr := conn.Close()
	c.err = cmp.Or(err, closeErr)
	if why := <-closed; why != nil {
		c.err = why
	}
	return c
}

// pause waits for a random time, and reports false if the program has to end.
func (p *program) pause(limit time.Duration) bool {
	return task.Sleep(p.ctx, Between(p.random, 0, limit))
}

func (p *program) stop() {
	p.cancel()
	nextFrom(p.ledger.world, "the end of the "+p.name, p.ended)
}

func (a *sidecarApplication) resumes() (sum int) {
	for _, s := range a.sidecars {
		sum += int(s.Stats().Resumes)
	}
	return sum
}

// Groups implements confined.
func (a *sidecarApplication) Groups() []uint64 { return a.setup.Groups() }

// Finish implements Clients.
func (a *sidecarApplication) Finish() {
	w := a.world
	a.publisher.stop()
	w.Await("all messages of /"+a.name+" have arrived", func() error {
		if missing := a.missing(); len(missing) > 0 {
			return fmt.Errorf("the messages %v are missing", missing)
		}
		return nil
	})
	w.Await("the queues and sidecars of /"+a.name+" are empty", a.checkEmpty)
	for _, p := range a.programs {
		p.stop()
	}
	a.check()
	w.Eventf("/%s has had %d messages, %d resumes and %d closes", a.name, len(a.outcomes), a.resumes(), len(a.closes))
}

// checkEmpty returns nil if every message is acknowledged, and the publisher's input is freed.
func (a *sidecarApplication) checkEmpty() (all error) {
	const pollsBytes = 1 << 10
	for _, s := range a.sidecars {
		if kept := s.Stats().BufferedBytes; kept > pollsBytes {
			return fmt.Errorf("a sidecar keeps %d bytes", kept)
		}
	}
	for _, name := range a.queues {
		var queue struct{ Messages int }
		all = errors.Join(all, a.world.Operator.Get(primaryNodes(a.world)[0], "/api/queues/"+a.name+"/"+name, &queue))
		if queue.Messages > 0 {
			return fmt.Errorf("the queue %s has %d messages", name, queue.Messages)
		}
	}
	return all
}
