package replication

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

const (
	holdsFile      = "link-holds.json"
	holdsBytes     = 1 << 20 // maximum size of holdsFile
	holdsSaveEvery = 10 * time.Second
	holdsTellEvery = 2 * time.Second // how often a standby's position in a group is sent to the other nodes
	// holdGrace is the minimum time for which a saved log retention lasts after a restart, because the
	// standby could not reach the node while it was down.
	holdGrace = time.Minute
	// holdForgotten is how long an expired log retention is still listed before it is deleted.
	holdForgotten = 7 * 24 * time.Hour
	// holdsMax limits the standbys and backups with log retention. Beyond it, the least recently seen
	// is evicted.
	holdsMax = 16
)

// HoldState is the state of a node's log retention for one standby.
type HoldState string

// The states of a log retention.
const (
	HoldReserved HoldState = "reserved" // the log has the standby's next entries at no extra cost
	HoldExtended HoldState = "extended" // the log is longer than it would be without the retention
	HoldLost     HoldState = "lost"     // the standby's next entries are deleted, so it needs a new snapshot
)

// Hold describes this node's log retention for one standby.
type Hold struct {
	Name      string            `json:"name"`
	State     HoldState         `json:"state"`
	Positions map[uint64]uint64 `json:"positions"`      // by group: the last entry that the standby has
	Silent    float64           `json:"silent_seconds"` // seconds since the standby's last contact
	Held      int64             `json:"held_bytes"`     // size of the segments with entries that the standby lacks
	Left      int64             `json:"left_bytes"`     // bytes until the volume reaches HoldDiskPercent; -1 if unknown
	Level     uint64            `json:"level"`          // the feature level that all of the standby's members read
	// Holding is false once the retention has ended, because the standby was unreachable for too long
	// or the volume is too full.
	Holding bool   `json:"holding"`
	Reason  string `json:"reason,omitempty"` // why Holding is false
}

// holds remembers, for each standby by name, how far it has read.
type holds struct {
	logger *slog.Logger
	fs     vfs.FS
	path   string // path of holdsFile
	now    func() time.Time
	usage  func() (vfs.DiskUsage, error)
	silent time.Duration
	fill   int // the volume usage, in percent, at which retention ends
	// borrowed is the size of the history window, which counts as free space.
	borrowed atomic.Int64

	mu    sync.Mutex
	list  map[string]*hold
	saved time.Time
	dirty bool
	// The result of checkVolume: why the volume is too full (or ""), the bytes left, and the time of
	// the check.
	full      string
	left      int64
	checkedAt time.Time
	// stretched is set if the last attempt to drop segments kept one only for a standby.
	stretched bool
	absent    map[uint64]time.Time // by group: when this node last had no replica
	ended     map[string]time.Time // by reader: when its retention was ended explicitly
}

// hold is the log retention for one reader, which is a standby or a backup.
type hold struct {
	After    map[uint64]uint64 `json:"after"` // by group: the last entry that the reader has
	Level    uint64            `json:"level"`
	Seen     time.Time         `json:"seen"`
	Reserved bool              `json:"reserved,omitempty"` // the reader has not read yet, or is not a standby
	// Earlier marks the groups whose log on this node starts after the standby's position, because the
	// replica moved here later. The older replicas have the entries in between, so they are not lost.
	Earlier   map[uint64]bool      `json:"earlier,omitempty"`
	shared    time.Time            // when the other nodes were last told of a reservation
	endReason string               // why the retention has ended, or "" while it lasts
	told      map[uint64]time.Time // by group: when the position was last sent to the other nodes
	recalled  time.Time            // when the hold was loaded from disk; zero after the standby's next contact
}

func newHolds(o *Options) *holds {
	h := &holds{
		logger: o.Logger, fs: o.FS, path: o.FS.PathJoin(o.Dir, holdsFile), now: o.Wall, list: map[string]*hold{}, left: -1,
		usage:  o.diskUsage,
		silent: o.HoldSilence, fill: o.HoldDiskPercent, absent: map[uint64]time.Time{}, ended: map[string]time.Time{},
	}
	return h
}

