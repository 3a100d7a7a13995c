package node

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/admin/reconfigure"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
)

// openSettings creates the service that changes settings while the node runs.
func (n *Node) openSettings() error {
	var secrets []*reconfigure.Secret
	for _, name := range slices.Sorted(maps.Keys(n.secrets)) {
		secrets = append(secrets, n.secrets[name])
	}
	n.settings = reconfigure.New(reconfigure.Options{
		Live:      n.o.Live,
		Log:       n.o.Log,
		Groups:    n.groups,
		Logger:    n.log,
		Audit:     n.audit.Keep,
		Apply:     n.applySettings,
		Overrides: func() map[string]string { return n.alarms.Overrides(n.o.Live.Now().Alarms()) },
		Secrets:   secrets,
		Traces:    n.tracer != nil,
	})
	return nil
}

// reloadSecret makes reloads compare a secret with its file.
func (n *Node) reloadSecret(name string, inForce []string, read func() ([]string, error), use func([]string) error) {
	if n.secrets == nil {
		n.secrets = map[string]*reconfigure.Secret{}
	}
	n.secrets[name] = reconfigure.NewSecret(name, inForce, read, use)
}

// Reload reads the settings files again, and logs the result.
func (c *Control) Reload() { c.n.settings.ReloadOnSignal() }

// applySettings passes reloaded settings to the parts that keep a copy. The other parts read
// Options.Live at each use.
func (n *Node) applySettings(before, after *config.Config) {
	n.clients.SetLimits(after.Tuning(), uint64(after.MaxMessageBytes))
	n.broker.SetLimits(uint32(after.SessionExpiryMax), uint32(after.SessionsPerUserMax))
	n.tracer.Configure(after.Trace, after.TracesPerSecondMax)
	n.groups.Changes().Notify() // runs the tasks for the rules and the trace policies

	// An alarm's limit from rabbitmqctl stays in force unless its own setting has changed.
	memoryChanged := before.MemoryHigh != after.MemoryHigh || before.MemoryHighBytes != after.MemoryHighBytes
	wanted := after.Alarms()
	limits := n.alarms.Edit(func(l *alarm.Limits) {
		if memoryChanged {
			l.MemoryHigh = wanted.MemoryHigh
			l.MemoryFixed = wanted.MemoryFixed
		}
		if before.DiskFreeMin != after.DiskFreeMin {
			l.DiskFree = wanted.DiskFree
		}
	})
	if memoryChanged && n.o.MemoryLimitReloaded != nil {
		n.o.MemoryLimitReloaded(limits.MemoryBytes(n.alarms.Measure()))
	}
}
