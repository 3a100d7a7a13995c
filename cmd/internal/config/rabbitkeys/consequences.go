package rabbitkeys

import "slices"

// consequence says what happens if a blocker is ignored.
type consequence struct {
	keys, text string
	lasting    bool // it changes where data goes, so it stays a problem
}

// consequences are searched in order. The last row is for the keys that restrict access, and for
// unknown ones, which may do so.
var consequences = []consequence{
	{hintKey, "the node runs alone, and is not ready until another node joins it", true},
	{"cluster_formation.* RABBITMQ_CLUSTER_NODE_NAME", "each node runs as a separate broker with its own queues and messages", true},
	{"RABBITMQ_{MNESIA,QUORUM,STREAM}_* {raft,stream}.data_dir",
		"the data is not stored in that place, and may be lost with the container", true},
	{"prevent_startup_if_node_was_reset", "a node whose volume is missing starts as an empty broker", false},
	{dataKey, "the node starts without RabbitMQ's users, queues and messages", false},
	{"erlang.cookie", "anybody who reaches the peer port can join the cluster, and read or change all data", false},
	{"shovel.shovels", "these shovels do not run, so their messages stay in the source queues", true},
	{"mqtt.sparkplug", "Sparkplug's messages get other routing keys, and may not reach their queues", true},
	{"default_policies.*", "queues in new vhosts run without these policies and their limits", false},
	{"definitions.* load_definitions management.load_definitions", "the users and queues in these definitions are missing", false},
	{"*message_interceptors.*", "messages lack the headers that this key adds", false},
	{"plugin.*", "the clients that need this plugin fail", false},
	{"rabbitmq-env.conf erlang.{config,args_file}", "the settings in this place have no effect, including any that restrict access", false},
	{"*", "the key has no effect, so clients that RabbitMQ refuses may be admitted, and others refused", false},
}

func (f Finding) consequence() consequence {
	return consequences[slices.IndexFunc(consequences, func(c consequence) bool { return matches(c.keys, entry{Key: f.Key}) })]
}

// Consequence says what happens if the node starts in spite of a blocker.
func (f Finding) Consequence() string { return f.consequence().text }

// Lasts reports whether a blocker stays a problem when it is ignored, because it changes where data
// goes.
func (f Finding) Lasts() bool { return f.Blocker && f.consequence().lasting }
