//go:build interop

package mosquitto

import (
	"bufio"
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"
)

// watcher is the name of the client that subscribes to all wills.
const watcher = "watcher"

// run is the execution of one program on one broker.
type run struct {
	address, user string
	oracle        bool
	failure       error

	clients  map[string]*client     // the connected ones, by name
	payloads map[deliveryKey]string // of each packet id's last delivery
	answered []func()               // to call when the buffered acknowledgements are sent

	result // of the current step
}

type deliveryKey struct {
	client string
	id     int
}

func (r *run) fail(format string, args ...any) {
	r.failure = cmp.Or(r.failure, fmt.Errorf(format, args...))
}

// execute runs the steps of a program up to the first failure, and returns their results.
func (r *run) execute(steps []step) (results []result) {
	r.clients = map[string]*client{}
	r.payloads = map[deliveryKey]string{}
	for i := 0; i < len(steps) && r.failure == nil; i++ {
		r.result = result{}
		steps[i].do(r)
		r.settle()
		results = append(results, r.result)
	}
	for _, c := range r.clients {
		c.close()
	}
	return results
}

// settle lets all clients exchange packets with the broker until a round has only markers.
func (r *run) settle() {
	for busy := true; busy && r.failure == nil; {
		busy = false
		clients := slices.Collect(maps.Values(r.clients))
		for _, sent := range r.answered {
			sent()
		}
		r.answered = nil
		for _, c := range clients {
			busy = busy || len(c.out) > 0
			c.send(unsubscribe, short(markerID)+listed(c.version, "")+text("marker"))
			c.flush()
		}
		for _, c := range clients {
			for c.receive() {
				busy = true
			}
		}
	}
}

// with calls f if a client is connected. If the broker has closed the connection, the results
// already say so.
func (r *run) with(name string, f func(*client)) {
	if c := r.clients[name]; c != nil {
		f(c)
	}
}

// awaitWill waits until the watcher has a will, which a timer of the broker publishes.
func (r *run) awaitWill(payload string) {
	arrived := func(d delivery) bool { return d.observer == watcher && d.payload == payload }
	for r.clients[watcher] != nil && !slices.ContainsFunc(r.deliveries, arrived) {
		r.clients[watcher].receive()
	}
}

// message is a PUBLISH or a will.
type message struct {
	topic, payload, properties string
	qos                        byte
	retain                     bool
}

func (m message) flags() byte { return m.qos<<1 | flagIf(m.retain, flagRetain) }

func (m message) String() string {
	return fmt.Sprintf("%.40q %.20q QoS %d retain %t %q", m.topic, m.payload, m.qos, m.retain, m.properties)
}

// login describes a connection.
type login struct {
	name, clientID string
	group          string // the shared subscription of a worker, which has no other
	version        byte
	clean          bool
	expiry         int // seconds
	will           *message
	willDelay      int // seconds
	properties     string
	postpones      bool // the client postpones the acknowledgements of kept and unfinished messages
	wordy          bool // its acknowledgements have a reason code and properties
	bothWindows    bool // Mosquitto gets the window too

	window, aliasesMax, packetBytes int // 0 leaves the property out
}

// observer returns the name under which a client's deliveries are compared. A broker may give a
// shared subscription's message to any worker.
func (l login) observer() string { return cmp.Or(l.group, l.name) }

func (l login) encode(userName string) string {
	const flagClean, flagWill, flagWillRetain, flagsLogin = 0x02, 0x04, 0x20, 0xc0
	properties := l.properties + octets(sessionExpiry) + long(l.expiry)
	if l.window > 0 {
		properties += octets(receiveMaximum) + short(l.window)
	}
	if l.aliasesMax > 0 {
		properties += octets(aliasMaximum) + short(l.aliasesMax)
	}
	if l.packetBytes > 0 {
		properties += octets(maximumPacketSize) + long(l.packetBytes)
	}
	flags := flagsLogin | flagIf(l.clean, flagClean)
	payload := text(l.clientID)
	if w := l.will; w != nil {
		flags |= flagWill | w.qos<<3 | flagIf(w.retain, flagWillRetain)
		payload += listed(l.version, w.properties+octets(willDelay)+long(l.willDelay)) + text(w.topic) + text(w.payload)
	}
	const keepAlive = 3000
	payload += text(userName) + text("guest")
	return text("MQTT") + octets(l.version, flags) + short(keepAlive) + listed(l.version, properties) + payload
}

// connect opens a connection, and waits for the end of the one that it takes over.
func (r *run) connect(l login) {
	conn, err := net.DialTimeout("tcp", r.address, *timeout)
	if err != nil {
		r.fail("%s cannot connect: %w", l.name, err)
		return
	}
	if r.oracle && !l.bothWindows {
		l.window = 0 // Mosquitto can stall a resumed session whose window changes
	}
	c := &client{login: l, run: r, conn: conn, in: bufio.NewReader(conn), aliases: map[int]string{}, unanswered: map[int]bool{}}
	c.send(connect, l.encode(r.user))
	c.flush()
	r.with(l.name, (*client).awaitEnd)
	r.clients[l.name] = c
	c.receive()
}

// awaitEnd waits until the broker closes the connection. It ignores Mosquitto's deliveries, which can
// include the connection's own will.
func (c *client) awaitEnd() {
	before := c.run.deliveries
	for c.run.clients[c.name] == c {
		c.receive()
	}
	if c.run.oracle {
		c.run.deliveries = before
	}
}

// leave ends a connection with the body of a DISCONNECT.
func (c *client) leave(body string) {
	c.send(disconnect, body)
	c.flush()
	c.awaitEnd()
}

// vanish ends a connection without a DISCONNECT, and waits until the broker has noticed that.
func (c *client) vanish() {
	if tcp, ok := c.conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite() // a failure shows in the next read
	}
	c.awaitEnd()
}

// publish sends a message. With repeat, a QoS 2 message is sent again before its PUBREL.
func (c *client) publish(m message, repeat bool) {
	first, body := publish|m.flags(), c.encodePublish(m)
	c.send(first, body)
	if repeat && m.qos == 2 {
		c.send(first|flagDuplicate, body)
	}
}

// encodePublish returns the body of a PUBLISH, with the connection's next packet id.
func (c *client) encodePublish(m message) string {
	body := text(m.topic)
	if m.qos > 0 {
		body += c.nextID()
	}
	return body + listed(c.version, m.properties) + m.payload
}

// catchUp sends the postponed acknowledgements.
func (c *client) catchUp() {
	c.out = append(c.out, c.postponed...)
	c.postponed = nil
	c.postpones = false
}

// outlastFleeting waits until the fleeting messages have expired, and forgets their deliveries.
func (r *run) outlastFleeting() {
	r.settle()
	time.Sleep(2100 * time.Millisecond) // Mosquitto counts whole seconds
	r.deliveries = slices.DeleteFunc(r.deliveries, func(d delivery) bool { return strings.HasPrefix(d.payload, fleeting) })
	r.releases = nil
}
