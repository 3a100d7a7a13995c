package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// CacheID identifies the page cache that holds a directory's unsynced writes. It changes when the
// host boots, and when the volume is mounted again. It is "" if either is unknown.
func CacheID(dir string) string {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // it may be hidden
	mount := mountID(dir)
	if len(boot) == 0 || mount == "" {
		return ""
	}
	return strings.TrimSpace(string(boot)) + " " + mount
}

// mountID identifies the mounted file system that has a directory, or will have it. ext4 and XFS get
// a new inode in sysfs each time that they are mounted. That is preferred to the id of the mount
// point, which also changes with each start of a container.
func mountID(dir string) string {
	var s unix.Statx_t
	for unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE, &s) != nil {
		if dir == filepath.Dir(dir) {
			return ""
		}
		dir = filepath.Dir(dir)
	}
	if device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", s.Dev_major, s.Dev_minor)); err == nil {
		for _, kind := range []string{"ext4", "xfs"} {
			var entry unix.Stat_t
			if unix.Stat(filepath.Join("/sys/fs", kind, filepath.Base(device)), &entry) == nil {
				return fmt.Sprint(kind, ":", entry.Ino)
			}
		}
	}
	if s.Mask&unix.STATX_MNT_ID_UNIQUE == 0 { // before Linux 6.8, the ids of mounts are reused
		return ""
	}
	return fmt.Sprint("mount:", s.Mnt_id)
}
