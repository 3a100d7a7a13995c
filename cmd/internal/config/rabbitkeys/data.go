package rabbitkeys

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// dataKey names the finding about RabbitMQ's data.
const dataKey = "mnesia"

// places checks that the data directory is on the volume that was meant for RabbitMQ's data. The
// other variables that name places have been applied by package rabbitfile.
func (t *translator) places() {
	for _, e := range t.entries.Below("RABBITMQ_") {
		if matches("*CONF* *PLUGINS* *_ARGS *_COOKIE_FILE", e) {
			t.used[e.Key] = true
		}
	}
	e := t.get("RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE")
	if !isSet(e) || t.Data == "" {
		return
	}
	t.DataPlaces = append(t.DataPlaces, e.Value)
	inside := func(path, dir string) bool {
		return strings.HasPrefix(filepath.Clean(path)+"/", filepath.Clean(dir)+"/")
	}
	if !inside(t.Data, e.Value) && (!inside(t.Data, Home) || !inside(e.Value, Home)) {
		t.report(blocker, e, "the node's data would not be stored there: set data to "+filepath.Join(e.Value, "understudy"))
	}
}

// Home is the directory below which RabbitMQ keeps its data by default.
const Home = "/var/lib/rabbitmq"

// FindData returns a blocker if one of the directories holds the data of a RabbitMQ node.
func FindData(dirs ...string) []Finding {
	for _, dir := range dirs {
		if path := filepath.Join(dir, "mnesia"); isUnreadable(path) {
			return []Finding{{
				Key: dataKey, Origin: path, Blocker: true,
				Remedy: "the node cannot read this directory, which may hold a broker's data: give the node's user access to it",
			}}
		}
		for _, pattern := range []string{"msg_stores", "*@*/msg_stores", "mnesia/*@*"} {
			paths, _ := filepath.Glob(filepath.Join(dir, pattern)) // a malformed pattern finds nothing
			if i := slices.IndexFunc(paths, mayHaveFiles); i >= 0 {
				return []Finding{{
					Key: dataKey, Origin: strings.TrimSuffix(paths[i], "/msg_stores"), Blocker: true,
					Remedy: "RabbitMQ's users, queues and messages in this directory are not read: " +
						"move them from a running RabbitMQ with understudy migrate, or use an empty volume",
				}}
			}
		}
	}
	return nil
}

func mayHaveFiles(dir string) bool {
	files, err := os.ReadDir(dir)
	return len(files) > 0 || errors.Is(err, fs.ErrPermission)
}

// isUnreadable reports whether a directory exists, but may not be listed.
func isUnreadable(dir string) bool {
	_, missing := os.Stat(dir)
	_, err := os.ReadDir(dir)
	return missing == nil && errors.Is(err, fs.ErrPermission)
}
