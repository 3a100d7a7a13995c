package durable

import (
	"errors"
	"fmt"
	"syscall"
)

// SyncError wraps the error of a failed sync. Data written before it may be readable and yet not on
// disk, and a second sync succeeds without writing it. The data must be written again to another
// file, because some file systems do not write that part of the same file until they are remounted.
type SyncError struct{ Err error }

func (e *SyncError) Error() string { return e.Err.Error() }

func (e *SyncError) Unwrap() error { return e.Err }

// OfSync wraps a sync's error in a SyncError, and returns nil for nil.
func OfSync(err error) error {
	if err == nil {
		return nil
	}
	return &SyncError{err}
}

// IsFull reports whether err means that the disk or a quota is full, so that the operation can be
// retried once there is room. It returns false for a SyncError, even one caused by a full disk.
func IsFull(err error) bool {
	var lost *SyncError
	return !errors.As(err, &lost) && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT))
}

// OutOfFiles returns nil unless err means that file descriptors are exhausted, in which case the
// operation had no effect and can be retried. The returned error wraps err, and names the limit
// that was reached.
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
