package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/link/wire"
)

// State describes whether a backup can be restored.
type State string

// The states of a backup.
const (
	Whole      State = "whole"
	Short      State = "short"      // a log piece is missing or damaged; earlier times can be restored
	Unfinished State = "unfinished" // the backup is in progress, or was interrupted
	Damaged    State = "damaged"
	Newer      State = "newer"      // the backup's format is too new for this version
	Unreadable State = "unreadable" // the storage refuses a file; the backup may be intact
)

// CannotRead begins the description of a fault that may end without any change to the backup.
const CannotRead = "it cannot be read: "

// Backup describes one stored backup.
type Backup struct {
	ID      string    `json:"id"`
	Cluster string    `json:"cluster"` // ID of the backed-up cluster; empty if unknown
	Version string    `json:"version"` // version of the program that wrote the backup
	Began   time.Time `json:"began"`
	// From and Until are the earliest and the latest time to which the backup can be restored.
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
	Bytes int64     `json:"bytes"`
	Files int       `json:"files"`
	State State     `json:"state"`
	// Fault says what is wrong with the backup, if its State is not Whole.
	Fault string `json:"trouble,omitempty"`
	// EncryptedTo are the public keys of an encrypted backup.
	EncryptedTo []string `json:"encrypted_to,omitempty"`

	in           Place
	manifest     manifest
	manifestFile string
	completed    time.Time // when the manifest was written, by the storage's clock
	seeds        []File
	pieces       []pieceFile

	listed   condition
	notes    []string // the names of its damage notes
	refusal  error    // why the storage does not hand out one of its files
	verified bool     // it has passed Check

	identities []age.Identity // set by Unlock
}

// sortTime returns the time by which backups are ordered: the earliest restorable time, which is by
// the cluster's clock, or the start time if that is unknown.
func (b *Backup) sortTime() time.Time {
	if b.From.IsZero() {
		return b.Began
	}
	return b.From
}

// usable reports whether the backup can be restored to at least one point in time.
func (b *Backup) usable() bool { return b.State == Whole || b.State == Short }

// belongsTo reports whether a file belongs to the backup with this ID.
func belongsTo(f File, id string) bool { return strings.HasPrefix(f.Name, id+"/") }

func rank(f File) int {
	if strings.HasPrefix(path.Base(f.Name), manifestName) {
		return 0
	}
	return 1
}

// List returns the backups in p, oldest first. It reads only their manifests; Verify reads the
// other files. It fails only if the storage as a whole cannot be read.
func List(ctx context.Context, p Place) ([]*Backup, error) {
	files, err := p.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p, err)
	}
	return backupsOf(ctx, p, files)
}

// backupsOf returns the backups to which the files of p belong.
func backupsOf(ctx context.Context, p Place, files []File) ([]*Backup, error) {
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	var list []*Backup
	for _, f := range files {
		id, name, _ := strings.Cut(f.Name, "/")
		if !isID(id) || (name == "" && f.err == nil) {
			continue
		}
		if len(list) == 0 || list[len(list)-1].ID != id {
			began, _ := time.Parse(idTime, id[:len(idTime)])
			list = append(list, &Backup{ID: id, Began: began, in: p})
		}
		b := list[len(list)-1]
		b.Files++
		b.Bytes += f.Bytes
		err := b.addFile(ctx, f, name)
		if ctx.Err() != nil || errors.As(err, new(*url.Error)) { // an outage says nothing about this backup
			return nil, cmp.Or(err, ctx.Err())
		}
		b.refusal = cmp.Or(b.refusal, f.err, err)
	}
	for _, b := range list {
		if i := slices.IndexFunc(files, func(f File) bool { return f.archived && belongsTo(f, b.ID) }); i >= 0 && b.refusal == nil {
			b.refusal = tryOpen(ctx, p, files[i].Name)
		}
		b.validate()
		b.listed = condition{b.State, b.Fault, b.Until}
		b.applyDamage()
	}
	slices.SortStableFunc(list, func(a, b *Backup) int { return a.sortTime().Compare(b.sortTime()) })
	return list, nil
}

func tryOpen(ctx context.Context, p Place, name string) error {
	in, err := p.Open(ctx, name)
	if err != nil {
		return err
	}
	return in.Close()
}

