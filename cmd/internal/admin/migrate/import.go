package migrate

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
)

// clusterName is the global parameter by which federation tells brokers apart, so each keeps its own.
const clusterName = "cluster_name"

// isBridge reports whether the parameters of a component start to move messages.
func isBridge(component string) bool {
	return component == bridge.ComponentShovel || component == bridge.ComponentUpstream
}

// Importable returns those of RabbitMQ's definitions that two brokers can have at once, and the number of
// shovels and federation upstreams that it has left out.
func Importable(get Get) (text []byte, bridges int, err error) {
	var file map[string]json.RawMessage
	if err := into(get, "/api/definitions", &file); err != nil {
		return nil, 0, err
	}
	for _, section := range []string{"parameters", "global_parameters", "queues", "exchanges", "bindings"} {
		if file[section] == nil {
			continue
		}
		var entries []json.RawMessage
		if err := json.Unmarshal(file[section], &entries); err != nil {
			return nil, 0, fmt.Errorf("the section %s of RabbitMQ's definitions is not a list", section)
		}
		entries = slices.DeleteFunc(entries, func(entry json.RawMessage) bool {
			var x struct{ Component, Name, Source, Destination string }
			_ = json.Unmarshal(entry, &x) // the import reports a malformed entry
			if isBridge(x.Component) {
				bridges++
				return true
			}
			return (section == "global_parameters" && x.Name == clusterName) ||
				slices.ContainsFunc([]string{x.Name, x.Source, x.Destination}, migration.IsScaffolding)
		})
		file[section], _ = json.Marshal(entries) // they were decoded from JSON
	}
	text, err = json.Marshal(file)
	return text, bridges, err
}
