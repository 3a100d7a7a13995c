package durable

import (
	"errors"
	"fmt"
	"syscall"
)

// SyncError is what a sync failed with. Whatever the cause was, bytes written before the sync may
// not be on the disk, though they can still be read; a second sync succeeds without them. They have
// to be written again, into another file: some file systems do not even write the same place of the
// same file again before they are mounted anew.
type SyncError struct{ Err error }

func (e *SyncError) Error() string { return e.Err.Error() }

func (e *SyncError) Unwrap() error { return e.Err }

// OfSync makes a sync's error a SyncError; nil stays nil.
func OfSync(err error) error {
	if err == nil {
		return nil
	}
	return &SyncError{err}
}

// IsFull says whether err means that there was no room, on the disk or in a quota. Nothing was
// written then, and the same may be tried again once there is room. A SyncError never means that,
// even where its cause is a full disk.
func IsFull(err error) bool {
	var lost *SyncError
	return !errors.As(err, &lost) && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT))
}

// OutOfFiles answers nil unless err means that a file could not be opened for want of file
// descriptors. Nothing was done then, and the same may be tried again once there are some. The
// answer wraps err, and names the limit that was reached.
func OutOfFiles(err error) error {
	switch {
	case errors.Is(err, syscall.EMFILE):
		var limit syscall.Rlimit
		if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
			return fmt.Errorf("this process has reached its open file limit (LimitNOFILE, ulimit -n): %w", err)
		}
		return fmt.Errorf("this process has reached its limit of %d open files (LimitNOFILE, ulimit -n): %w", limit.Cur, err)
	case errors.Is(err, syscall.ENFILE):
		return fmt.Errorf("the system has reached its open file limit (fs.file-max): %w", err)
	}
	return nil
}
