package witness

import (
	"context"
	"errors"
)

// noRace is the value with which a write probe creates the witness's test key if that is missing.
var noRace = tally{}.encode()

// ProbeWrite returns nil if the store accepts writes. It rewrites the test key with its current
// value, so as not to disturb a running test of concurrent writers. A conflict is a success too,
// because it shows that the store has just accepted another write.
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
