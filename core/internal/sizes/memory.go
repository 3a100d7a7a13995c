package sizes

// The approximate memory use of a queue and of each of its items, in bytes.
const (
	memoryOfQueue    = 800
	memoryOfFlight   = 32
	memoryOfConsumer = 200
	memoryOfRetained = 300
	memoryOfKey      = 250 // of a deduplicated message
	memoryOfMember   = 18  // the part of a message in its group
)

// itemMemory is the approximate memory use of items that are packed once there are many.
type itemMemory struct {
	few              int
	unpacked, packed int // bytes of each of the first few items, and of each further one
}

var (
	memoryOfReady       = itemMemory{few: 1024, unpacked: 24, packed: 6} // a ready message, or its note
	memoryOfAnnotations = itemMemory{packed: 4}                          // their objects belong to the vhost
	memoryOfDelayed     = itemMemory{few: 256, unpacked: 288, packed: 16}
	memoryOfGroup       = itemMemory{few: 4096, unpacked: 180, packed: 24}
)

func (x itemMemory) of(n int) int { return min(n, x.few)*x.unpacked + max(n-x.few, 0)*x.packed }

// Counts has the numbers of the objects in a queue or a vhost.
type Counts struct {
	Queues, Consumers, Ready, InFlight, Delayed, Retained int
	Notes, Annotated, Keys, Members, Groups               int
}

// Memory estimates the bytes that the objects take.
func (c *Counts) Memory() uint64 {
	bytes := memoryOfQueue*c.Queues + memoryOfFlight*c.InFlight + memoryOfConsumer*c.Consumers + memoryOfRetained*c.Retained
	bytes += memoryOfReady.of(c.Ready) + memoryOfReady.of(c.Notes) + memoryOfDelayed.of(c.Delayed) + memoryOfAnnotations.of(c.Annotated)
	return uint64(bytes + memoryOfKey*c.Keys + memoryOfMember*c.Members + memoryOfGroup.of(c.Groups))
}
