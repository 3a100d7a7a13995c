package migration

import "time"

const (
	// soleWindow is the smallest window for a half that has all the consumers.
	soleWindow = 16
	// turnDelay is how long messages stay in a half with consumers before they may be forwarded again.
	turnDelay = 2 * time.Second
	// idleAfter is the time without a message after which a route is idle.
	idleAfter = 5 * time.Second
	// risesOfPublishers is how often a half must grow by itself to show that it has publishers.
	risesOfPublishers = 5
)

// half is a queue's state at one broker. The migration's own consumer is not counted.
type half struct {
	exists           bool
	ready, consumers int
}

// demand decides in which direction a queue's messages move, and how many at a time. It does no I/O.
type demand struct {
	prefetch int
	emptied  side   // the broker whose half moves even without a consumer, or neither
	ordered  bool   // the queue's messages must not be shared between consumers at both brokers
	capacity [2]int // the messages that each half can hold; 0 if it has no limit

	halves  [2]half
	towards side
	shared  bool // both halves have consumers
	rejoins bool // the source has only the share of consumers that have left
	window  int  // the limit on messages in flight

	received  [2]bool   // the half has not been empty since messages were forwarded to it
	counted   time.Time // of the last update
	lastMoved time.Time
	turned    time.Time // when towards last changed
	inWindow  int       // the messages forwarded since the window last changed
	rises     int       // how often the destination has grown by itself since it last had room
}

// update takes new counts of both halves, and the number of messages forwarded since the previous ones.
func (d *demand) update(now time.Time, halves [2]half, moved int) {
	before := d.halves
	d.halves = halves
	if d.towards != neither {
		d.adapt(now, halves[d.towards].ready-before[d.towards].ready, moved)
	}
	d.counted = now
	for at, h := range halves {
		d.received[at] = d.received[at] && h.ready > 0
	}
	shared := halves[there].consumers > 0 && halves[here].consumers > 0
	if towards := d.direction(now); towards != d.towards || shared != d.shared {
		d.rejoins = towards != neither && (d.shared || d.received[towards.other()]) && halves[towards.other()].ready < halves[towards].ready
		d.towards = towards
		d.shared = shared
		d.turned = now
		d.rises = 0
		d.resize(0)
	}
}

func (d *demand) direction(now time.Time) side {
	far, near := d.halves[there], d.halves[here]
	switch {
	case !far.exists || !near.exists:
		return neither
	case far.consumers == 0 && near.consumers == 0 && d.emptied == neither:
		return neither
	case far.consumers == 0 && near.consumers == 0:
		return d.emptied.other()
	case far.consumers == 0:
		return here
	case near.consumers == 0:
		return there
	case d.ordered:
		return neither
	}
	for _, to := range sides {
		if d.halves[to].ready == 0 && d.canSpare(now, to.other()) {
			return to
		}
	}
	if d.towards == neither || (d.idle(now) && far.ready == 0) {
		return here // the consumers here then take turns with RabbitMQ's
	}
	return d.towards
}

// canSpare reports whether a half that has consumers can give messages to the other. The last forwarded
// message stays, or two busy consumers would pass it back and forth.
func (d *demand) canSpare(now time.Time, from side) bool {
	if d.received[from] {
		return d.halves[from].ready > 1 && now.Sub(d.lastMoved) >= turnDelay
	}
	return d.halves[from].ready > 0
}

// adapt enlarges the window to about the messages that the destination's consumers take in a probeInterval.
// growth is the change of the destination's length.
func (d *demand) adapt(now time.Time, growth, moved int) {
	if moved > 0 {
		d.lastMoved = now
		d.received[d.towards] = true
		d.inWindow += moved
	}
	to := d.halves[d.towards]
	if to.ready <= d.window {
		d.rises = 0
	} else if moved == 0 && growth > 0 {
		d.rises++
	}
	taken := int(time.Duration(moved-max(growth, 0)) * probeInterval / max(now.Sub(d.counted), probeInterval))
	starved := to.ready == 0 && d.inWindow >= 2*d.window
	if d.halves[d.towards.other()].ready > d.window && (taken >= 2*d.window || starved) {
		d.resize(max(taken, 2*d.window))
	}
}

func (d *demand) resize(window int) {
	if d.shared && d.towards != neither {
		window = max(min(window, d.halves[d.towards.other()].ready/2), 1)
	} else {
		window = max(window, soleWindow)
	}
	d.window = min(window, d.prefetch)
	d.inWindow = 0
}

// takesAll reports whether the whole backlog belongs at the destination. That includes a destination whose
// own publishers keep it from ever having room.
func (d *demand) takesAll() bool {
	rejoining := d.rejoins && d.counted.Sub(d.turned) < idleAfter
	return !d.shared && (rejoining || d.emptied == d.towards.other() || d.rises >= risesOfPublishers)
}

// hasRoom reports whether a destination with so many ready messages needs more.
func (d *demand) hasRoom(ready int) bool {
	if d.shared {
		return ready <= d.window/2
	}
	return ready <= d.window
}

// fitting returns the largest window whose messages fit into a destination with so many ready ones. Beyond its length limit,
// the destination would drop its newer messages, or refuse these until they reach their delivery limit.
func (d *demand) fitting(to side, ready int) int {
	if d.capacity[to] == 0 {
		return unlimited
	}
	return min(d.capacity[to]-ready, max(d.capacity[to]/2, 1))
}

func (d *demand) idle(now time.Time) bool {
	return now.Sub(d.lastMoved) > idleAfter && now.Sub(d.turned) > idleAfter
}
