package alarm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Lines of /proc/self/mountinfo for cgroups, as systemd and container runtimes mount them.
const (
	mountsV2 = "29 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	mountsV1 = "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n" +
		"36 32 0:33 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
	mountsHybrid    = mountsV1 + "42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
	mountsContained = "36 32 0:33 /docker/c0 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
	service         = "0::/system.slice/understudy.service\n"
)

func TestMemoryIsTheMinimumOfTheHostAndAllControlGroups(t *testing.T) {
	const machine = 64 * gib
	for _, c := range []struct {
		name, mounts, groups string
		limits               string // FILE=CONTENT ..., below /sys/fs/cgroup
		want                 uint64
	}{
		{"no control groups", "", "",
			"", machine},
		{"no limit", mountsV2, service,
			"system.slice/understudy.service/memory.max=max system.slice/memory.high=max", machine},
		{"a service's MemoryMax", mountsV2, service,
			"system.slice/understudy.service/memory.max=2147483648 system.slice/memory.max=max", 2 * gib},
		{"a service's MemoryHigh", mountsV2, service,
			"system.slice/understudy.service/memory.max=max " +
				"system.slice/understudy.service/memory.high=1073741824", gib},
		{"a slice's limit", mountsV2, service,
			"system.slice/understudy.service/memory.max=2147483648 system.slice/memory.max=1073741824", gib},
		{"a neighbour's limit", mountsV2, service,
			"system.slice/other.service/memory.max=1 user.slice/memory.max=1", machine},
		{"more than the machine has", mountsV2, service,
			"system.slice/memory.max=1099511627776", machine},
		{"a container's own name space", mountsV2, "0::/\n",
			"memory.max=1073741824", gib},
		{"outside of the own name space", mountsV2, "0::/../other\n",
			"memory.max=1073741824", gib},
		{"v1, a service", mountsV1, "5:cpu:/\n4:memory:/system.slice/x.service\n",
			"memory/memory.limit_in_bytes=9223372036854771712 " +
				"memory/system.slice/x.service/memory.limit_in_bytes=1073741824", gib},
		{"v1, a slice", mountsV1, "4:cpu,memory:/a/b\n",
			"memory/a/memory.limit_in_bytes=1073741824 memory/a/b/memory.limit_in_bytes=9223372036854771712", gib},
		{"v1, a container", mountsContained, "4:memory:/docker/c0\n",
			"memory/memory.limit_in_bytes=1073741824", gib},
		{"v1, a group inside a container", mountsContained, "4:memory:/docker/c0/in\n",
			"memory/in/memory.limit_in_bytes=1073741824", gib},
		{"v1 for memory beside v2", mountsHybrid, "4:memory:/a\n0::/b\n",
			"memory/a/memory.limit_in_bytes=1073741824 memory/b/memory.limit_in_bytes=1", gib},
	} {
		files := map[string]string{
			"proc/meminfo":        "MemTotal:       67108864 kB\nMemFree: 1 kB\n",
			"proc/self/mountinfo": "22 1 0:2 / / rw - ext4 /dev/vda rw\n" + c.mounts,
			"proc/self/cgroup":    c.groups,
		}
		for _, limit := range strings.Fields(c.limits) {
			file, content, _ := strings.Cut(limit, "=")
			files["sys/fs/cgroup/"+file] = content + "\n"
		}
		if got := memoryTotal(tree(t, files)); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// tree writes files into a directory that stands for the root.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}
