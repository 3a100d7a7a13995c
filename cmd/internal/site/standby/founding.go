package standby

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/durable"
)

// uncheckedFile marks a node that has formed a new primary, until the witness has shown that no other
// site is active. A restart would otherwise end that check.
const uncheckedFile = "witness-unchecked"

// Unchecked reports whether a node has to look in the witness for another active site, for
// Options.Founding. founding reports that this process began with an empty directory.
func Unchecked(dir *datadir.Dir, witness string, founding bool) (bool, error) {
	switch {
	case witness == "":
		return false, nil
	case founding:
		return true, dir.Replace(uncheckedFile, nil)
	}
	return dir.Has(uncheckedFile)
}

// awaitWitnessCheck removes uncheckedFile once the check has ended.
func (s *Site) awaitWitnessCheck(ctx context.Context) {
	for s.failover.Unchecked() {
		if !task.Sleep(ctx, gateInterval) {
			return
		}
	}
	if err := s.dir.Remove(uncheckedFile); err != nil {
		s.log.Warn("the next start has to check the witness again", "error", err)
	}
}

// rejoinedMark is a subdirectory that marks a data directory whose data a rejoin has moved aside.
const rejoinedMark = "awaits-snapshot"

// ExpectStandby keeps an emptied data directory from starting as a new primary.
func ExpectStandby(fs vfs.FS, data string) error {
	return errors.Join(durable.MakeDir(fs, data, 0o700), durable.MakeDir(fs, filepath.Join(data, rejoinedMark), 0o700))
}

// IsExpected reports whether ExpectStandby has marked a directory.
func IsExpected(dir *datadir.Dir) (bool, error) { return dir.Has(rejoinedMark) }

// forgetExpectation removes that mark once the directory belongs to a cluster again.
func forgetExpectation(dir *datadir.Dir) error {
	if marked, err := IsExpected(dir); !marked || dir.Fresh() {
		return err
	}
	return dir.Remove(rejoinedMark)
}
