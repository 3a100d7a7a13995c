//go:build interop

package mosquitto

import (
	"strings"
	"time"
)

// The brokers send different numbers of copies for overlapping subscriptions, so those fill a window
// or a packet differently. The episodes of this file therefore have a client with one subscription,
// to a topic that no wildcard matches.

const lonelyTopic = "$lonely"

// addEpisode adds the steps of a client that is at one of its limits, or within a handshake.
func (g *generator) addEpisode() {
	l := login{name: "loner", clientID: "loner", version: v5, clean: true, expiry: hour}
	d := &device{}
	pick(g, g.fillWindow, g.fillWindow, g.fillPacket, g.interruptPublish, g.changeQoS, g.ageMessages)(d, l)
	g.act(d, func(c *client) { c.leave("") }, "disconnects")
}

// publishLonely lets the watcher publish messages to lonelyTopic.
func (g *generator) publishLonely(messages []message, expires bool) {
	g.act(&device{login: login{name: watcher}}, func(c *client) {
		for _, m := range messages {
			m.topic = lonelyTopic
			c.publish(m, false)
		}
		if expires {
			c.run.outlastFleeting()
		}
	}, "publishes %v to %s", messages, lonelyTopic)
}

// fillWindow resumes a session that has both unacknowledged messages and waiting ones. Only the last
// waiting messages expire, because Mosquitto drops unacknowledged ones too, and stalls behind expired ones.
func (g *generator) fillWindow(d *device, l login) {
	l.window = 1 + g.IntN(3)
	l.bothWindows = true
	l.postpones = true
	g.open(d, l)
	g.subscribeTo(d, "", text(lonelyTopic)+octets(pick[byte](g, 1, 2)))
	qos, expires := pick[byte](g, 1, 2), false
	messages := make([]message, l.window+1+g.IntN(4))
	for i := range messages {
		messages[i] = g.message(kept)
		expires = expires || (i >= l.window && g.waits > 0 && g.oneIn(2))
		if expires {
			messages[i] = g.fleetingMessage()
		}
		messages[i].qos = qos
	}
	g.publishLonely(messages, expires)
	l.clean = false
	for left := 1 + g.IntN(2); left > 0; left-- {
		switch g.IntN(3) {
		case 0:
			g.act(d, (*client).vanish, "vanishes")
		case 1:
			g.act(d, func(c *client) { c.leave("") }, "disconnects")
		}
		l.postpones = left > 1
		g.open(d, l)
	}
}

// fillPacket publishes messages around a client's Maximum Packet Size. None exceeds it by one byte,
// because Mosquitto does not count a packet's first byte.
func (g *generator) fillPacket(d *device, l login) {
	l.packetBytes = 200 + g.IntN(1000)
	g.open(d, l)
	g.subscribeTo(d, "", text(lonelyTopic)+octets(2))
	qos := byte(g.IntN(3))
	overhead := len(appendPacket(nil, publish, strings.Repeat("x", 128))) - 128 + len(text(lonelyTopic)) + 2*int(min(qos, 1)) + 1
	var messages []message
	for _, excess := range []int{0, 2, -1} {
		messages = append(messages, message{qos: qos, payload: strings.Repeat("x", l.packetBytes-overhead+excess)})
	}
	g.publishLonely(messages, false)
}

// interruptPublish repeats a QoS 2 publish on a new connection, before its PUBREL.
func (g *generator) interruptPublish(d *device, l login) {
	l.version = pick[byte](g, v311, v5)
	l.clean = l.version == v5
	g.open(d, l)
	l.clean = false
	m := g.message("message")
	m.qos = 2
	g.act(d, func(c *client) {
		c.publish(m, false)
		c.flush()
		c.receive() // the PUBREC, whose PUBREL is never sent
		c.run.connect(l)
		c.run.with(l.name, func(c *client) { c.send(publish|flagDuplicate|m.flags(), c.encodePublish(m)) })
	}, "publishes %v, and again after a takeover", m)
}

// changeQoS replaces a subscription that has a backlog.
func (g *generator) changeQoS(d *device, l login) {
	l.window = 1
	l.bothWindows = true
	l.postpones = true
	g.open(d, l)
	identifier := octets(subscriptionID) + varint(5)
	g.subscribeTo(d, identifier, text(lonelyTopic)+octets(1))
	g.publishLonely([]message{{qos: 1, payload: kept + " first"}, {qos: 1, payload: kept + " second"}}, false)
	g.subscribeTo(d, identifier, text(lonelyTopic)+octets(byte(g.IntN(3))))
	l.clean = false
	l.postpones = false
	g.open(d, l)
}

// aged is the expiry of a message that is read only after it must have begun to count down.
const aged = 2 * hour

// ageMessages reads a retained message or will some seconds after its publish.
func (g *generator) ageMessages(d *device, l login) {
	m := message{topic: lonelyTopic, payload: "aged", retain: true, properties: octets(messageExpiry) + long(aged)}
	if g.oneIn(2) {
		g.publishLonely([]message{m}, false)
	} else {
		const withWill = 4
		dying := l
		dying.will = &m
		g.add(func(r *run) {
			r.connect(dying)
			r.with(l.name, func(c *client) { c.leave(octets(withWill)) })
		}, "%s leaves the will %v", l.name, m)
	}
	g.open(d, l)
	g.act(d, func(*client) { time.Sleep(2 * time.Second) }, "waits")
	g.subscribeTo(d, "", text(lonelyTopic)+octets(0))
}
