package bridge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core/message"
)

// The components of federation's parameters.
const (
	ComponentUpstream    = "federation-upstream"
	ComponentUpstreamSet = "federation-upstream-set"
)

// The components of the links that policies make of them: no parameters have these.
const (
	LinkOfExchange = "federated exchange"
	LinkOfQueue    = "federated queue"
)

// internalPrefix begins the names of what federation declares at upstreams. That is never federated
// itself.
const internalPrefix = "federation: "

const (
	headerReceived = "x-received-from" // of messages: the brokers that they came through, the last one first
	headerBound    = "x-bound-from"    // of bindings, likewise
)

// upstream is what a federation-upstream says.
type upstream struct {
	places      []place
	exchange    string // "" for that of the same name
	queue       string // likewise
	consumerTag string
	prefetch    int
	delay       time.Duration
	maxHops     int
	arguments   amqp.Table // of the queue at the upstream
	ackMode     string
	leaves      bool // what it has declared, when it ends
}

// sharedKeys are those that the members of a set may have, too.
var sharedKeys = []string{
	"exchange", "queue", "consumer-tag", "prefetch-count", "reconnect-delay", "max-hops",
	"expires", "message-ttl", "ack-mode", "trust-user-id",
	"queue-type", "resource-cleanup-mode", "bind-nowait", "channel-use-mode", "ha-policy",
}

func (x *definition) upstream() *upstream {
	u := &upstream{
		exchange:    x.text("exchange"),
		queue:       x.text("queue"),
		consumerTag: x.text("consumer-tag"),
		prefetch:    x.prefetch("prefetch-count"),
		maxHops:     x.number(1, "max-hops"),
		delay:       time.Duration(x.number(int(reconnectDelay/time.Second), "reconnect-delay")) * time.Second,
		ackMode:     x.choice("ack-mode", onConfirm, onPublish, noAck),
		leaves:      x.choice("resource-cleanup-mode", "default", "never") == "never",
		arguments:   amqp.Table{"x-internal-purpose": "federation"},
	}
	for key, argument := range map[string]string{"expires": "x-expires", "message-ttl": "x-message-ttl"} {
		if x.has(key) {
			u.arguments[argument] = int64(x.number(0, key))
		}
	}
	if kind := x.choice("queue-type", "classic", "quorum"); x.has("queue-type") {
		u.arguments["x-queue-type"] = kind
	}
	x.flag("trust-user-id")
	x.flag("bind-nowait")
	x.choice("channel-use-mode", "multiple", "single")
	x.text("ha-policy")
	return u
}

func readUpstream(name string, value []byte) (*upstream, error) {
	x, err := read(value)
	if err != nil {
		return nil, err
	}
	u := x.upstream()
	u.places = x.places("uri", name, amqp091)
	return u, x.err(name, append([]string{"uri"}, sharedKeys...))
}

func checkSet(name string, value []byte) error {
	var members []json.RawMessage
	if json.Unmarshal(value, &members) != nil || members == nil {
		return errors.New(`the value must be a list like [{"upstream": "NAME"}]`)
	}
	var errs []error
	for _, m := range members {
		x, err := read(m)
		if err != nil {
			return err
		}
		x.upstream()
		if x.text("upstream"); !x.has("upstream") {
			x.fault("Key %q not found in %s", "upstream", name)
		}
		errs = append(errs, x.err(name, append([]string{"upstream"}, sharedKeys...)))
	}
	return errors.Join(errs...)
}

// federation is a link at work.
type federation struct {
	*upstream
	name, resource string
	queues         bool
}

func readLink(b *Bridge) (*federation, error) {
	var l link
	if err := json.Unmarshal([]byte(b.Value), &l); err != nil {
		return nil, err
	}
	if l.Refusal != "" {
		return nil, errors.New(l.Refusal)
	}
	definition, _ := json.Marshal(l.Definition)
	u, err := readUpstream(l.Upstream, definition)
	if err != nil {
		return nil, err
	}
	return &federation{upstream: u, name: l.Upstream, resource: l.Resource, queues: b.Component == LinkOfQueue}, nil
}

