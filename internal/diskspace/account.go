package diskspace

import (
	"math"
	"math/bits"
	"sync"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// unlimited is the free space of a disk of unknown size. Sums of a few do not overflow.
	unlimited = math.MaxInt64 / 8
	// A disk has at least unitsMin units, unless they would be smaller than unitBytesMin.
	unitsMin     = 64
	unitBytesMin = 64 << 10
	unitBytesMax = 64 << 20
	// Whatever the alarm's setting, 1/floorShareMin of a disk stays free, up to unitBytesMax.
	floorShareMin = 32
	floorUnits    = 16 // the default alarm's limit on a large disk
)

// Options configure New.
type Options struct {
	// Gauge returns the file system's free and total bytes. A total of 0 means unknown.
	Gauge func() (free, total int64)
	// Used returns the size of the node's files. It may be slow, and is called only under a quota.
	Used func() (int64, error)
}

// Account tracks the free space of one disk.
type Account struct {
	o      Options
	filled task.Signal

	mu       sync.Mutex // guards what follows
	floor    func(total int64) int64
	borrowed int64
	reserved int64
	quota    quota
}

// New returns an account without reservations.
func New(o Options) *Account {
	return &Account{o: o, filled: task.NewSignal(), floor: func(int64) int64 { return 0 }}
}

// Reading is the state of a disk, in bytes.
type Reading struct {
	Total    int64 // 0 if unknown
	Free     int64 // can be written at once
	Borrowed int64 // is in use, but is given back when the disk fills
	Reserved int64 // the part of Free that running work is about to write
	Floor    int64 // the free space below which publishers are blocked
	Quota    bool  // Total is the size at which a write failed, and not the file system's
}

// Room returns the bytes that clients can still fill before the alarm. It is negative under the alarm.
func (r Reading) Room() int64 { return r.Free + r.Borrowed - r.Floor }

// Full reports whether publishers must wait: the disk has no room, or borrowed space is late.
func (r Reading) Full() bool { return r.Room() < 0 || r.Free < min(r.Floor/2, 2*r.Unit()) }

// Critical reports whether the space below the alarm is running out. A huge limit, which operators
// set to block publishers, does not make it so.
func (r Reading) Critical() bool { return r.Free+r.Borrowed < min(r.Floor, floorUnits*r.Unit())/4*3 }

// Low reports whether the disk is under its alarm, or close to it.
func (r Reading) Low() bool { return r.Room() < max(r.Unit(), r.Floor/16) }

// Unit returns a size of file that suits the disk: a power of two, and 64 MiB from 4 GiB on.
func (r Reading) Unit() int64 {
	if r.Total == 0 {
		return unitBytesMax
	}
	bytes := min(max(r.Total/unitsMin, unitBytesMin), unitBytesMax)
	return 1 << (bits.Len64(uint64(bytes)) - 1)
}

// Read measures the disk.
func (a *Account) Read() Reading {
	if a == nil {
		return Reading{Free: unlimited}
	}
	free, total := a.gauge()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reading(free, total)
}

func (a *Account) gauge() (free, total int64) {
	if free, total = a.o.Gauge(); total <= 0 {
		return unlimited, 0
	}
	return min(free, unlimited), total
}

// reading corrects and completes the gauge's values. mu is held.
func (a *Account) reading(free, total int64) Reading {
	r := Reading{Total: total, Free: free, Borrowed: a.borrowed, Reserved: a.reserved}
	if q := &a.quota; q.bytes > 0 && q.free() < free {
		r.Total = q.bytes
		r.Free = q.free()
		r.Quota = true
	}
	if r.Total > 0 {
		r.Floor = max(a.floor(r.Total), min(r.Total/floorShareMin, unitBytesMax))
	}
	return r
}

// Spare returns the bytes above the alarm that are not reserved. Borrowed space counts as free.
func (a *Account) Spare() int64 {
	r := a.Read()
	return r.Room() - r.Reserved
}

// SetFloor sets the function that returns the alarm's limit for a disk of a given size.
func (a *Account) SetFloor(floor func(total int64) int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.floor = floor
}

// SetBorrowed sets the size of the files that are deleted as soon as Spare falls below it.
func (a *Account) SetBorrowed(bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.quota.used -= min(max(a.borrowed-bytes, 0), a.quota.used)
	a.borrowed = bytes
}

// Allocated declares that a large file was created, so that the alarm need not wait for its timer.
func (a *Account) Allocated() {
	a.Recount()
	if a.Read().Full() {
		a.filled.Wake()
	}
}

// Filled returns the signal that Allocated gives under the alarm.
func (a *Account) Filled() task.Signal { return a.filled }
