package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/link/wire"
)

// State is what a backup is good for.
type State string

// The states of a backup.
const (
	Whole      State = "whole"
	Short      State = "short"      // a piece of its log is missing: what comes before is good
	Unfinished State = "unfinished" // it is being taken, or was broken off
	Damaged    State = "damaged"
	Newer      State = "newer" // of a form that this version does not read
)

// Backup is one of a place.
type Backup struct {
	ID      string    `json:"id"`
	Cluster string    `json:"cluster"` // whose it is, "" where that is not known
	Version string    `json:"version"` // of the program that wrote it
	Began   time.Time `json:"began"`
	// From and Until are the moments that it can be restored to, both included.
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
	Bytes int64     `json:"bytes"`
	Files int       `json:"files"`
	State State     `json:"state"`
	// Fault says more of a State that is not Whole.
	Fault string `json:"trouble,omitempty"`
	// EncryptedTo are the public keys of an encrypted backup.
	EncryptedTo []string `json:"encrypted_to,omitempty"`

	in       Place
	manifest manifest
	seeds    []File
	pieces   []pieceFile

	identities []age.Identity // set by Unlock
}

// place is where the backup stands among others: by its source's clock, as far as that is known.
func (b *Backup) place() time.Time {
	if b.From.IsZero() {
		return b.Began
	}
	return b.From
}

// usable says whether it can be restored, to some moment at least.
func (b *Backup) usable() bool { return b.State == Whole || b.State == Short }

// of says whether a file is of a backup, rank which of its files go first.
func of(f File, id string) bool { return strings.HasPrefix(f.Name, id+"/") }

func rank(f File) int {
	if strings.HasPrefix(path.Base(f.Name), manifestName) {
		return 0
	}
	return 1
}

// List has the backups of a place, the oldest first. It reads their manifests; Verify reads all
// else.
func List(ctx context.Context, p Place) ([]*Backup, error) {
	files, err := p.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p, err)
	}
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	var list []*Backup
	for _, f := range files {
		id, name, _ := strings.Cut(f.Name, "/")
		if !isID(id) || name == "" {
			continue
		}
		if len(list) == 0 || list[len(list)-1].ID != id {
			began, _ := time.Parse(idTime, id[:len(idTime)])
			list = append(list, &Backup{ID: id, Began: began, in: p})
		}
		b := list[len(list)-1]
		b.Files++
		b.Bytes += f.Bytes
		if err := b.take(ctx, f, name); err != nil {
			return nil, err
		}
	}
	for _, b := range list {
		b.validate()
	}
	slices.SortStableFunc(list, func(a, b *Backup) int { return a.place().Compare(b.place()) })
	return list, nil
}

// take notes one of the backup's files. The pieces come in their order.
func (b *Backup) take(ctx context.Context, f File, name string) error {
	switch x, ok := asPiece(f, name); {
	case ok:
		b.pieces = append(b.pieces, x)
	case strings.HasPrefix(name, manifestName) && path.Ext(name) == manifestEnd:
		text, err := b.read(ctx, f.Name, manifestBytesMax)
		if err == nil {
			err = jsontext.Explain(json.Unmarshal(text, &b.manifest))
		} else if !errors.As(err, new(damaged)) {
			return err
		}
		if err != nil {
			b.State, b.Fault = Damaged, err.Error()
		}
	default:
		b.seeds = append(b.seeds, f)
	}
	return nil
}

// read reads a small file whole.
func (b *Backup) read(ctx context.Context, name string, bytesMax int64) ([]byte, error) {
	in, err := b.in.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return unseal(name, in, bytesMax)
}

// validate says what the backup is good for.
func (b *Backup) validate() {
	m := &b.manifest
	b.Cluster, b.Version, b.EncryptedTo = m.Seed.Cluster, m.Version, m.recipients()
	switch {
	case b.State == Damaged:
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
	b.State, b.From = Whole, time.UnixMilli(m.from()).UTC()
	last := 0
	for i, x := range b.pieces { // two runs that went on with one backup have written some twice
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

// end is where the backup's log ends.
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

// describe is what Run has made.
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

// places are where the log begins that follows the snapshots.
func (m *manifest) places() map[uint64]wire.Position {
	at := map[uint64]wire.Position{}
	for _, f := range m.Seed.Files {
		at[f.Position.Group] = f.Position
	}
	return at
}
