package simulation

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// liveSettings returns the settings of a new process, which a reload replaces with those of the
// node's file.
func (n *Node) liveSettings() *config.Live {
	first, err := config.Load(&pflag.FlagSet{}, "", nil)
	n.world.Must("load the default settings", err)
	first.Config = n.Config
	return config.NewLive(first, &pflag.FlagSet{}, n.settingsFile, nil)
}

// reloadTo writes the node's settings file, and returns the command that reloads it.
func (n *Node) reloadTo(c config.Config) command {
	text, err := c.YAML(true)
	n.world.Must("write the settings", errors.Join(err, os.WriteFile(n.settingsFile, text, 0o600)))
	return request(http.MethodPost, "/api/cluster/settings/reload", api.Reload{NodeChoice: api.NodeChoice{Nodes: []uint64{c.NodeID}}})
}

// ReloadSettings is the operation that changes limits that no workload reaches on the nodes that
// respond, and then restores them.
func ReloadSettings(w *World, random *rand.Rand) (end func()) {
	return alone(w, "settings", func(*Site) func() {
		nodes := anyNode(w)
		var commands []command
		for _, n := range nodes {
			c := n.Config
			c.ChannelMax--
			c.ConsumerTimeoutSeconds += 3600
			c.MemoryHigh *= 0.9
			commands = append(commands, once(n.reloadTo(c)))
		}
		change := operate(w, random, "reload the settings", nodes, commands...)
		return func() {
			change()
			for _, n := range nodes {
				w.Await(n.Name+" has its former settings", func() error {
					if !n.reloaded() || n.leaving.Load() {
						return nil
					}
					return n.reloadTo(n.Config)(n)
				})
			}
		}
	})
}

// reloaded reports whether the node runs with the values of ReloadSettings.
func (n *Node) reloaded() bool {
	return n.Running() && n.process.settings.Now().ChannelMax != n.Config.ChannelMax
}

func TestSettingsAreReloadedUnderLoad(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		traffic := PlainQueues(w).(*Traffic)
		end := ReloadSettings(w, w.Random("reload"))
		w.Await("the last node has reloaded", func() error {
			if !w.Nodes()[2].reloaded() {
				return errors.New("it has its first settings")
			}
			return nil
		})
		traffic.AwaitProgress()
		end()
		traffic.Finish()
	})
}
