//go:build interop

package mosquitto

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	hour        = 3600 // seconds; no program runs that long
	sharePrefix = "$share/"
	// sharedIdentifiers is the lowest subscription identifier of a shared subscription.
	sharedIdentifiers = 1000
	// postponedMax limits a program's kept and unfinished messages, so that they fill no window.
	postponedMax = 3
)

// step is an action of one client, and all packets that follow from it.
type step struct {
	text       string
	subscribes bool
	do         func(*run)
}

// device is the generator's view of a client.
type device struct {
	login
	connected bool
	filters   []string        // that the client has ever subscribed to
	options   map[string]byte // by filter; see lastingOptions
	aliases   map[int]string  // the topic aliases of its connection
}

// generator writes a program.
type generator struct {
	*rand.Rand
	steps   []step
	devices []*device
	topics  []string
	serial  int // makes payloads and subscription identifiers unique

	postpones bool // the program has kept and unfinished messages, and no small windows
	postponed int
	waits     int // the number of further steps that may wait for an expiry
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) add(do func(*run), format string, args ...any) {
	g.steps = append(g.steps, step{text: fmt.Sprintf(format, args...), do: do})
}

// act adds a step of a connected client.
func (g *generator) act(d *device, do func(*client), format string, args ...any) {
	g.add(func(r *run) { r.with(d.name, do) }, d.name+" "+format, args...)
}

// generate returns the program of a random seed.
func generate(seed uint64) []step {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.postpones = g.oneIn(2)
	if g.oneIn(4) {
		g.waits = 2
	}
	g.chooseTopics()
	g.open(&device{}, login{name: watcher, clientID: watcher, version: v5, clean: true})
	g.subscribeTo(&device{login: login{name: watcher}}, "", text("#")+octets(2))
	versions := pick(g, []byte{v311}, []byte{v5}, []byte{v311, v5}, []byte{v311, v5, v5})
	for i := range 2 + g.IntN(3) {
		l := login{name: fmt.Sprint("device", i), version: pick(g, versions...)}
		g.devices = append(g.devices, &device{login: l, options: map[string]byte{}})
	}
	if g.oneIn(3) {
		g.startWorkers(versions)
	}
	g.extendTo(g.IntN(50))
	g.addEpisode()
	g.extendTo(55)
	for _, d := range g.devices { // shows the sessions' messages, and the retained ones
		if !d.connected {
			g.connect(d)
		}
	}
	g.subscribeTo(&device{login: login{name: watcher}}, "", text("#")+octets(2))
	return g.steps
}

func (g *generator) extendTo(steps int) {
	for len(g.steps) < steps {
		g.next(pick(g, g.devices...))
	}
}

func (g *generator) next(d *device) {
	switch n := g.IntN(20); {
	case !d.connected && n < 10:
		g.connect(d)
	case !d.connected:
	case n < 9:
		g.publish(d)
	case n < 14:
		g.subscribe(d)
	case n < 15:
		g.unsubscribe(d)
	case n < 16:
		g.connect(d) // a takeover
	case n < 19:
		g.leave(d)
	case g.waits > 0 && d.version == v5:
		g.publishFleeting(d)
	case d.postpones:
		d.postpones = false
		g.act(d, (*client).catchUp, "sends its postponed acknowledgements")
	default:
		g.act(d, func(c *client) { c.send(pingreq, "") }, "pings")
	}
}

// families are sets of topic levels that a broker could confuse: by normalizing them, by turning
// them into routing keys, or by shortening them.
var families = [][]string{
	{"a", "a", "b", "A", "", " ", "\u00e9", "e\u0301", "\ufeffa", "$x"},
	{"a", "a", "a.a", "a.a", "a.", ".", "", "*", "a.*", "$x.a"},
	{"a", "a.a", "*", strings.Repeat("a", 253), strings.Repeat("a", 300), strings.Repeat("a", 300) + ".a", strings.Repeat("\u00e9.", 90)},
}

func (g *generator) chooseTopics() {
	levels := pick(g, families...)
	few := []string{pick(g, levels...), pick(g, levels...), pick(g, levels...)}
	for len(g.topics) < 5 {
		var topic []string
		for range 1 + g.IntN(3) {
			topic = append(topic, pick(g, few...))
		}
		if name := strings.Join(topic, "/"); name != "" {
			g.topics = append(g.topics, name)
		} else {
			few[0] = "a"
		}
	}
}

// filter returns a filter that is derived from a topic, and usually matches it.
func (g *generator) filter() string {
	parts := strings.Split(pick(g, g.topics...), "/")
	for i := range parts {
		if g.oneIn(3) {
			parts[i] = "+"
		}
	}
	if g.oneIn(3) {
		parts = parts[:g.IntN(len(parts)+1)]
		if len(parts) == 1 && strings.HasPrefix(parts[0], "$") { // for $x/#, Mosquitto misses the retained message of $x
			parts = append(parts, "+")
		}
		parts = append(parts, "#")
	}
	return strings.Join(parts, "/")
}

// sharedFilter returns the name of a shared subscription. Its filter does not begin with $, because
// Mosquitto would match nothing.
func (g *generator) sharedFilter(group string) string {
	return sharePrefix + group + "/" + strings.TrimPrefix(g.filter(), "$")
}