func (l *federation) retries() time.Duration { return l.delay }

func (l *federation) run(ctx context.Context, w *worker, attempt int) error {
	at := l.places[attempt%len(l.places)]
	if l.queues {
		return l.runQueue(ctx, w, at)
	}
	return l.runExchange(ctx, w, at)
}

// runExchange has the upstream keep what is published there and wanted here in a queue of its own,
// and draws that.
func (l *federation) runExchange(ctx context.Context, w *worker, at place) error {
	far := cmp.Or(l.exchange, l.resource)
	w.between(End{
		Protocol: amqp091,
		URI:      at.written,
		Exchange: far,
		Upstream: l.name,
	}, End{Protocol: amqp091, URI: "amqp:///", Exchange: l.resource})
	to := l.outlet(w, &terminus{exchange: &l.resource})
	if err := to.connect(ctx); err != nil {
		return err
	}
	defer to.part(ctx)
	c, err := w.s.world.open(ctx, at, w.as(session{}))
	if err != nil {
		return fmt.Errorf("upstream '%s': %w", l.name, err)
	}
	cluster, _ := c.conn.Properties["cluster_name"].(string)
	b := &binder{
		look: w.s.o.Look, vhost: w.bridge.Vhost, here: l.resource, there: far, maxHops: l.maxHops, bound: map[string]Binding{},
		cluster: w.s.o.Cluster(), upstream: cluster, upstreamVhost: at.vhostOr(w.bridge.Vhost),
		queue: name255(fmt.Sprintf("%s%s -> %s:%s:%s", internalPrefix, far, w.s.o.Cluster(), w.bridge.Vhost, l.resource)),
	}
	defer func() {
		if errors.Is(context.Cause(ctx), errRemoved) && !l.leaves {
			_, _ = c.QueueDelete(b.queue, false, false, false)
			_ = c.ExchangeDelete(b.exchange, false, false)
		}
		c.leave()
	}()
	if err := b.declare(c, l.arguments); err != nil {
		return fmt.Errorf("upstream '%s': %w", l.name, err)
	}
	s, err := l.consume(ctx, w, at, &terminus{queue: b.queue, predeclared: true, consumerTag: l.consumerTag})
	if err != nil {
		return err
	}
	defer part(ctx, s)
	binding, stop := context.WithCancel(ctx)
	defer stop()
	go contain(ctx, func() { b.keep(binding, c, s.fail) })
	w.say(Running, "")
	r := l.newRun(w, at, s, to, far)
	r.skip = b.seen
	return r.move(ctx)
}

func (l *federation) outlet(w *worker, to *terminus) *outlet {
	return w.outlet(l.delay, 0, func(ctx context.Context, _ int) (destination, error) {
		return w.destination(ctx, place{}, to, l.prefetch)
	})
}

func (l *federation) consume(ctx context.Context, w *worker, at place, from *terminus) (*source091, error) {
	s, err := w.s.world.consumer091(ctx, at, from, w.as(session{w.id("from"), keepDeliveries, "any"}), l.prefetch, nil)
	if err != nil {
		return nil, fmt.Errorf("upstream '%s': %w", l.name, err)
	}
	return s, nil
}

// newRun returns a run whose messages say through which broker they came.
func (l *federation) newRun(w *worker, at place, from *source091, to *outlet, exchange string) *run {
	uri := at.String()
	vhost := at.vhostOr(w.bridge.Vhost)
	change := func(m *parcel) {
		m.keepUser(w.bridge.User)
		m.prepend(headerReceived, amqp.Table{
			"uri":          uri,
			"exchange":     exchange,
			"redelivered":  m.redelivered,
			"cluster-name": from.cluster,
			"vhost":        vhost,
		})
	}
	return &run{
		from: from, to: to, ackMode: l.ackMode, prefetch: l.prefetch, left: never, counts: &w.counts,
		prepare: func(m *parcel) { m.change091 = change }, setAside: w.setAside(at),
	}
}

