package witness

import (
	"context"
	"errors"
)

// noRace is the value of a scratch key that a probe has had to create.
var noRace = tally{}.encode()

// ProbeWrite returns nil if the store writes. It stores the scratch key's own value again, so a
// race that is under way keeps its count. A conflict shows that the store has just written.
func ProbeWrite(ctx context.Context, scratch Store) error {
	value, version, err := scratch.Get(ctx)
	if err != nil {
		return err
	}
	if version == "" {
		value = noRace
	}
	return unlessConflict(scratch.Swap(ctx, version, value))
}

// ProbeAdmission returns nil if the store admits a write. The write's condition is false once the
// key exists, so the store checks its permissions and its quota, and adds nothing to its history.
func ProbeAdmission(ctx context.Context, scratch Store) error {
	return unlessConflict(scratch.Swap(ctx, "", noRace))
}

func unlessConflict(err error) error {
	if errors.Is(err, ErrConflict) {
		return nil
	}
	return err
}