// addFile records a file as the backup's manifest, a log file, a damage note or a snapshot. Files
// must be added in the order of their names.
func (b *Backup) addFile(ctx context.Context, f File, name string) error {
	switch x, ok := asPiece(f, name); {
	case ok:
		b.pieces = append(b.pieces, x)
	case strings.HasPrefix(name, notePrefix) && !strings.HasSuffix(name, partSuffix):
		b.notes = append(b.notes, f.Name)
	case strings.HasPrefix(name, manifestName) && path.Ext(name) == manifestEnd:
		b.manifestFile = f.Name
		b.completed = f.Written
		text, err := b.read(ctx, f.Name, manifestBytesMax)
		if err == nil {
			err = jsontext.Explain(json.Unmarshal(text, &b.manifest))
		} else if !errors.As(err, new(damaged)) {
			return err
		}
		if err != nil {
			b.State = Damaged
			b.Fault = err.Error()
		}
	default:
		b.seeds = append(b.seeds, f)
	}
	return nil
}

// read returns the content of a manifest or a log file, after verifying its checksum.
func (b *Backup) read(ctx context.Context, name string, bytesMax int64) ([]byte, error) {
	in, err := b.in.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return unseal(name, in, bytesMax)
}

// validate sets the backup's State and restorable time range from its manifest and file names.
func (b *Backup) validate() {
	m := &b.manifest
	b.Cluster = m.Seed.Cluster
	b.Version = m.Version
	b.EncryptedTo = m.recipients()
	switch {
	case b.State == Damaged:
		return
	case m.Format == 0 && b.refusal != nil:
		b.State = Unreadable
		b.Fault = CannotRead + b.refusal.Error()
		b.Until = b.Began // it reaches at least this far
		for _, x := range b.pieces {
			b.Until = latest(b.Until, x.until)
		}
		return
	case m.Format == 0:
		b.State = Unfinished
		b.Fault = "it has no manifest: it is in progress or was interrupted"
		return
	case m.Format > format:
		b.State = Newer
		b.Fault = fmt.Sprintf("it was written by %s (format %d); this version reads up to %d: use %s or later",
			m.Version, m.Format, format, m.Version)
		return
	case m.Encryption != nil && len(m.Encryption.Snapshots) != len(m.Seed.Files):
		b.State = Damaged
		b.Fault = "its manifest does not list its encrypted snapshots"
		return
	}
	b.State = Whole
	b.From = time.UnixMilli(m.from()).UTC()
	last := 0
	for i, x := range b.pieces { // numbers repeat if two runs have continued this backup at once
		if x.number > last+1 {
			b.pieces = b.pieces[:i]
			b.State, b.Fault = Short, fmt.Sprintf("piece %d of its log is missing", last+1)
			break
		}
		last = x.number
	}
	if last == 0 {
		b.State = Damaged
		b.Fault = "its log is missing"
		return
	}
	b.Until = b.pieces[len(b.pieces)-1].until
}

// end returns the header of the last log file, which has the positions at which the backup ends.
func (b *Backup) end(ctx context.Context) (pieceHead, error) {
	x := b.pieces[len(b.pieces)-1]
	text, err := b.read(ctx, x.Name, pieceBytesMax)
	if err != nil {
		return pieceHead{}, err
	}
	h, err := decodePiece(text, nil)
	if err == nil && len(h.At) < len(b.manifest.Seed.Files) {
		err = fmt.Errorf("it does not have %d Raft groups", len(b.manifest.Seed.Files))
	}
	if err != nil {
		return h, damaged{x.Name, err.Error()}
	}
	return h, nil
}

// describe returns the description of the new backup, which is Run's result.
func (t *taking) describe() *Backup {
	return &Backup{
		ID:          t.id,
		Cluster:     t.m.Seed.Cluster,
		Version:     t.m.Version,
		Began:       time.UnixMilli(t.m.Began).UTC(),
		From:        time.UnixMilli(t.m.from()).UTC(),
		Until:       t.until.UTC(),
		Bytes:       t.bytes,
		Files:       t.number + len(t.m.Seed.Files) + 1,
		EncryptedTo: t.m.recipients(),
	}
}

// positions returns the log position of each Raft group's snapshot.
func (m *manifest) positions() map[uint64]wire.Position {
	at := map[uint64]wire.Position{}
	for _, f := range m.Seed.Files {
		at[f.Position.Group] = f.Position
	}
	return at
}