// runQueue draws from the upstream's queue while a consumer here has nothing to do.
func (l *federation) runQueue(ctx context.Context, w *worker, at place) error {
	far := cmp.Or(l.queue, l.resource)
	w.between(End{
		Protocol: amqp091,
		URI:      at.written,
		Queue:    far,
		Upstream: l.name,
	}, End{Protocol: amqp091, URI: "amqp:///", Queue: l.resource})
	mood := func() Mood {
		switch d := w.s.o.Look.Queue(w.bridge.Vhost, l.resource); {
		case d.Consumers == 0:
			return Leave
		case d.Ready > 0 || d.Waiting == 0:
			return Wait
		}
		return Draw
	}
	for {
		w.say(Running, "")
		for mood() != Draw {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(lookAgain):
			}
		}
		if err := l.drawQueue(ctx, w, at, far, mood); err != nil && !errors.Is(err, errDone) {
			return err
		}
	}
}

func (l *federation) drawQueue(ctx context.Context, w *worker, at place, far string, mood func() Mood) error {
	to := l.outlet(w, &terminus{queue: l.resource, predeclared: true})
	if err := to.connect(ctx); err != nil {
		return err
	}
	defer to.part(ctx)
	s, err := l.consume(ctx, w, at, &terminus{
		queue:        far,
		consumerTag:  l.consumerTag,
		consumerArgs: amqp.Table{argumentPriority: int32(-1)},
	})
	if err != nil {
		return err
	}
	defer s.leave()
	r := l.newRun(w, at, s, to, "")
	r.mood = mood
	return r.move(ctx)
}

// name255 cuts a name to what AMQP allows, from the left: the end tells it from others.
func name255(name string) string {
	if over := len(name) - 250; over > 0 {
		return internalPrefix + name[len(internalPrefix)+over:]
	}
	return name
}

// Binding is one of an exchange here.
type Binding struct {
	Destination, Key string
	Arguments        amqp.Table
}

// id tells bindings apart that differ at the upstream.
func (b *Binding) id() string {
	text, _ := json.Marshal(b.Arguments)
	return b.Key + "\x00" + string(text)
}

// Exchange is one here.
type Exchange struct {
	Kind                string
	Durable, AutoDelete bool
	Arguments           amqp.Table
}

// Demand is the state of a federated queue. Consumers of a negative priority do not count: they are
// the links of other brokers, and two links would keep each other drawing for ever.
type Demand struct {
	Ready     int // messages
	Consumers int
	Waiting   int // consumers with credit for another message
}

// Look shows what there is in this cluster.
type Look struct {
	Queue    func(vhost, name string) Demand
	Exchange func(vhost, name string) (Exchange, error)
	Bindings func(vhost, exchange string) ([]Binding, error)
}

// binder keeps an upstream's exchange bound as the one here is.
type binder struct {
	look                             Look
	vhost, here, there               string
	cluster, upstream, upstreamVhost string
	maxHops                          int
	queue, exchange                  string // what it has declared there
	bound                            map[string]Binding
}

// declare makes exchange and queue at the upstream. Of two names for the exchange it takes the one
// that is free, and deletes the other when all is bound: so bindings of before are gone, and no
// message is missed.
func (b *binder) declare(c *client, arguments amqp.Table) error {
	ch, err := c.conn.Channel()
	if err != nil {
		return err
	}
	if ch.ExchangeDeclarePassive(b.there, "direct", false, false, false, false, nil) != nil {
		x, err := b.look.Exchange(b.vhost, b.here)
		if err != nil {
			return err
		}
		if err := c.ExchangeDeclare(b.there, x.Kind, x.Durable, x.AutoDelete, false, false, x.Arguments); err != nil {
			return err
		}
		if ch, err = c.conn.Channel(); err != nil {
			return err
		}
	}
	old := b.queue + " A"
	if b.exchange = b.queue + " B"; ch.ExchangeDeclarePassive(old, "fanout", true, true, true, false, nil) != nil {
		b.exchange, old = old, b.exchange
	} else if err := ch.Close(); err != nil {
		return err
	}
	if _, err := c.QueueDeclare(b.queue, true, false, false, false, arguments); err != nil {
		return err
	}
	if err := c.ExchangeDelete(b.exchange, false, false); err != nil { // left by an attempt that did not come to its end
		return err
	}
	if err := c.ExchangeDeclare(b.exchange, "fanout", true, true, true, false, amqp.Table{"x-internal-purpose": "federation"}); err != nil {
		return err
	}
	if err := c.QueueBind(b.queue, "", b.exchange, false, nil); err != nil {
		return err
	}
	if err := b.adjust(c.Channel); err != nil {
		return err
	}
	return c.ExchangeDelete(old, false, false)
}

