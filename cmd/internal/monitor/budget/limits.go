package budget

import (
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// component is that of the vhost parameters which store the limits. They thus move with their vhost, and are in its backups.
const component = "budget"

// Limits has the values of those api.BudgetLimits that are set.
type Limits map[string]int64

// of returns a limit, and whether it limits anything.
func (l Limits) of(name string) (value int64, limits bool) {
	value, set := l[name]
	return value, set && value != api.Unlimited
}

// LimitsOf returns the limits of a vhost, from its first group. It returns nil if none is set.
func LimitsOf(m *core.View, vhost string) (limits Limits) {
	for _, p := range m.VhostParameters(vhost) {
		if p.Component != component {
			continue
		}
		if limits == nil {
			limits = Limits{}
		}
		if value, err := strconv.ParseInt(p.Value, 10, 64); err == nil {
			limits[p.Name] = value
		}
	}
	return limits
}

// Command returns the command that sets a limit, or removes it if the value is negative.
func Command(vhost, limit string, value int64) *entry.VhostParameter {
	cmd := &entry.VhostParameter{Vhost: vhost, Component: component, Name: limit}
	if value >= 0 {
		cmd.Value = strconv.FormatInt(value, 10)
	}
	return cmd
}
