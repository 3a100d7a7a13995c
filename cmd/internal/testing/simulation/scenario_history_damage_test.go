package simulation

import (
	"path"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/replication/durable"
)

// shortenHistoryManifests removes some records from the manifest of each state of the message history.
// Pebble takes that for an interrupted write, and opens an older or empty state without an error.
func (n *Node) shortenHistoryManifests() (count int) {
	const history = dataDir + "/history"
	states, err := n.disk.List(history)
	n.world.Must("list the saved states", err)
	for _, state := range states {
		files, _ := n.disk.List(path.Join(history, state)) // not every name is a directory
		for _, file := range files {
			if strings.HasPrefix(file, "MANIFEST") {
				name := path.Join(history, state, file)
				data, err := durable.Read(n.disk, name, limitedBytes)
				n.world.Must("read a manifest", err)
				n.world.Must("shorten a manifest", durable.Replace(n.disk, name, data[:len(data)*3/4]))
				count++
			}
		}
	}
	return count
}

func TestASearchPassesOverSavedStatesWithADamagedManifest(t *testing.T) {
	Run(t, 1, func(w *World) {
		b := startBacklog(w, "one", "plain", false)
		b.site.vhosts = []string{backlogVhost}
		b.pass(limitedBytes * 3 / 2) // the history no longer begins with the log's first entry
		for range 25 {
			if b.site.Nodes[0].shortenHistoryManifests() == 0 {
				w.Errorf("the history has no saved state")
			}
			w.Must("search the history", Replayable(w))
		}
	})
}
