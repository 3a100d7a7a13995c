package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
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
	if text, err = get("/api/definitions"); err != nil {
		return nil, 0, err
	}
	text, err = without(text, func(section string, x *fileEntry) bool {
		if isBridge(x.Component) {
			bridges++
			return true
		}
		return (section == "global_parameters" && x.Name == clusterName) ||
			slices.ContainsFunc([]string{x.Name, x.Source, x.Destination}, migration.IsScaffolding)
	})
	if err != nil {
		return nil, 0, fmt.Errorf("RabbitMQ: %w", err)
	}
	return withVoids(text), bridges, nil
}

// withVoids restores the void arguments of a valid file's bindings, which would otherwise match only a text.
func withVoids(text []byte) []byte {
	var file object
	var bindings []object
	void := strconv.Quote(migration.Void)
	if !bytes.Contains(text, []byte(void)) || json.Unmarshal(text, &file) != nil || json.Unmarshal(file["bindings"], &bindings) != nil {
		return text
	}
	for _, b := range bindings {
		var arguments object
		if json.Unmarshal(b["arguments"], &arguments) != nil {
			continue
		}
		for key, value := range arguments {
			if string(value) == void {
				arguments[key] = json.RawMessage("null")
			}
		}
		b["arguments"], _ = json.Marshal(arguments) // all of these were decoded from JSON
	}
	file["bindings"], _ = json.Marshal(bindings)
	text, _ = json.Marshal(file)
	return text
}

// KeepOwnChanges returns the definitions from Importable without those that production has deleted or changed in this
// cluster, and describes them.
func KeepOwnChanges(here, there Get, importable []byte) (text []byte, kept []string, err error) {
	var atRabbitMQ, inCluster api.Definitions
	var about overview
	err = json.Unmarshal(importable, &atRabbitMQ)
	if err == nil {
		err = into(there, "/api/overview", &about)
	}
	if err == nil {
		err = into(here, "/api/definitions", &inCluster)
	}
	if err != nil {
		return nil, nil, err
	}
	inProduction := func(stored api.Agreed, r *agreed.Record) bool { return stored.Migrating || r.InProduction() }
	all, err := changesSinceAgreement(here, about.Cluster, &atRabbitMQ, &inCluster, inProduction)
	if err != nil {
		return nil, nil, err
	}
	w, kept := withhold(all, agreed.CopyHere)
	text, err = without(importable, w.has)
	return text, kept, err
}
