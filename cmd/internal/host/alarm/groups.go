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

// limitNames are the files of a control group that bound its memory: those of cgroup v2, where a
// group over memory.high is slowed down until it is of no use, and that of v1.
var limitNames = []string{"memory.max", "memory.high", "memory.limit_in_bytes"}

// memoryLimit is the least that any control group allows this process: its own, which may be a
// service's, or one above. root is "/", or a folder that stands for it. 0 is no limit.
func memoryLimit(root string) (minimum uint64) {
	for _, folder := range controlGroups(root) {
		for _, name := range limitNames {
			b, err := os.ReadFile(filepath.Join(root, folder, name))
			if err != nil {
				continue
			}
			n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64) // "max" is none
			if err == nil && n > 0 && (minimum == 0 || n < minimum) {
				minimum = n
			}
		}
	}
	return minimum
}

// controlGroups are the folders of the groups that this process is in for its memory, as far up as
// they are mounted.
func controlGroups(root string) (folders []string) {
	groups := ownGroups(root)
	for _, m := range memoryMounts(root) {
		group, known := groups[m.unified]
		within, err := filepath.Rel(m.root, group)
		if !known || err != nil || within == ".." || strings.HasPrefix(within, "../") {
			within = "." // in a container the group may go by the machine's path for it: then it is what is mounted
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

// ownGroups are the paths of this process's groups, as /proc/self/cgroup has them: that of cgroup
// v2 (true), and that of v1 for memory.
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

// mount is a hierarchy of control groups, from its group root on, at a folder.
type mount struct {
	unified     bool // cgroup v2
	root, point string
}

// memoryMounts finds where control groups for memory are mounted.
func memoryMounts(root string) (mounts []mount) {
	for line := range linesOf(root, "/proc/self/mountinfo") {
		left, right, _ := strings.Cut(line, " - ")
		// kind: file system, source, options
		f := strings.Fields(left)
		kind := strings.Fields(right)
		if len(f) < 5 || len(kind) < 3 {
			continue
		}
		if kind[0] == "cgroup2" || kind[0] == "cgroup" && slices.Contains(strings.Split(kind[2], ","), "memory") {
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
