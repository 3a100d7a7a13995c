package faulttest

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// image is the state of the disks after a simulated power cut, with the commands that clients had
// sent and had confirmed by then.
type image struct {
	syncing string // the file whose sync had not begun
	name    string
	disks   map[uint64]*vfs.MemFS
	clients []bounds
	wrap    func(vfs.FS) vfs.FS // the cluster's encryption, or nil
}

// pace sets how often the power is cut: at one in so many syncs of the log and of the store. The
// store syncs less often than the log.
type pace struct{ ofLog, ofStore int }

// cutter simulates power cuts by copying a cluster's disks at some of their syncs.
type cutter struct {
	cluster *cluster
	pace    pace
	victim  uint64 // the only node to lose power; 0 copies all disks and lets the nodes continue
	// recovery restricts the cuts to syncs of the log and the store. Otherwise an early cut in a boot
	// would nearly always fall into the opening of the data directory, before the recovery.
	recovery bool

	mu      sync.Mutex
	rng     *rand.Rand
	limit   int
	syncs   int
	ledgers []*ledger
	clients []bounds // the ledgers of clients that have ended
	images  []image
}

// watch begins to cut the power of a cluster, or of one of its nodes, at syncs, up to limit times.
func watch(c *cluster, seed uint64, p pace, limit int) *cutter {
	k := &cutter{cluster: c, pace: p, limit: limit, rng: rand.New(rand.NewPCG(seed, 77))}
	for _, d := range c.disks {
		d.watch(k.atSync)
	}
	return k
}

// watchOne arranges a single simulated power cut of one node, at one of its disk syncs.
func watchOne(c *cluster, seed, victim uint64, p pace) *cutter {
	k := &cutter{cluster: c, pace: p, limit: 1, victim: victim, rng: rand.New(rand.NewPCG(seed, 78))}
	c.disks[victim].watch(k.atSync)
	return k
}

// follow makes each later power cut save this record of a client's sent and confirmed commands.
func (k *cutter) follow(l *ledger) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ledgers = append(k.ledgers, l)
}

// enough reports whether the planned number of power cuts is reached.
func (k *cutter) enough() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.images) >= k.limit
}

// stop ends the power cuts, and returns the disk contents that survived each.
func (k *cutter) stop() []image {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.limit = 0
	return k.images
}

func (k *cutter) atSync(file string) {
	if k.recovery && !ofLog(file) && !ofStore(file) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	every := k.pace.ofStore
	if ofLog(file) {
		every = k.pace.ofLog
	}
	k.syncs++
	if len(k.images) >= k.limit || k.rng.IntN(every) != 0 {
		return
	}
	time.Sleep(syncHold)
	img := k.cut(fmt.Sprintf("cut %d, before sync %d, of %s", len(k.images), k.syncs, file))
	img.syncing = filepath.Base(file)
	k.images = append(k.images, img)
}

// cut simulates a power cut by copying all disks at the same instant.
func (k *cutter) cut(name string) image {
	c, keep := k.cluster, keeps[len(k.images)%len(keeps)]
	img := image{name: fmt.Sprintf("%s, %d %% of unsynced bytes kept", name, keep), disks: map[uint64]*vfs.MemFS{}, wrap: c.wrap}
	c.power.Lock()
	defer c.power.Unlock()
	promised := make([]int, len(k.ledgers))
	for i, l := range k.ledgers {
		promised[i] = l.promises()
	}
	for _, id := range c.ids() {
		if k.victim == 0 || k.victim == id {
			img.disks[id] = c.disks[id].clone(keep, k.rng)
		}
	}
	if k.victim != 0 {
		c.disks[k.victim].die()
	}
	img.clients = append(img.clients, k.clients...)
	for i, l := range k.ledgers {
		img.clients = append(img.clients, l.bounds(promised[i]))
	}
	return img
}