// adjust binds and unbinds what has changed here.
func (b *binder) adjust(ch *amqp.Channel) error {
	bindings, err := b.look.Bindings(b.vhost, b.here)
	if err != nil {
		return err
	}
	wanted := map[string]Binding{}
	for _, x := range bindings {
		if x, goes := b.passed(x); goes {
			wanted[x.id()] = x
		}
	}
	for id, x := range wanted {
		if _, there := b.bound[id]; !there {
			if err := ch.ExchangeBind(b.exchange, x.Key, b.there, false, x.Arguments); err != nil {
				return err
			}
			b.bound[id] = x
		}
	}
	for id, x := range b.bound {
		if _, still := wanted[id]; !still {
			if err := ch.ExchangeUnbind(b.exchange, x.Key, b.there, false, x.Arguments); err != nil {
				return err
			}
			delete(b.bound, id)
		}
	}
	return nil
}

// passed is a binding as the upstream gets it, if messages could come as far as it goes: it counts
// down from the fewest hops on its way.
func (b *binder) passed(x Binding) (Binding, bool) {
	before, _ := x.Arguments[headerBound].([]any)
	hops := b.maxHops
	if len(before) > 0 {
		last, _ := before[0].(amqp.Table)
		hops = min(hops, integer(last["hops"])-1)
	} else if strings.HasPrefix(x.Destination, internalPrefix) {
		return x, false
	}
	if hops <= 0 || hasCluster(before, b.upstream, b.upstreamVhost) {
		return x, false
	}
	arguments := amqp.Table{}
	for key, v := range x.Arguments {
		arguments[key] = v
	}
	by := amqp.Table{"cluster-name": b.cluster, "vhost": b.vhost, "exchange": b.vhost + ":" + b.here, "hops": int16(hops)}
	arguments[headerBound] = append([]any{by}, before...)
	return Binding{Key: x.Key, Arguments: arguments}, true
}

func integer(v any) int {
	switch v := v.(type) {
	case int16:
		return int(v)
	case int32:
		return int(v)
	case int64:
		return int(v)
	case byte:
		return int(v)
	}
	return 0
}

// hasCluster says whether a header names a vhost of a cluster.
func hasCluster(header []any, cluster, vhost string) bool {
	return slices.ContainsFunc(header, func(v any) bool {
		t, _ := v.(amqp.Table)
		in, there := t["vhost"]
		return t["cluster-name"] == cluster && (!there || in == vhost)
	})
}

// seen says whether a message is to go no further: it was here, or has come through as many brokers
// as it may.
func (b *binder) seen(m *parcel) bool {
	by, _ := m.header(headerReceived).([]any)
	for i, hop := range by {
		t, _ := hop.(message.Table)
		named := amqp.Table{"cluster-name": field[string](t, "cluster-name")}
		if vhost := field[string](t, "vhost"); vhost != "" {
			named["vhost"] = vhost
		}
		by[i] = named
	}
	return len(by) >= b.maxHops || hasCluster(by, b.cluster, b.vhost)
}

// keep adjusts the upstream's bindings until ctx ends.
func (b *binder) keep(ctx context.Context, c *client, stop context.CancelCauseFunc) {
	ch, err := c.conn.Channel()
	for err == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(lookEvery / 2):
			err = b.adjust(ch)
		}
	}
	stop(fmt.Errorf("upstream: %w", err))
}
