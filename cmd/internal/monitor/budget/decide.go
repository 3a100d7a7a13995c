package budget

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session"
)

const (
	// shareFactor is how many times the remaining room a vhost may hold while others are in use. A first one thus stops at
	// four fifths of the room, a second at four fifths of the rest, and so on. Some room always remains for a small one.
	shareFactor = 4
	// diskFactor is how much of the disk a published byte may take at first, as in both the log and a stream. A larger credit
	// would raise the alarm before the next measurement.
	diskFactor = 4
	// copiesMax limits the number of queues that one message is expected to reach. Without it, a vhost with thousands of
	// queues would have to wait long before its limit.
	copiesMax = 64
	// memoryFloorShare makes a vhost with less than this part of the memory exempt. Connections and caches can take all room.
	memoryFloorShare = 100

	unlimited = math.MaxInt64 / (2 * shareFactor)
)

// The reasons that blocked clients receive.
const (
	atBytes       = "the vhost is at its limit " + api.LimitBytes
	atRate        = "the vhost is at its limit " + api.LimitPublishRate
	atDiskShare   = "the vhost has used its share of the disk"
	atMemoryShare = "the vhost has used its share of the memory"
)

// Room is the bytes that a node has left before its alarms. Nodes exchange it.
type Room struct {
	Disk        int64 `json:"disk"`
	Memory      int64 `json:"memory"`
	MemoryLimit int64 `json:"memory_limit"`
}

var ample = Room{Disk: unlimited, Memory: unlimited}

func (r Room) within(other Room) Room {
	if other.Memory < r.Memory {
		r.Memory, r.MemoryLimit = other.Memory, other.MemoryLimit
	}
	r.Disk = min(r.Disk, other.Disk)
	return r
}

// ofMajority returns the room that a majority of a group's voters has. As with alarms, one short node must not stop the group.
func ofMajority(voters []Room) Room {
	if len(voters) == 0 {
		return ample
	}
	middle := func(of func(Room) int64) Room {
		sorted := slices.SortedFunc(slices.Values(voters), func(a, b Room) int { return cmp.Compare(of(b), of(a)) })
		return sorted[len(voters)/2]
	}
	r := middle(func(r Room) int64 { return r.Memory })
	r.Disk = middle(func(r Room) int64 { return r.Disk }).Disk
	return r
}

// ofSmallVhosts returns the room for the vhosts that are too small to be measured, which may be in any of the groups. A group
// without room counts only if all are such, or its alarm would block the small vhosts of the others.
func ofSmallVhosts(groups []Room) Room {
	someHasRoom := slices.ContainsFunc(groups, func(r Room) bool { return r.Disk > 0 })
	room := ample
	for _, r := range groups {
		if r.Disk > 0 || !someHasRoom {
			room = room.within(r)
		}
	}
	return room
}

// use is a vhost's measurement, with the sums of its fragments.
type use struct {
	bytes, memory int64
	queues        int
	limits        Limits
	room          Room // at the nodes that have the vhost; ample unless another vhost is in use
}

// add adds a group's part of the vhost.
func (u *use) add(v *part, room Room) {
	u.bytes += v.Bytes
	u.memory += v.Memory
	u.queues += v.Queues
	u.room = u.room.within(room)
	maps.Copy(u.limits, v.Limits)
}

// credit returns one node's credit, without the rate of publishes.
func (u *use) credit(nodes int) (c session.Credit) {
	c.Bytes, c.BytesReason = u.headroom()
	// Publishes use up credit once, but are stored once for each queue. A fanout would otherwise multiply the headroom.
	parts := nodes * min(max(u.queues, 1), copiesMax)
	if c.BytesReason == atDiskShare {
		parts *= diskFactor
	}
	c.Bytes = partOf(c.Bytes, parts)
	c.Connections, c.LimitsConnections = u.limits.of(api.LimitConnectionRate)
	return c
}

// headroom returns how many bytes a vhost may still add, which may be negative, and what ends them. The reason is "" if nothing does.
func (u *use) headroom() (bytes int64, reason string) {
	bytes = unlimited
	bound := func(left int64, why string) {
		if left < bytes {
			bytes, reason = left, why
		}
	}
	if limit, set := u.limits.of(api.LimitBytes); set {
		bound(limit-u.bytes, atBytes)
	}
	if u.room.Disk < unlimited { // each byte that it adds also takes one from the room
		bound((shareFactor*u.room.Disk-u.bytes)/(shareFactor+1), atDiskShare)
	}
	if over := u.memory - max(shareFactor*u.room.Memory, u.room.MemoryLimit/memoryFloorShare); over > 0 {
		bound(-over, atMemoryShare)
	}
	return bytes, reason
}

// partOf returns one node's part of an amount that several may spend at once. It is rounded up, or a small rest would block for ever.
func partOf(amount int64, nodes int) int64 {
	if amount <= 0 {
		return amount
	}
	return (amount-1)/int64(nodes) + 1
}

// bucket holds the messages that a vhost may still publish. Every node keeps its own, and subtracts all nodes' publishes.
type bucket struct {
	messages float64 // negative after a burst, as of AMQP 1.0 links that had credit
	filled   time.Time
}

// refill adds the messages that the rate has allowed since the last call, up to those of one second, and takes the published ones.
func (b *bucket) refill(now time.Time, rate, published int64) {
	b.messages = min(b.messages+now.Sub(b.filled).Seconds()*float64(rate), float64(rate)) - float64(published)
	b.filled = now
}
