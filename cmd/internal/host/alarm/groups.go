package alarm

import (
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// limitNames are the files that limit a cgroup's memory, in v2 and v1. memory.high counts as a
// limit, because a process above it is throttled until it is useless.
var limitNames = []string{"memory.max", "memory.high", "memory.limit_in_bytes"}

// memoryLimit returns the lowest memory limit of this process's cgroup and its ancestors, or 0 if
// there is none. root is "/" except in tests.
func memoryLimit(root string) (minimum uint64) {
	for _, folder := range controlGroups(root) {
		for _, name := range limitNames {
			b, err := os.ReadFile(filepath.Join(root, folder, name))
			if err != nil {
				continue
			}
			n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64) // "max" means no limit, and does not parse
			if err == nil && n > 0 && (minimum == 0 || n < minimum) {
				minimum = n
			}
		}
	}
	return minimum
}

// controlGroups returns the directories of this process's memory cgroups and of their mounted
// ancestors.
func controlGroups(root string) (folders []string) {
	groups := ownGroups(root)
	for _, m := range memoryMounts(root) {
		group, known := groups[m.unified]
		within, err := filepath.Rel(m.root, group)
		if !known || err != nil || within == ".." || strings.HasPrefix(within, "../") {
			within = "." // a container may see the host's path for its cgroup, which is then the mount's root
		}
		for folder := path.Join(m.point, within); ; folder = path.Dir(folder) {
			folders = append(folders, folder)
			if folder == m.point || folder == "/" {
				break
			}
		}
	}
	return folders
}

// ownGroups returns this process's cgroup paths from /proc/self/cgroup. The key is true for cgroup
// v2, and false for the memory controller of v1.
func ownGroups(root string) map[bool]string {
	groups := map[bool]string{}
	for line := range linesOf(root, "/proc/self/cgroup") {
		f := strings.SplitN(line, ":", 3) // number, controllers, path
		if len(f) < 3 {
			continue
		}
		if f[1] == "" || slices.Contains(strings.Split(f[1], ","), "memory") {
			groups[f[1] == ""] = f[2]
		}
	}
	return groups
}

// mount is a mounted cgroup hierarchy. root is the cgroup that appears at the mount point.
type mount struct {
	unified     bool // cgroup v2
	root, point string
}

// memoryMounts finds where control groups for memory are mounted.
func memoryMounts(root string) (mounts []mount) {
	for line := range linesOf(root, "/proc/self/mountinfo") {
		left, right, _ := strings.Cut(line, " - ")
		// The fields after the dash are the file system type, the source and the options.
		f := strings.Fields(left)
		kind := strings.Fields(right)
		if len(f) < 5 || len(kind) < 3 {
			continue
		}
		if kind[0] == "cgroup2" || (kind[0] == "cgroup" && slices.Contains(strings.Split(kind[2], ","), "memory")) {
			mounts = append(mounts, mount{kind[0] == "cgroup2", f[3], f[4]})
		}
	}
	return mounts
}

// linesOf reads a file; one that cannot be read has no lines.
func linesOf(root, name string) iter.Seq[string] {
	b, _ := os.ReadFile(filepath.Join(root, name))
	return strings.SplitSeq(string(b), "\n")
}
