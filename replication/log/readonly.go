package log

import (
	"errors"
	"os"
)

// openReadOnly reads a log without sealing its newest segment. A seal would hide a lost end from the next start, and
// the replica would vote without entries that it has acknowledged.
func openReadOnly(o Options) (*Log, error) {
	l := unopenedLog(o)
	close(l.stopped)
	close(l.keeperDone)
	if err := l.readSegments(); err != nil {
		return nil, errors.Join(err, l.release())
	}
	return l, nil
}

func (l *Log) readSegments() error {
	found, err := list(l.o.FS, l.o.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	scanners, err := l.openSegments(&found)
	if err != nil {
		return err
	}
	newest, _, err := l.replayInPlace(scanners, found.end)
	if err != nil {
		return err
	}
	if newest == nil {
		return l.loss.Cause
	}
	if err := l.acceptLoss(l.segment(newest.header.id)); err != nil {
		return err
	}
	l.noteMissing()
	return l.settleGroups()
}
