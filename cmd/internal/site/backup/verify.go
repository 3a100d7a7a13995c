package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/link/wire"
)

// Fault describes a file of a backup that is corrupt or missing.
type Fault struct {
	Backup string `json:"backup"`
	File   string `json:"file"`
	What   string `json:"what"`
}

// Verify reads all files of a backup, checks their checksums and the continuity of the log, and
// returns the faults. Without the key to an encrypted backup it checks only the ciphertext. An
// error means that the storage cannot be read. Verify ignores damage notes, and writes none.
func Verify(ctx context.Context, b *Backup, progress func(done, total int64)) (faults []Fault, err error) {
	note := func(err error) error {
		if d, ok := errors.AsType[damaged](err); ok {
			faults = append(faults, Fault{b.ID, d.Name, d.What})
			return nil
		}
		return err
	}
	if b.listed.state != Whole && b.listed.state != Unfinished {
		faults = append(faults, Fault{b.ID, b.ID, b.listed.fault})
	}
	if !b.readable() {
		return faults, nil
	}
	m := b.meter(progress)
	for i := range b.manifest.Seed.Files {
		if err := note(b.snapshot(ctx, i, m)); err != nil {
			return faults, fmt.Errorf("%s: %w", snapshotName(b.ID, i), err)
		}
	}
	if b.Locked() {
		for x, read := range b.readPieces(ctx, b.pieces, verifyAheadBytes) {
			if err := note(read.err); err != nil {
				return faults, fmt.Errorf("%s: %w", x.Name, err)
			}
			_, _ = m.Write(read.text)
		}
		return faults, nil
	}
	known := len(faults)
	err = note(b.log(ctx, verifyAheadBytes, func(pieceFile) bool { return true }, func(uint64, wire.Item) error { return nil }, m))
	if err != nil || len(faults) == known {
		return faults, err
	}
	first := faults[known].File // b.log stops at the first damaged piece, so check the others too
	for _, x := range b.pieces {
		if x.Name == first {
			continue
		}
		if _, err := b.read(ctx, x.Name, pieceBytesMax); note(err) != nil {
			return faults, err
		}
	}
	return faults, nil
}
