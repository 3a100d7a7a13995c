package logs

import (
	"maps"
	"runtime"
	"slices"
	"strings"
)

// otherComponent has the lines of all packages that belong to no other component.
const otherComponent = "node"

// packages lists the directories whose code belongs to each component. The longest match applies.
var packages = map[string][]string{
	"amqp":     {"amqp", "session"},
	"auth":     {"cmd/internal/access", "session/auth"},
	"backup":   {"cmd/internal/site/backup", "cmd/internal/site/autobackup"},
	"bridges":  {"cmd/internal/bridge"},
	"cluster":  {"cmd/internal/cluster"},
	"failover": {"cmd/internal/site/failover", "cmd/internal/site/witness"},
	"http":     {"cmd/internal/admin"},
	"raft":     {"replication"},
	"standby":  {"link", "cmd/internal/site", "session/gate"},
	"storage":  {"core/store", "replication/log", "cmd/internal/host/datadir", "cmd/internal/host/encryption"},
	"tracing":  {"cmd/internal/monitor/tracing"},

	otherComponent: {
		"cmd/internal/admin/reconfigure",
		"cmd/internal/cluster/announce",
		"cmd/internal/cluster/levels",
		"cmd/internal/cluster/occupancy",
		"cmd/internal/cluster/streams",
		"cmd/internal/cluster/upkeep",
		"cmd/internal/cluster/vhosts",
		"cmd/internal/site/lastbackup",
	},
}

// Components returns the names of the components, sorted.
func Components() []string { return slices.Sorted(maps.Keys(packages)) }

// componentAt returns the component of the code at a program counter.
func componentAt(pc uintptr) string {
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	function := strings.TrimPrefix(frame.Function, "github.com/understudy-mq/understudy/")
	found, longest := otherComponent, 0
	for component, dirs := range packages {
		for _, dir := range dirs {
			if len(dir) > longest && strings.HasPrefix(function, dir) {
				found, longest = component, len(dir)
			}
		}
	}
	return found
}