// load reads the saved log retentions. If the file is corrupt, they are lost, but the node still
// starts.
func (h *holds) load() error {
	b, err := durable.Read(h.fs, h.path, holdsBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the standbys' log retention: %w", err)
	}
	list := map[string]*hold{}
	if json.Unmarshal(b, &list) != nil {
		return fmt.Errorf("the standbys' log retention in %s is corrupt and is discarded", h.path)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, x := range list {
		if x != nil && x.After != nil && len(h.list) < holdsMax {
			x.recalled = h.now()
			h.list[name] = x
		}
	}
	return nil
}

// save deletes long-expired log retentions, and writes the rest if they have changed. It writes at
// most once per holdsSaveEvery, unless last is set.
func (h *holds) save(last bool) error {
	h.mu.Lock()
	for name, x := range h.list {
		if h.now().Sub(x.Seen) > h.silent+holdForgotten {
			delete(h.list, name)
			h.dirty = true
		}
	}
	if !h.dirty || (!last && h.now().Sub(h.saved) < holdsSaveEvery) {
		h.mu.Unlock()
		return nil
	}
	h.dirty = false
	h.saved = h.now()
	b, err := json.Marshal(h.list)
	h.mu.Unlock()
	if err != nil {
		return fmt.Errorf("encode the standbys' log retention: %w", err)
	}
	if err := durable.Replace(h.fs, h.path, b); err != nil {
		h.mu.Lock()
		h.dirty = true
		h.mu.Unlock()
		return fmt.Errorf("save the standbys' log retention: %w", err)
	}
	return nil
}

// note records a standby's position in a group and its feature level. It reports whether it is time
// to send them to the other nodes.
func (h *holds) note(name string, level, group, after uint64) (tell bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.list[name]
	if x == nil {
		h.makeRoom()
		x = &hold{After: map[uint64]uint64{}}
		h.list[name] = x
	}
	if x.told == nil {
		x.told = map[uint64]time.Time{}
	}
	x.After[group] = after
	x.Level = level
	x.Seen = h.now()
	x.endReason = ""
	x.recalled = time.Time{}
	x.Reserved = false
	h.dirty = true
	if tell = h.now().Sub(x.told[group]) >= holdsTellEvery; tell {
		x.told[group] = h.now()
	}
	return tell
}

func (h *holds) renew(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.list[name]; x != nil && !x.Reserved {
		x.Seen = h.now()
		h.dirty = true
	}
}

// drop forgets a standby.
func (h *holds) drop(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.list, name)
	h.dirty = true
}

// reserve retains the log for a backup, or for a standby that has not read yet. It reports whether
// it is time to tell the other nodes.
func (h *holds) reserve(name string, level uint64, after map[uint64]uint64) (tell bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.reserveLocked(name, level, after)
	if tell = h.now().Sub(x.shared) >= holdsTellEvery; tell {
		x.shared = h.now()
	}
	return tell
}

// reserveLocked updates the positions of a standby or backup in the given groups. It keeps those in
// other groups, because the caller may not know a new group yet.
func (h *holds) reserveLocked(name string, level uint64, after map[uint64]uint64) *hold {
	x := h.list[name]
	if x == nil {
		h.makeRoom()
		x = &hold{After: map[uint64]uint64{}}
		h.list[name] = x
	}
	maps.Copy(x.After, after)
	x.Level = level
	x.Seen = h.now()
	x.endReason = ""
	x.recalled = time.Time{}
	x.Reserved = true
	h.dirty = true
	return x
}

// reached returns, by group, the lowest position of all standbys with log retention. It returns
// false if there is no such standby.
func (h *holds) reached(groups []uint64) (at map[uint64]uint64, some bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at = make(map[uint64]uint64, len(groups))
	for _, x := range h.list {
		if x.Reserved || !h.lasts(x) {
			continue
		}
		for _, g := range groups {
			if after := x.After[g]; !some || after < at[g] {
				at[g] = after
			}
		}
		some = true
	}
	return at, some
}

// pressed reports whether the volume is too full to retain log for a standby.
func (h *holds) pressed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkVolume()
	return h.full != ""
}

// bytesLeft returns the bytes until the volume is too full to retain log, or -1 if that is unknown.
func (h *holds) bytesLeft() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkedAt = time.Time{} // borrowed may have changed
	h.checkVolume()
	return h.left
}

func (h *holds) makeRoom() {
	for len(h.list) >= holdsMax {
		oldest := slices.MinFunc(slices.Collect(maps.Keys(h.list)), func(a, b string) int {
			return cmp.Or(h.list[a].Seen.Compare(h.list[b].Seen), cmp.Compare(a, b))
		})
		if !h.lapsed(h.list[oldest]) {
			limits.Holds.Report(h.logger, oldest)
		}
		delete(h.list, oldest)
	}
}

// level returns the feature level that a standby last reported, or 0 for an unknown standby.
func (h *holds) level(name string) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.list[name]; x != nil {
		return x.Level
	}
	return 0
}

// needs reports whether a standby whose retention is in effect has yet to read the group's log up
// to index last.
func (h *holds) needs(group, last uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		if after, ok := x.After[group]; ok && after < last && h.lasts(x) {
			return true
		}
	}
	return false
}

// holdReading is the time after its last contact for which a standby counts as reading.
const holdReading = 5 * time.Second

// awaits is needs for the standbys that are reading, whether or not their retention is in effect.
func (h *holds) awaits(group, last uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		if after, ok := x.After[group]; ok && after < last && h.now().Sub(x.Seen) < min(holdReading, h.silent) {
			return true
		}
	}
	return false
}

