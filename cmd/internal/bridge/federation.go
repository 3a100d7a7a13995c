package bridge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/topic"
)

// The component names under which vhost parameters store federation upstreams and upstream sets.
const (
	ComponentUpstream    = "federation-upstream"
	ComponentUpstreamSet = "federation-upstream-set"
)

// The component names of federation links. Links are derived from policies, so no stored parameter
// has these components.
const (
	LinkOfExchange = "federated exchange"
	LinkOfQueue    = "federated queue"
)

// internalPrefix begins the names of the exchanges and queues that federation declares at
// upstreams. Those are never federated themselves.
const internalPrefix = "federation: "

const (
	headerReceived = "x-received-from" // lists the brokers that a message has passed, newest first
	headerBound    = "x-bound-from"    // lists the brokers that a binding has passed, newest first
)

// upstream is a parsed federation-upstream parameter.
type upstream struct {
	places      []place
	exchange    string // "" means the local exchange's name
	queue       string // "" means the local queue's name
	consumerTag string
	prefetch    int
	delay       time.Duration
	maxHops     int
	arguments   amqp.Table // for declaring the link's queue at the upstream
	ackMode     string
	leaves      bool // keep the link's exchange and queue at the upstream when the link ends
}

// sharedKeys are the keys that are valid both in an upstream and in a member of an upstream set.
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
		x.text("upstream")
		if !x.has("upstream") {
			x.fault("Key %q not found in %s", "upstream", name)
		}
		errs = append(errs, x.err(name, append([]string{"upstream"}, sharedKeys...)))
	}
	return errors.Join(errs...)
}

// federation is the job that runs one federation link.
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

// runExchange federates an exchange. It declares a queue at the upstream that collects the messages
// matching the local bindings, and consumes from that queue.
func (l *federation) runExchange(ctx context.Context, w *worker, at place) error {
	far := cmp.Or(l.exchange, l.resource)
	w.between(End{
		Protocol: amqp091,
		URI:      at.written,
		Exchange: far,
		Upstream: l.name,
	}, End{Protocol: amqp091, URI: "amqp:///", Exchange: l.resource})
	to := l.outlet(w, &terminus{exchange: &l.resource, presettled: l.ackMode != onConfirm})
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
	w.setState(Running, "")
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

// newRun returns the loop that moves a federation link's messages. It adds the upstream to each
// message's x-received-from header.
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

// runQueue federates a queue. It consumes from the upstream's queue while a local consumer is idle.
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
		w.setState(Running, "")
		for mood() != Draw {
			if !task.Sleep(ctx, idleInterval) {
				return context.Cause(ctx)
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

// name255 shortens a name to fit AMQP's limit of 255 bytes. It drops the start, because the end
// is the distinctive part.
func name255(name string) string {
	if over := len(name) - 250; over > 0 {
		return internalPrefix + name[len(internalPrefix)+over:]
	}
	return name
}

// Binding is a binding of a local exchange.
type Binding struct {
	Destination, Key string
	Arguments        amqp.Table
}

// id returns a key that is equal for bindings that become the same binding at the upstream.
func (b *Binding) id() string {
	text, _ := json.Marshal(b.Arguments)
	return b.Key + "\x00" + string(text)
}

// Exchange has the properties of a local exchange.
type Exchange struct {
	Kind                string
	Durable, AutoDelete bool
	Arguments           amqp.Table
}

// Demand is the state of a federated queue. Consumers with a negative priority do not count: they
// are other brokers' links, and two links would pass messages back and forth forever.
type Demand struct {
	Ready     int // messages
	Consumers int
	Waiting   int // consumers with credit for another message
}

// Look gives federation links read access to this cluster's queues, exchanges and bindings.
type Look struct {
	Queue    func(vhost, name string) Demand
	Exchange func(vhost, name string) (Exchange, error)
	Bindings func(vhost, exchange string) ([]Binding, error)
}

// binder mirrors the bindings of a local exchange at an upstream.
type binder struct {
	look                             Look
	vhost, here, there               string
	cluster, upstream, upstreamVhost string
	maxHops                          int
	queue, exchange                  string // the names that the binder has declared at the upstream
	bound                            map[string]Binding
}

// declare creates the link's exchange and queue at the upstream. The exchange alternates between
// two names: declare uses the free one, and deletes the other once all bindings exist. This removes
// stale bindings without missing a message.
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
	if err := c.ExchangeDelete(b.exchange, false, false); err != nil { // an interrupted attempt may have left it behind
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

// adjust applies changes of the local bindings to the upstream.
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

// passed returns a binding as it is propagated to the upstream, or false if it must not be
// propagated. Its hop count is one less than at the previous broker, and at most maxHops.
func (b *binder) passed(x Binding) (Binding, bool) {
	before, _ := x.Arguments[headerBound].([]any)
	hops := b.maxHops
	if len(before) > 0 {
		last, _ := before[0].(amqp.Table)
		hops = min(hops, integer(last["hops"])-1)
	} else if strings.HasPrefix(x.Destination, internalPrefix) {
		return x, false
	}
	tooLong := len(x.Key) > topic.KeyBytesMax // the key of a long MQTT filter, which AMQP cannot carry
	if hops <= 0 || tooLong || hasCluster(before, b.upstream, b.upstreamVhost) {
		return x, false
	}
	arguments := amqp.Table{}
	maps.Copy(arguments, x.Arguments)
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

// hasCluster reports whether a header's list of hops contains the given cluster and vhost.
func hasCluster(header []any, cluster, vhost string) bool {
	return slices.ContainsFunc(header, func(v any) bool {
		t, _ := v.(amqp.Table)
		in, there := t["vhost"]
		return t["cluster-name"] == cluster && (!there || in == vhost)
	})
}

// seen reports whether a message must be dropped, because it has already passed through this vhost
// or has reached the hop limit.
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

// keep copies changes of the local exchange's bindings to the upstream until ctx ends.
func (b *binder) keep(ctx context.Context, c *client, stop context.CancelCauseFunc) {
	ch, err := c.conn.Channel()
	for err == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pollInterval / 2):
			err = b.adjust(ch)
		}
	}
	stop(fmt.Errorf("upstream: %w", err))
}

// ClientValue converts a field table's value to the type that the AMQP client library uses.
func ClientValue(value any) any {
	switch v := value.(type) {
	case message.Table:
		t := amqp.Table{}
		for _, f := range v {
			t[f.Key] = ClientValue(f.Value)
		}
		return t
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = ClientValue(v[i])
		}
		return list
	case message.Timestamp:
		return time.Unix(int64(v), 0)
	case message.Decimal:
		return amqp.Decimal{Scale: v.Scale, Value: v.Value}
	}
	return value
}
