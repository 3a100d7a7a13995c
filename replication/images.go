package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// An image is an on-disk copy of the state of all groups, from which a former primary is rewound
// after a failover. It is usable only if it is not ahead of the promoted standby. At most two are
// kept: the newest that every standby has reached, and a newer one that replaces it once they have
// reached that too.
//
// The first image copies the state that is on disk when a standby arrives. A new checkpoint would
// move the only usable state past the standby's position, and the primary might fail before the
// standby caught up.
//
// An image may refer to message bodies in a segment that the current state no longer needs. Such a
// segment is called spent, and is kept until all images that were begun before it was spent are
// gone.

const (
	imagesMax    = 2
	imageBytes   = 64 << 10 // maximum size of an image's JSON record
	imageSuffix  = ".json"
	imageEvery   = 4 // a new image is due after this many times Options.CheckpointBytes of log
	imageRetries = 3 // attempts to get an up-to-date checkpoint for an image
)

// image is the record of one on-disk copy of the state, which is kept for rewinding.
type image struct {
	Number uint64 `json:"number"`
	// Most is, by group, an upper bound of the image's applied index.
	Most map[uint64]uint64 `json:"most"`
}

// reached reports whether a standby at the given positions has every entry that the image includes.
func (i *image) reached(at map[uint64]uint64) bool {
	for g, limit := range i.Most {
		if at[g] < limit {
			return false
		}
	}
	return true
}

// images tracks the copies of the store that a node keeps for rewinding. It belongs to the
// goroutine that makes checkpoints and drops segments.
type images struct {
	fs    vfs.FS
	dir   string // the images' directory; "" disables images
	list  []image
	begun uint64 // the number of the latest image that was begun
	// outdated is the number of the latest image that an erasure waits for.
	outdated uint64
	// spentAt has the log segments that the current state no longer needs. An image that was begun
	// while a segment was still needed may refer to it; a later one does not.
	spentAt map[uint64]spentSegment
	tried   time.Duration
	checked time.Duration // when Options.ImageKeepsSpace was last asked
	written uint64        // bytes that the log had written when the latest image was made
}

type spentSegment struct {
	begun uint64 // the number of the latest image that was begun while the segment was needed
	bytes int64
}

func newImages(o *Options) *images {
	return &images{fs: o.FS, dir: o.ImageDir, spentAt: map[uint64]spentSegment{}}
}

func (x *images) path(number uint64) string {
	return x.fs.PathJoin(x.dir, strconv.FormatUint(number, 10))
}

// load finds the images that an earlier process has left, and deletes the incomplete ones.
func (x *images) load() error {
	if x.dir == "" {
		return nil
	}
	names, err := x.fs.List(x.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the rewind images: %w", err)
	}
	whole := map[string]bool{}
	for _, name := range names {
		number, is := strings.CutSuffix(name, imageSuffix)
		if !is {
			continue
		}
		if i, err := x.read(x.fs.PathJoin(x.dir, name)); err == nil &&
			strconv.FormatUint(i.Number, 10) == number && slices.Contains(names, number) {
			x.list = append(x.list, i)
			whole[number], whole[name] = true, true
			x.begun = max(x.begun, i.Number)
		}
	}
	slices.SortFunc(x.list, func(a, b image) int { return int(int64(a.Number) - int64(b.Number)) })
	for _, name := range names {
		if !whole[name] {
			err = errors.Join(err, x.fs.RemoveAll(x.fs.PathJoin(x.dir, name)))
		}
	}
	return err
}

func (x *images) read(name string) (i image, err error) {
	b, err := durable.Read(x.fs, name, imageBytes)
	if err == nil {
		err = json.Unmarshal(b, &i)
	}
	return i, err
}

// keep writes the record of an image whose files are complete, and adds it to the list.
func (x *images) keep(i image) error {
	b, err := json.Marshal(i)
	if err != nil {
		return fmt.Errorf("encode a rewind image's record: %w", err)
	}
	if err := durable.Replace(x.fs, x.path(i.Number)+imageSuffix, b); err != nil {
		return err
	}
	x.list = append(x.list, i)
	return nil
}

// drop removes the oldest image. Its record is removed durably first, so that a power cut cannot
// bring back an image without its files.
func (x *images) drop() error {
	i := x.list[0]
	x.list = slices.Delete(x.list, 0, 1)
	err := durable.Remove(x.fs, x.path(i.Number)+imageSuffix)
	return errors.Join(err, x.fs.RemoveAll(x.path(i.Number)))
}

// spent reports whether the current state is known not to need a segment.
func (x *images) spent(segment uint64) bool {
	_, ok := x.spentAt[segment]
	return ok
}

func (x *images) spend(s log.SegmentInfo) {
	if len(x.list) > 0 {
		x.spentAt[s.ID] = spentSegment{x.begun, s.Bytes}
	}
}

func (x *images) dropped(segment uint64) { delete(x.spentAt, segment) }

// spentBytes returns the total size of the segments that only images need.
func (x *images) spentBytes() (sum int64) {
	for _, s := range x.spentAt {
		sum += s.bytes
	}
	return sum
}

