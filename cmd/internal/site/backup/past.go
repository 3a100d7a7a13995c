package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// clocksApart is the margin for differences between clocks. A point-in-time restore reads log files
// until their recovery point is this much later than the requested time.
const clocksApart = time.Hour

// Past is the content of a backup up to a point in time. It implements standby.Past.
type Past struct {
	b     *Backup
	at    time.Time // the time to restore; zero means the end of the backup
	meter *meter
}

// meter counts the bytes read from a backup, and reports them to a progress callback.
type meter struct {
	done, total int64
	tell        func(done, total int64)
}

func (b *Backup) meter(tell func(done, total int64)) *meter {
	return &meter{total: b.Bytes, tell: tell}
}

func (m *meter) Write(p []byte) (int, error) {
	m.done += int64(len(p))
	m.tell(m.done, m.total)
	return len(p), nil
}

// Choose selects the newest backup that covers the time at. A zero time selects the latest recovery
// point. If id is not empty, only that backup is considered.
func Choose(list []*Backup, id string, at time.Time, progress func(done, total int64)) (*Past, *Backup, error) {
	b, err := choose(list, id, at)
	if err != nil {
		return nil, b, err
	}
	return &Past{b, at, b.meter(progress)}, b, nil
}

func choose(list []*Backup, id string, at time.Time) (*Backup, error) {
	usable := slices.DeleteFunc(slices.Clone(list), func(b *Backup) bool { return !b.usable() || (id != "" && b.ID != id) })
	if len(usable) == 0 {
		return nil, nothing(list, id)
	}
	newest := usable[len(usable)-1]
	kin := family(usable, newest.Cluster)
	if i := slices.IndexFunc(usable, func(b *Backup) bool { return !kin[b.Cluster] }); i >= 0 {
		return nil, fmt.Errorf("there are backups of several clusters, such as %s of %s and %s of %s: choose one with --backup",
			usable[i].ID, usable[i].Cluster, newest.ID, newest.Cluster)
	}
	b, err := latestCovering(usable, at)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(list, func(x *Backup) bool { return id == "" && x.mayOutdo(b, at) }); i >= 0 {
		return nil, fmt.Errorf("backup %s may be newer than %s, but %s. Make it readable, or give it up with --backup %[2]s",
			list[i].ID, b.ID, list[i].Fault)
	}
	if err := b.refuseReplaced(usable, at); err != nil {
		return b, err
	}
	if err := b.refuseCopy(usable, at); err != nil {
		return b, err
	}
	if b.State == Short && id == "" && at.IsZero() { // the restore would silently lack the messages behind the damage
		return b, fmt.Errorf("backup %s %w: %s. Repair it, or give up the later part with --at %s --backup %[1]s",
			b.ID, ErrShort, b.Fault, moment(b.Until))
	}
	return b, nil
}

// ErrShort is the error of Choose if the newest backup cannot be read to its end. Choose returns that backup with it.
var ErrShort = errors.New("is short")

// mayOutdo reports whether b is unreadable, and might otherwise be restored in place of the chosen backup. A restore that
// skipped it would silently lose the newer messages.
func (b *Backup) mayOutdo(chosen *Backup, at time.Time) bool {
	if at.IsZero() {
		return b.State == Unreadable && (b.Began.After(chosen.Began) || b.Until.After(chosen.Until))
	}
	return b.State == Unreadable && b.Began.After(chosen.Began) && !at.Before(b.Began)
}

// latestCovering returns the newest backup that covers a time, or else that with the latest recovery
// point if the time is zero.
func latestCovering(usable []*Backup, at time.Time) (*Backup, error) {
	if at.IsZero() {
		return slices.MaxFunc(usable, func(a, b *Backup) int { return a.Until.Compare(b.Until) }), nil
	}
	for _, b := range slices.Backward(usable) {
		if !at.Before(b.From) && !at.After(b.Until) {
			return b, nil
		}
	}
	return nil, fmt.Errorf("no backup covers %s; the backups cover %s", moment(at), ranges(usable))
}

func nothing(list []*Backup, id string) error {
	for _, b := range slices.Backward(list) {
		if id == "" || b.ID == id {
			return fmt.Errorf("no backup can be restored: %s: %s", b.ID, b.Fault)
		}
	}
	if id != "" {
		return fmt.Errorf("there is no backup %s", id)
	}
	return errors.New("there is no backup")
}

// ranges formats the time ranges that the backups cover.
func ranges(list []*Backup) string {
	var all []string
	for _, b := range list {
		all = append(all, moment(b.From)+" to "+moment(b.Until))
	}
	return strings.Join(all, ", ")
}

