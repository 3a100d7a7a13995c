package harness

import (
	"slices"
	"strings"
)

// ToolEnv returns the environment in which rabbitmqctl and its siblings reach the node.
func (r *RabbitMQ) ToolEnv() []string {
	env := slices.Clone(r.env)
	for i, variable := range env {
		if path, ok := strings.CutPrefix(variable, "PATH="); ok {
			env[i] = "PATH=" + r.sbin + ":" + path
		}
	}
	return env
}
