package backup

import (
	"context"
	"slices"
	"strings"
	"time"
)

// A damage note is a file that records a failed verification, so that a listing shows the damage
// without reading the backup. Its name is notePrefix and the name of the damaged file. Only its
// name is read, because the storage may damage the note too.
const (
	notePrefix = "damaged-"
	noteText   = "The file that this note names has failed verification. \"understudy backup verify\" removes the note once it passes.\n"
)

// condition is the state of a backup by its manifest and the names of its log files.
type condition struct {
	state State
	fault string
	until time.Time
}

// readable reports whether the backup is usable, or would be without its damage notes.
func (b *Backup) readable() bool {
	return b.usable() || b.listed.state == Whole || b.listed.state == Short
}

// applyDamage sets the backup's State, Fault and Until from its listed condition, its damage notes
// and its missing snapshots. Damage to a later log file leaves the times before that file restorable.
func (b *Backup) applyDamage() {
	b.State, b.Fault, b.Until = b.listed.state, b.listed.fault, b.listed.until
	for _, note := range b.notes {
		file := strings.Replace(note, "/"+notePrefix, "/", 1)
		i := slices.IndexFunc(b.pieces, func(x pieceFile) bool { return x.Name == file })
		if !b.usable() || (i < 0 && strings.HasSuffix(file, pieceEnd)) { // that log file was removed, or is behind a gap
			continue
		}
		b.Fault = file + " has failed verification"
		if i > 0 {
			b.State = Short
			b.Until = earliest(b.Until, b.pieces[i-1].until)
		} else {
			b.State = Damaged
			b.Until = time.Time{}
		}
	}
	for i := range b.manifest.Seed.Files {
		name := snapshotName(b.ID, i)
		if b.usable() && !slices.ContainsFunc(b.seeds, func(f File) bool { return f.Name == name }) {
			b.State, b.Fault, b.Until = Damaged, name+" is missing", time.Time{}
		}
	}
	if b.usable() && b.refusal != nil && !b.verified {
		b.State, b.Fault = Unreadable, CannotRead+b.refusal.Error()
	}
}

// Check is Verify, and also records the result in b and in the storage: it writes a note for the
// first damaged file, and removes outdated notes. A storage that is read-only is no error.
func (b *Backup) Check(ctx context.Context, progress func(done, total int64)) ([]Fault, error) {
	faults, err := Verify(ctx, b, progress)
	if err != nil || !b.readable() {
		return faults, err
	}
	var notes []string
	if i := slices.IndexFunc(faults, func(f Fault) bool { return f.File != b.ID }); i >= 0 {
		notes = []string{strings.Replace(faults[i].File, "/", "/"+notePrefix, 1)}
	}
	if len(notes) > 0 && !slices.Contains(b.notes, notes[0]) {
		_ = b.in.Put(ctx, notes[0], strings.NewReader(noteText), int64(len(noteText)))
	}
	if outdated := slices.DeleteFunc(b.notes, func(note string) bool { return slices.Contains(notes, note) }); len(outdated) > 0 {
		_ = b.in.Remove(ctx, outdated...)
	}
	b.notes = notes
	b.verified = len(faults) == 0
	b.applyDamage()
	return faults, nil
}

// intact returns nil if the backup has passed Check since it was listed, and calls Check if
// necessary. The error has the type damaged unless the storage cannot be read.
func (b *Backup) intact(ctx context.Context) error {
	if b.verified {
		return nil
	}
	faults, err := b.Check(ctx, func(int64, int64) {})
	if len(faults) > 0 {
		return damaged{faults[0].File, faults[0].What}
	}
	return err
}
