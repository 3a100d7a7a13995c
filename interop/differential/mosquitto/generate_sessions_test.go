//go:build interop

package mosquitto

import (
	"fmt"
	"strings"
)

// newLogin returns the next connection of a device.
func (g *generator) newLogin(d *device) login {
	l := login{name: d.name, clientID: d.name, version: d.version, clean: g.oneIn(4), postpones: g.postpones && !g.oneIn(4)}
	if d.will != nil && d.expiry > 0 {
		// Mosquitto loses a delayed will at a clean start, and an undelayed one if its session is resumed.
		l.clean = d.willDelay == 0
	}
	if g.oneIn(2) {
		will := g.message("will")
		if strings.HasPrefix(will.topic, "$") { // the watcher must get it
			will.topic = "will"
		}
		l.will = &will
	}
	if l.version < v5 {
		l.expiry = hour * int(flagIf(!l.clean, 1))
		return l
	}
	l.expiry = pick(g, 0, hour, hour, hour)
	l.willDelay = pick(g, 0, 0, l.expiry) // without an expiry, Mosquitto lets the delay outlast the session
	if g.waits > 0 && l.will != nil && g.oneIn(2) {
		g.waits--
		l.expiry, l.willDelay = hour, 1
		if g.oneIn(2) { // the will marks the end of the session
			l.expiry, l.willDelay = 1, hour
		}
	}
	if !g.postpones {
		l.window = pick(g, 0, 1, 2, 5)
	}
	l.wordy = g.oneIn(4)
	l.aliasesMax = pick(g, 0, 1, 3)
	l.packetBytes = pick(g, 0, 0, 2000)
	l.properties = pick(g, "", user("k", "v"), octets(requestProblems, 0), octets(requestResponse, 0), octets(requestResponse, 1))
	return l
}

func (l login) String() string {
	return fmt.Sprintf("version %d, clean %t, expiry %d, window %d, packets of %d, postponing %t, will %v after %d",
		l.version, l.clean, l.expiry, l.window, l.packetBytes, l.postpones, l.will, l.willDelay)
}

// open adds a CONNECT. The will of the previous connection, if there is one, is due at a takeover,
// or if the session ends.
func (g *generator) open(d *device, l login) {
	due := d.will
	if !l.clean && d.expiry > 0 && d.willDelay > 0 {
		due = nil
	}
	g.add(func(r *run) {
		r.connect(l)
		if due != nil {
			r.awaitWill(due.payload)
		}
	}, "%s connects: %v", l.name, l)
	d.login = l
	d.connected = true
	d.aliases = map[int]string{}
}

func (g *generator) connect(d *device) { g.open(d, g.newLogin(d)) }

// leave ends a device's connection in one of the ways that its version has.
func (g *generator) leave(d *device) {
	const withWill = 4
	d.connected = false
	switch n := g.IntN(4); {
	case n == 0 || d.expiry == 1:
		g.leaveWithWill(d, (*client).vanish, "vanishes")
	case n == 1 && d.version == v5:
		g.leaveWithWill(d, func(c *client) { c.leave(octets(withWill)) }, "disconnects with its will")
	case n == 2 && d.version == v5 && d.expiry > 0:
		d.will = nil
		d.expiry = pick(g, 0, hour)
		body := octets(0) + listed(v5, octets(sessionExpiry)+long(d.expiry)+octets(reasonString)+text("done"))
		g.act(d, func(c *client) { c.leave(body) }, "disconnects with the expiry %d", d.expiry)
	default:
		d.will = nil
		g.act(d, func(c *client) { c.leave("") }, "disconnects")
	}
}

// leaveWithWill adds a step that ends a connection without cancelling its will. The step waits for
// a will that is due soon.
func (g *generator) leaveWithWill(d *device, end func(*client), how string) {
	due := d.will
	if min(d.willDelay, d.expiry) == hour {
		due = nil
	} else {
		d.will = nil
	}
	g.act(d, func(c *client) {
		end(c)
		if due != nil {
			c.run.awaitWill(due.payload)
		}
	}, "%s", how)
}
