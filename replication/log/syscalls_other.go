//go:build !linux

package log

import "github.com/cockroachdb/pebble/v2/vfs"

// syncHandingOver is f.SyncData. On macOS that is fcntl(F_FULLFSYNC); a direct fsync or fdatasync
// would leave the data in the drive's cache.
func syncHandingOver(f vfs.File) error { return f.SyncData() }

func evictFile(vfs.File) {}
