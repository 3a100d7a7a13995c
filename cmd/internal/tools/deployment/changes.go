package deployment

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// The actions that a change needs. Each of the first three includes those before it.
const (
	Install = "install"
	Reload  = "reload"
	Restart = "restart"
	Join    = "join"   // a new host of a site that keeps a host
	Remove  = "remove" // a former host of such a site
	Start   = "start"  // any other new host, or a new client
	Stop    = "stop"   // any other former host
)

// Change is how one directory for a host, a site or a client differs from the last write.
type Change struct {
	Target string   `json:"target"`
	Action string   `json:"action"`
	Names  []string `json:"names"` // of settings and files
}

func (c *Change) add(name, action string) {
	order := []string{Install, Reload, Restart}
	if c.Names = append(c.Names, name); slices.Index(order, action) > slices.Index(order, c.Action) {
		c.Action = action
	}
}

// fileActions has the files whose programs do not follow them by themselves.
var fileActions = map[string]string{
	"peer-secret": Reload, "sites-secret": Reload,
	"values.yaml": Restart, "sidecar.env": Restart, "prometheus.yml": Restart,
}

// nodeAddresses matches a sidecar's list of nodes. A running sidecar learns that from the nodes, and its restart would close
// the application's connections.
var nodeAddresses = regexp.MustCompile(`(?m)^UNDERSTUDY_TO=.*`)

// changes compares the files with those on the disk.
func (w *writer) changes() (all []Change) {
	byTarget := map[string]*Change{}
	for _, name := range slices.Sorted(maps.Keys(w.files)) {
		target, base := filepath.Dir(name), filepath.Base(name)
		old, _ := os.ReadFile(filepath.Join(w.path, name)) // a missing file differs, and save reports other errors
		if target == "." || target == rotationDirectory || bytes.Equal(old, w.files[name]) {
			continue
		}
		if byTarget[target] == nil {
			byTarget[target] = &Change{Target: target, Names: []string{}}
		}
		switch c := byTarget[target]; {
		case w.arrivals[target] != "":
			c.Action = w.arrivals[target]
		case !w.exists(target) && !slices.Contains(w.targets, target): // a node may run although its directory is missing
			c.Action = Start
		case base == settingsFile:
			c.addSettings(old, w.files[name])
		case base == "sidecar.env" && bytes.Equal(nodeAddresses.ReplaceAll(old, nil), nodeAddresses.ReplaceAll(w.files[name], nil)):
			c.add(base, Install)
		case fileActions[base] != "":
			c.add(base, fileActions[base])
		default:
			c.add(base, Install)
		}
	}
	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		all = append(all, *byTarget[target])
	}
	return append(all, w.departures...)
}

func (c *Change) addSettings(oldText, newText []byte) {
	var before, after object
	_ = yaml.Unmarshal(oldText, &before) // all settings differ from those of a damaged file
	_ = yaml.Unmarshal(newText, &after)
	both := maps.Clone(after)
	maps.Copy(both, before)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		switch {
		case reflect.DeepEqual(before[name], after[name]):
		case config.Reloadable(name):
			c.add(name, Reload)
		default:
			c.add(name, Restart)
		}
	}
}
