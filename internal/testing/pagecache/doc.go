// Package pagecache simulates a disk and its page cache in memory, and lets any call fail as it can
// on Linux. It is for tests and is not part of the released binary.
//
// A Disk is a vfs.FS. FailWith selects the calls that fail, and their errors. Restart returns the
// disk as the next process finds it after a kill -9, Evict drops clean pages from the cache, and
// Cut returns the disk after a power loss.
//
//	disk := pagecache.New(1)
//	disk.FailWith(func(op errorfs.Op) error { ... })
//	... a process that ends ...
//	disk = disk.Restart()  // the next process
//	disk = disk.Cut()      // the host has lost power
//
// Guarantees: after a failed file sync the pages are clean. Processes read the new content and the
// next sync succeeds, but the disk keeps the old content. Later writes to those pages do not reach
// the disk either, until eviction or a reboot, as with preallocated space on ext4. Other files are
// unaffected. After a failed directory sync the disk is read-only until Cut, as after a journal
// failure. A failed write has written half of its bytes; any other failed call has no effect. Cut
// keeps all synced pages, and Keep percent of the others, including those of a failed sync. A
// directory's entries are as of its last sync or any later change.
//
// Not guaranteed: ordering between directories, or between names and contents. SyncTo syncs
// nothing.
//
// Concurrency: as vfs.FS requires. Restart, Evict and Cut may run during writes; the Disk that they
// return shares nothing with the original.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package pagecache