func (g *generator) message(word string) message {
	g.serial++
	m := message{topic: pick(g, g.topics...), payload: fmt.Sprint(word, g.serial), qos: byte(g.IntN(3)), retain: g.oneIn(3)}
	for _, property := range []string{
		user("k", "2"),
		octets(payloadFormat, byte(g.IntN(2))),
		octets(messageExpiry) + long(hour),
		octets(contentType) + text(pick(g, "text/plain", "", "t\u00e9xt", strings.Repeat("t", 300))),
		octets(responseTopic) + text(pick(g, "re/ply", "re.ply/*", "/")),
		octets(correlationData) + text(pick(g, "id", "\x00\xff", "urn:uuid:550E8400-e29b-41d4-a716-446655440000")),
		user(pick(g, "k", "", "CC", "x-death", "x-mqtt"), pick(g, "1", "")),
		user("a", "3"),
	} {
		if g.oneIn(4) {
			m.properties += property
		}
	}
	return m
}

func (g *generator) publish(d *device) {
	first := g.message("message")
	switch {
	case g.postpones && g.postponed < postponedMax && g.oneIn(3):
		g.postponed++
		first = g.message(pick(g, kept, unfinished))
		first.qos = max(first.qos, 1)
		first.retain = false
	case g.oneIn(8):
		first.payload = ""
	case g.oneIn(8):
		first.payload += strings.Repeat("\xc3\xa9", 1500)
	}
	messages := []message{first}
	for range pick(g, 0, 0, 0, 2, 12) {
		m := g.message("message")
		m.qos = first.qos // Mosquitto forwards a QoS 2 message only at its PUBREL
		messages = append(messages, m)
	}
	described := fmt.Sprint(messages)
	for i := range messages {
		g.useAlias(d, &messages[i])
	}
	repeat := g.oneIn(4)
	g.act(d, func(c *client) {
		for _, m := range messages {
			c.publish(m, repeat)
		}
	}, "publishes %s, repeating QoS 2: %t", described, repeat)
}

func (g *generator) useAlias(d *device, m *message) {
	if d.version < v5 || !g.oneIn(3) {
		return
	}
	alias := 1 + g.IntN(2)
	m.properties += octets(topicAlias) + short(alias)
	if d.aliases[alias] == m.topic {
		m.topic = ""
	} else {
		d.aliases[alias] = m.topic
	}
}

func (g *generator) fleetingMessage() message {
	m := g.message(fleeting)
	m.properties = octets(messageExpiry) + long(1)
	return m
}

func (g *generator) publishFleeting(d *device) {
	g.waits--
	m := g.fleetingMessage()
	g.act(d, func(c *client) {
		c.publish(m, false)
		c.run.outlastFleeting()
	}, "publishes %v, which expires", m)
}

func (g *generator) subscribe(d *device) {
	g.serial++
	if d.version == v5 && g.oneIn(8) && !slices.ContainsFunc(d.filters, isShared) {
		const noRetained = 2 << 4 // Mosquitto would send them to a shared subscription
		filter := g.sharedFilter(d.name)
		d.filters = append(d.filters, filter)
		g.subscribeTo(d, octets(subscriptionID)+varint(sharedIdentifiers+g.serial), text(filter)+octets(byte(g.IntN(3))|noRetained))
		return
	}
	var properties, list string
	if g.oneIn(2) {
		properties = octets(subscriptionID) + varint(g.serial) + pick(g, "", user("k", "v"))
	}
	var filters []string
	for range pick(g, 1, 1, 2, 3) {
		filter := g.filter()
		if slices.Contains(filters, filter) {
			continue
		}
		filters = append(filters, filter)
		options := byte(g.IntN(3))
		if d.version == v5 {
			options |= g.lastingOptions(d, filter) | pick[byte](g, 0, 0, 1, 2)<<4
		}
		list += text(filter) + octets(options)
	}
	d.filters = append(d.filters, filters...)
	g.subscribeTo(d, properties, list)
}

// lastingOptions returns No Local and Retain As Published. They are fixed for each device and
// filter, because Mosquitto keeps them when a subscription is replaced.
func (g *generator) lastingOptions(d *device, filter string) byte {
	const noLocal, retainAsPublished = 4, 8
	if _, ok := d.options[filter]; !ok {
		d.options[filter] = flagIf(g.oneIn(4), noLocal) | flagIf(g.oneIn(3), retainAsPublished)
	}
	return d.options[filter]
}

func isShared(filter string) bool { return strings.HasPrefix(filter, sharePrefix) }

// subscribeTo adds a SUBSCRIBE with encoded properties and filters.
func (g *generator) subscribeTo(d *device, properties, list string) {
	g.act(d, func(c *client) {
		c.subscribes = true
		c.send(subscribe, c.nextID()+listed(c.version, properties)+list)
	}, "subscribes to %.200q with %q", list, properties)
	g.steps[len(g.steps)-1].subscribes = true
}

func (g *generator) unsubscribe(d *device) {
	var list string
	for range 1 + g.IntN(2) {
		other := strings.TrimPrefix(g.filter(), "$") // Mosquitto reports a success for an unknown first level with $
		list += text(pick(g, append([]string{other}, d.filters...)...))
	}
	properties := pick(g, "", user("k", "v"))
	g.act(d, func(c *client) { c.send(unsubscribe, c.nextID()+listed(c.version, properties)+list) }, "unsubscribes from %.200q", list)
}

// startWorkers adds clients that share one subscription, and stay connected.
func (g *generator) startWorkers(versions []byte) {
	filter := g.sharedFilter("workers")
	list := text(filter) + octets(byte(g.IntN(3)))
	version := pick(g, versions...)
	for i := range 2 + g.IntN(2) {
		d := &device{}
		l := login{name: fmt.Sprint("worker", i), group: filter, version: version, clean: true}
		l.clientID = pick(g, l.name, "")
		g.open(d, l)
		g.subscribeTo(d, "", list)
	}
}