// need reports whether an image may need a segment that the current state no longer needs. The
// image may refer to message bodies in it, or need its entries for a replay. That applies only to
// images begun before the segment was spent, because a checkpoint had passed the segment by then.
func (x *images) need(segment uint64) bool {
	return slices.ContainsFunc(x.list, func(i image) bool { return i.Number <= x.spentAt[segment].begun })
}

// following is what the node knows about its standbys, from which it decides which rewind images to
// keep.
type following struct {
	at       map[uint64]uint64 // by group: the lowest position of all standbys
	followed bool              // there is a standby that the log is kept for
	fenced   bool
	pressed  bool   // the volume is too full
	wasteful bool   // the only image has files that the store has deleted
	written  uint64 // bytes that the log has written
}

// plan returns how many of the oldest images to delete, and whether another may be made.
func (x *images) plan(f following) (drop int, more bool) {
	n := len(x.list)
	switch {
	case f.pressed || (!f.followed && !f.fenced):
		return n, false
	case !f.followed:
		return 0, false
	case n > 1 && x.list[1].reached(f.at):
		drop, n = 1, n-1
	}
	if n != 1 {
		return drop, n < imagesMax
	}
	only := &x.list[drop]
	return drop, only.reached(f.at) && (f.written != x.written || f.wasteful || only.Number <= x.outdated || x.keepsSpent(only))
}

// keepsSpent reports whether an image keeps a segment that a new image would not need. An idle node
// must replace such an image too, or its disk would stay occupied until the next write.
func (x *images) keepsSpent(i *image) bool {
	for _, s := range x.spentAt {
		if i.Number <= s.begun {
			return true
		}
	}
	return false
}

// image deletes and creates rewind images, so that there is one of a state that every standby has
// reached. written is the number of bytes that the log has written.
func (k *keeper) image(ctx context.Context, written uint64) {
	x, n := k.n.images, k.n
	if x.dir == "" {
		return
	}
	f := following{fenced: n.opts.Fenced(), pressed: n.holds.pressed(), written: written}
	f.at, f.followed = n.holds.reached(idsOf(n.all())) // all groups: an image may include one whose replica has moved away
	// The log written between two images must be kept, so heavy writing makes the next image due
	// sooner.
	early := n.mono()-x.tried < n.opts.ImageInterval && written-x.written < imageEvery*uint64(n.opts.CheckpointBytes)
	if n.opts.OneOfSeveral != nil && n.opts.OneOfSeveral() {
		f.followed = true
		f.at = nil
		if !early { // the other standbys' positions are unknown, so assume that they have reached the images by now
			f.at = n.applied()
		}
	}
	if len(x.list) == 1 && !early && n.opts.ImageKeepsSpace != nil && n.mono()-x.checked >= n.opts.ImageInterval {
		x.checked = n.mono()
		f.wasteful = n.opts.ImageKeepsSpace(x.path(x.list[0].Number))
	}
	drop, more := x.plan(f)
	k.dropImages(drop)
	if !more || (x.tried != 0 && early) {
		return
	}
	x.tried = n.mono()
	x.written = written
	n.warn("cannot create a rewind image: after a failover this node may need an initial snapshot", k.makeImage(ctx))
}

// dropImages removes a number of the oldest images.
func (k *keeper) dropImages(count int) {
	for range count {
		k.n.warn("cannot remove a rewind image", k.n.images.drop())
	}
}

func (n *Node) warn(what string, err error) {
	if err != nil && n.ctx.Err() == nil {
		n.logger.Warn(what, "error", err)
	}
}

var errBusyCheckpoint = errors.New("no checkpoint reached the applied index")

// makeImage creates the next image. The first copies the existing checkpoint. Later ones wait for a
// checkpoint of everything applied so far.
func (k *keeper) makeImage(ctx context.Context) error {
	x, n := k.n.images, k.n
	x.begun++
	if len(x.list) > 0 {
		k.since = x.tried
		k.sinceBytes = x.written
		var err error
		k.await(ctx, func() { err = n.checkpointNow(ctx) })
		if err != nil || len(x.list) == 0 { // a full disk may have taken the images meanwhile
			return err
		}
	}
	if err := n.opts.Image(x.path(x.begun)); err != nil {
		return err
	}
	return x.keep(image{Number: x.begun, Most: n.applied()})
}

// checkpointNow returns once every group has a checkpoint that includes all entries applied before
// the call.
func (n *Node) checkpointNow(ctx context.Context) error {
	now := n.applied()
	for try := 0; n.durableBefore(now); try++ {
		if try == imageRetries {
			return errBusyCheckpoint
		}
		n.checkpoint(ctx)
	}
	return nil
}

// durableBefore reports whether any group's newest checkpoint is before its index in at.
func (n *Node) durableBefore(at map[uint64]uint64) bool {
	for _, g := range n.replicas() {
		if durable, _ := g.machine.Durable(); durable < at[g.id] {
			return true
		}
	}
	return false
}

// applied returns this node's applied index, by group.
func (n *Node) applied() map[uint64]uint64 {
	at := map[uint64]uint64{}
	for _, g := range n.replicas() {
		at[g.id], _ = g.machine.Applied()
	}
	return at
}
