package api

import "errors"

// CheckLevel returns a Conflict if a group is below the feature level that a change needs, because
// nodes of an older release could not read the change.
func CheckLevel(needs, level uint64) error {
	if needs <= level {
		return nil
	}
	return Conflict{Err: errors.New("older versions cannot read this: finalize the upgrade first (see understudy upgrade status)")}
}