// lasts reports whether the retention x is in effect, and records the reason if not. The caller
// holds mu.
func (h *holds) lasts(x *hold) bool {
	if h.lapsed(x) {
		x.endReason = fmt.Sprintf("unreachable for more than %v", h.silent)
	} else {
		h.checkVolume()
		x.endReason = h.full
	}
	return x.endReason == ""
}

// lapsed reports whether the standby or backup for which x retains log has been silent for too
// long. mu is held.
func (h *holds) lapsed(x *hold) bool {
	return h.now().Sub(x.Seen) > h.silent && h.now().Sub(x.recalled) > holdGrace
}

// checkVolume measures the volume's usage, at most once a second. The caller holds mu.
func (h *holds) checkVolume() {
	now := h.now()
	if !h.checkedAt.IsZero() && now.Sub(h.checkedAt) < time.Second {
		return
	}
	h.checkedAt = now
	h.full = ""
	h.left = -1
	u, err := h.usage()
	if err != nil || u.UsedBytes+u.AvailBytes == 0 {
		return // a volume of unknown usage does not count as full
	}
	size := u.UsedBytes + u.AvailBytes // like df, leave out the blocks that are reserved for root
	u.UsedBytes -= min(u.UsedBytes, uint64(h.borrowed.Load()))
	limit := size / 100 * uint64(h.fill)
	h.left = max(0, int64(limit)-int64(u.UsedBytes))
	if u.UsedBytes >= limit && h.fill < 100 {
		h.full = fmt.Sprintf("the volume is %d %% full, and the limit is %d %%", u.UsedBytes*100/size, h.fill)
	}
}

// stretch records whether retention for standbys makes the log longer than it would be otherwise.
func (h *holds) stretch(is bool) {
	h.mu.Lock()
	h.stretched = is
	h.mu.Unlock()
}

// report describes the log retention for each standby. firsts has the index of the first entry in
// each group's log.
func (h *holds) report(segments []log.SegmentInfo, firsts map[uint64]uint64) []Hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := make([]Hold, 0, len(h.list))
	for _, name := range slices.Sorted(maps.Keys(h.list)) {
		x := h.list[name]
		if x.Reserved && !h.lasts(x) { // the reservation expired before a standby used it
			delete(h.list, name)
			h.dirty = true
			continue
		}
		r := Hold{Name: name, Positions: maps.Clone(x.After), Level: x.Level, Silent: h.now().Sub(x.Seen).Seconds(), State: HoldReserved}
		r.Holding = h.lasts(x)
		r.Reason = x.endReason
		r.Left = h.left
		if h.stretched && r.Holding {
			r.State = HoldExtended
		}
		if group, ok := x.missingFrom(firsts); ok {
			r.State = HoldLost
			r.Holding = false
			r.Reason = strings.TrimPrefix(
				fmt.Sprintf("%s; its next entries of group %d were removed from the log: it needs a new copy of the data",
					x.endReason, group), "; ")
		}
		r.Held = heldBytes(segments, x.After)
		list = append(list, r)
	}
	return list
}

// missingFrom returns a group in which the next entry that a standby or backup needs has been
// deleted, if there is one.
func (x *hold) missingFrom(firsts map[uint64]uint64) (group uint64, ok bool) {
	for _, group := range slices.Sorted(maps.Keys(x.After)) {
		if x.After[group]+1 < firsts[group] && !x.Earlier[group] {
			return group, true
		}
	}
	return 0, false
}

// heldBytes returns the total size of the segments that have entries after the given positions.
func heldBytes(segments []log.SegmentInfo, after map[uint64]uint64) (sum int64) {
	for _, s := range segments {
		if slices.ContainsFunc(s.Groups, func(r log.GroupRange) bool {
			a, ok := after[r.Group]
			return ok && a < r.Last
		}) {
			sum += s.Bytes
		}
	}
	return sum
}

// Hold records that the named standby is alive, supports the feature level, and has the group's
// entries up to after. This node retains the later entries, also across restarts, within the limits
// of HoldSilence and HoldDiskPercent. The position may decrease, because a standby may be
// recreated. It is sent to the other nodes every few seconds. Safe from any goroutine.
func (n *Node) Hold(name string, level, group, after uint64) {
	if n.holds.note(name, level, group, after) {
		n.tellCovered(name, group, after)
	}
}

// Renew records that a standby is alive, and leaves its positions unchanged. Safe from any goroutine.
func (n *Node) Renew(name string) { n.holds.renew(name) }

// Reserve retains log for a backup, or for a standby that has not read yet. Unlike Hold, it sets
// the positions of several groups at once, on this node only.
func (n *Node) Reserve(name string, level uint64, after map[uint64]uint64) {
	n.holds.reserve(name, level, after)
}

// Unhold ends this node's log retention for the named standby.
func (n *Node) Unhold(name string) { n.holds.drop(name) }

// Holds returns the state of the log retention for each standby. Safe from any goroutine.
func (n *Node) Holds() []Hold {
	return n.holds.report(n.log.Segments(), n.observeHolds())
}
