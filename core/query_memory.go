package core

// The approximate memory use of a queue and of each of its items, in bytes.
const (
	memoryOfQueue    = 800
	memoryOfFlight   = 32
	memoryOfConsumer = 200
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

func (q *queue) memory() uint64 {
	bytes := memoryOfQueue + memoryOfFlight*int(q.Unacked) + memoryOfConsumer*q.consumers.len()
	bytes += memoryOfReady.of(q.ready.Len()) + memoryOfReady.of(q.notes.Len()) + memoryOfDelayed.of(q.delayed.len())
	if q.ready.Len() > 0 && q.ready.Top().Head().Flags&flagSideData != 0 {
		bytes += memoryOfAnnotations.of(q.ready.Len())
	}
	if q.deduplicates() {
		bytes += memoryOfKey * q.notes.Len()
	}
	if q.grouped() {
		bytes += memoryOfMember*q.notes.Len() + memoryOfGroup.of(q.groups.Len())
	}
	return uint64(bytes)
}