func moment(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Seed implements standby.Past.
func (p *Past) Seed() wire.Seed { return p.b.manifest.Seed }

// Fetch implements standby.Past.
func (p *Past) Fetch(ctx context.Context, fs vfs.FS, dir string) error {
	if p.b.Locked() {
		return p.b.errLocked()
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for i, f := range p.Seed().Files {
		out, err := fs.Create(link.SeedPath(dir, f.Position.Group), vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		if err := errors.Join(p.b.snapshot(ctx, i, io.MultiWriter(out, p.meter)), out.Close()); err != nil {
			return err
		}
	}
	return nil
}

// snapshot copies snapshot i to a writer and verifies its checksum. Without the key to an encrypted
// backup it copies the ciphertext. A missing or corrupt file gives an error of type damaged.
func (b *Backup) snapshot(ctx context.Context, i int, to io.Writer) error {
	name := snapshotName(b.ID, i)
	f := b.manifest.Seed.Files[i]
	in, err := b.in.Open(ctx, name)
	if errors.Is(err, os.ErrNotExist) {
		return damaged{name, "it is missing"}
	}
	if err != nil {
		return err
	}
	defer in.Close()
	from := io.Reader(contextReader{ctx, in})
	want := stored{f.Bytes, f.SHA256}
	if e := b.manifest.Encryption; b.Locked() {
		want = e.Snapshots[i]
	} else if e != nil {
		from = &decrypter{name: name, keys: b.identities, from: from}
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(sum, to), from)
	if err != nil {
		return err
	}
	if n != want.Bytes || hex.EncodeToString(sum.Sum(nil)) != want.SHA256 {
		return damaged{name, "the file is corrupt"}
	}
	return nil
}

// contextReader is a reader that fails once its context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (x contextReader) Read(b []byte) (int, error) {
	if err := x.ctx.Err(); err != nil {
		return 0, err
	}
	return x.r.Read(b)
}

// Entries implements standby.Past.
func (p *Past) Entries(ctx context.Context, each func(group uint64, item wire.Item) error) error {
	ended := map[uint64]bool{}
	err := p.b.log(ctx, aheadBytes, func(x pieceFile) bool {
		return p.at.IsZero() || x.until.Before(p.at.Add(clocksApart))
	}, func(group uint64, item wire.Item) error {
		if stamp := entry.Stamp(item.Data); !p.at.IsZero() && stamp > p.at.UnixMilli() {
			ended[group] = true
		}
		if ended[group] {
			return nil
		}
		return each(group, item)
	}, p.meter)
	if bad := (damaged{}); errors.As(err, &bad) {
		if i := slices.IndexFunc(p.b.pieces, func(x pieceFile) bool { return x.Name == bad.Name }); i > 0 {
			if !p.at.IsZero() && !p.at.After(p.b.pieces[i-1].until) { // only the margin for the clocks is damaged
				return nil
			}
			err = fmt.Errorf("%w; the earlier part can be restored with --at %s --backup %s", err, moment(p.b.pieces[i-1].until), p.b.ID)
		}
	}
	return err
}

// log calls each once for every entry after the snapshots, in log order within a group. The last
// log file that it reads is the first for which more returns false. A corrupt file or a gap gives
// an error of type damaged.
func (b *Backup) log(
	ctx context.Context, ahead int64, more func(pieceFile) bool, each func(group uint64, item wire.Item) error, m *meter,
) error {
	at := b.manifest.positions()
	pieces := b.pieces
	if last := slices.IndexFunc(pieces, func(x pieceFile) bool { return !more(x) }); last >= 0 {
		pieces = pieces[:last+1]
	}
	for x, read := range b.readPieces(ctx, pieces, ahead) {
		text, err := read.text, read.err
		if err != nil {
			return err
		}
		_, err = decodePiece(text, func(group uint64, item wire.Item) error {
			place, known := at[group]
			if !known { // the group was added after the snapshots
				place.Position = entry.Origin()
			}
			if group > placement.GroupsMax {
				return errUnfit{fmt.Errorf("there is no group %d", group)}
			}
			if item.Index <= place.Index { // a duplicate entry, written by a concurrent run
				return nil
			}
			next, err := link.Follows(place.Position, item)
			if err != nil {
				return errUnfit{err}
			}
			at[group] = wire.Position{Group: group, Position: next}
			return each(group, item)
		})
		if errors.As(err, new(errUnfit)) || errors.Is(err, wire.ErrDamaged) || errors.Is(err, errHead) {
			return damaged{x.Name, err.Error()}
		}
		if err != nil {
			return err
		}
		_, _ = m.Write(text)
	}
	return nil
}

// errUnfit is the error for an entry that does not continue its group's log.
type errUnfit struct{ error }

func (e errUnfit) Unwrap() error { return e.error }
