package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// Any node can have these files: from a restore, a rewind or a download, and from a rejoin that was undone.
func TestNodesWithoutLogAndStoreFoundNoClusterWhateverElseTheyHave(t *testing.T) {
	for name, add := range map[string]func(data, cluster string) error{
		"nothing": func(string, string) error { return nil },
		"former":  func(data, _ string) error { return os.Mkdir(filepath.Join(data, datadir.FormerDir), 0o700) },
		"record of an initial snapshot": func(data, cluster string) error {
			record := `{"standby": "` + cluster + `", "seed": {"files": [{}, {}]}, "whole": true, "taken": true}`
			return os.WriteFile(filepath.Join(data, standby.SeedFile), []byte(record), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) { mountLate(t, add) })
		})
	}
}

// mountLate starts two of three nodes without their logs and stores, and then all with them.
func mountLate(t *testing.T, add func(data, cluster string) error) {
	list := nodetest.Together(t, 3)
	startAll := func(list []config.Config) (nodes []*Node) {
		for _, c := range list {
			c.Groups = 1
			nodes = append(nodes, start(t, c))
		}
		return nodes
	}
	stopAll := func(nodes []*Node) {
		for _, n := range nodes {
			stop(t, n)
		}
	}
	move := func(from, to string) {
		for _, c := range list[:2] {
			for _, name := range []string{datadir.LogDir, datadir.StoreDir} {
				path := filepath.Join(c.Data, name)
				succeed(t, os.RemoveAll(path+to))
				succeed(t, os.Rename(path+from, path+to))
			}
		}
	}
	nodes := startAll(list)
	ready(t, nodes...)
	send(t, dial(t, nodes[0]), "work", "kept")
	stopAll(nodes)
	move("", ".unmounted")
	for _, c := range list[:2] {
		succeed(t, add(c.Data, nodes[0].ClusterID()))
	}
	for range 2 { // the first start leaves an empty log and store
		nodes = startAll(list[:2])
		time.Sleep(30 * time.Second)
		for _, n := range nodes {
			if s := n.groups.Status(0); s.Leader != 0 || s.LastIndex > 1 {
				t.Fatalf("%s has founded a cluster: %+v", n.Name(), s)
			}
		}
		stopAll(nodes)
	}
	move(".unmounted", "")
	for _, c := range list[:2] {
		succeed(t, os.RemoveAll(filepath.Join(c.Data, standby.SeedFile))) // it does not describe this log
		succeed(t, os.RemoveAll(filepath.Join(c.Data, standby.SeedFile+".copy")))
	}
	nodes = startAll(list)
	ready(t, nodes...)
	if body := take(t, dial(t, nodes[0]), "work"); body != "kept" {
		t.Errorf("got %q", body)
	}
}
