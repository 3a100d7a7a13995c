package ctl

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// command is a row of the table of commands.
type command struct {
	// usage is the command's help line: its name, arguments and flags. The command line is parsed
	// according to it; the type syntax describes the notation.
	usage string
	// banner is printed before the result, unless the output is quiet or machine-readable. announce
	// computes it for commands whose banner varies. The text may have placeholders such as {0} for the
	// command's arguments.
	banner   string
	announce func(*call) string
	needs    need
	timeout  time.Duration // without --timeout; 0 is defaultTimeout
	// noUser and noVhost are the exit codes for a user (the first argument) and a vhost that do not
	// exist. With 0 the name is not checked.
	noUser, noVhost int
	run             func(*call) error
}

// succeed is a value for noUser or noVhost: if the user or vhost is missing, the command does
// nothing and exits with 0.
const succeed = -1

// need is the state of the node that a command requires.
type need int

const (
	needsReady   need = iota // the node has the cluster's current state
	needsProcess             // the node answers
	needsNothing
)

func (m *command) name() string { return strings.Fields(m.usage)[0] }

// Group is a section of the help text, with the usage lines of its commands.
type Group struct {
	Subject string
	Usages  []string
}

type group struct {
	subject  string
	commands []command
}

func groups() []group {
	return []group{
		{"Users", userCommands}, {"Permissions", permissionCommands}, {"Virtual hosts", vhostCommands},
		{"Policies and parameters", policyCommands}, {"Limits", limitCommands}, {"Listings", listingCommands},
		{"Queues and connections", objectCommands}, {"Definitions", definitionCommands}, {"Node and cluster", nodeCommands},
		{"Joining and leaving", clusterCommands},
		{"Stopping and alarms", controlCommands}, {"Maintenance", maintenanceCommands}, {"Log", logCommands},
		{"Health checks", checkCommands}, {"Plugins", pluginCommands},
		{"Help", []command{{usage: "help [COMMAND]", needs: needsNothing, run: helpCommand}}},
	}
}

// Groups lists the commands, for help and for the manual.
func Groups() (all []Group) {
	for _, g := range groups() {
		var usages []string
		for _, m := range g.commands {
			usages = append(usages, m.usage)
		}
		all = append(all, Group{g.subject, usages})
	}
	return all
}

// lookup returns the command of a name, or nil.
func lookup(name string) *command {
	for _, g := range groups() {
		if i := slices.IndexFunc(g.commands, func(m command) bool { return m.name() == name }); i >= 0 {
			return &g.commands[i]
		}
	}
	return nil
}

// Refusal is a list of RabbitMQ's commands that cannot exist here, with their alternative.
type Refusal struct{ Commands, Alternative string }

// Refusals lists the unsupported commands. Each prints its alternative and exits with 64.
var Refusals = []Refusal{
	{"eval_file exec remote_shell", noErlang},
	{"force_boot force_standalone_khepri_boot", "end the node's process, and use `understudy recover`"},
	{"suspend_listeners resume_listeners", "a node serves clients whenever it runs: use `stop_app` and `start_app`"},
	{"restart_vhost reconcile_vhosts sync_queue cancel_sync_queue",
		"vhosts and queues recover automatically; `understudy problems` shows any that do not"},
	{"rename_cluster_node update_cluster_nodes", "replace the node by one with the new name, and use `forget_cluster_node`"},
	{"rotate_logs log_location log_tail_stream",
		"the log goes to standard error: use `journalctl -u understudy` or the container's log"},
	{"environment os_env command_line_arguments", "use `understudy settings show`"},
	{"report", "use `understudy support-bundle`"},
	{"list_unresponsive_queues maybe_stuck", "use `understudy status` and `understudy problems`"},
	{"memory_breakdown observer runtime_thread_stats force_gc erlang_version erlang_cookie_hash erlang_cookie_sources schema_info message_size_stats",
		"there is no Erlang runtime: use `/metrics` and `/debug/pprof/`"},
	{"encode decode encrypt_conf_value decrypt_conf_value list_ciphers list_hashes",
		"keep secrets in files, as with `--default-pass-file`"},
	{"directories",
		"plugins are built in: use `list` or `enable`"},
	{"add_member delete_member grow shrink add_replica delete_replica quorum_status stream_status coordinator_status metadata_store_status",
		"replicas belong to Raft groups, not to queues: use `understudy groups` and `understudy nodes`"},
	{"force_checkpoint reclaim_quorum_memory restart_stream restart_federation_link reset_stats_db",
		"the node does this automatically; `understudy problems` shows any failure"},
	{"discover_peers",
		"use `check_running`, `await_online_nodes` or `understudy status`"},
	{"list_policies_with_classic_queue_mirroring list_operator_policies_with_classic_queue_mirroring remove_classic_queue_mirroring_from_policies",
		"mirroring keys have no effect; `list_policies` shows them"},
	{"peek list_policies_that_match",
		"use `understudy queues`"},
	{"shovel_status restart_shovel delete_shovel federation_status",
		"use `understudy shovels`, or `/api/federation-links`"},
	{"add_super_stream delete_super_stream activate_stream_consumer reset_offset list_stream_connections list_stream_consumer_groups list_stream_consumers list_stream_group_consumers list_stream_publishers list_stream_tracking",
		"streams are served over AMQP only: use `list_queues`, `list_connections` and `list_consumers`"},
	{"add_signing_key add_uaa_key clear_auth_backend_cache",
		"use `understudy auth`"},
	{"consume_event_stream list_node_auth_attempt_stats reset_node_auth_attempt_metrics enable_auth_attempt_source_tracking disable_auth_attempt_source_tracking",
		"use `understudy audit`"},
	{"activate_free_disk_space_monitoring deactivate_free_disk_space_monitoring",
		"use `set_disk_free_limit`"},
	{"certificates cipher_suites tls_versions",
		"use `check_certificate_expiration`, or `openssl s_client`"},
	{"list_network_interfaces resolve_hostname resolver_info",
		"use the system's tools, such as `ip address` and `getent hosts`"},
	{"list_deprecated_features",
		"use `/api/deprecated-features`"},
	{"consistent_hash_exchange_ring_state",
		"`export_definitions` shows the weight and the position of each binding"},
	{"autocomplete",
		"use `help`"},
}

// unknown returns the error for a name that is not a command.
func (c *call) unknown(name string) error {
	for _, r := range Refusals {
		if slices.Contains(words(r.Commands), name) {
			return fail(exitUsage, "Understudy does not support '%s': %s", name, r.Alternative)
		}
	}
	return fail(exitUsage, "Command '%s' not found. For the list, run: %s help", name, c.Name)
}

const commonHelp = `Flags of every command, in any position:
  -p, --vhost VHOST      the virtual host (default: /)
  -q, --quiet            print no banner; -s, --silent also omits table headers
  --no-table-headers     omit table headers
  --formatter FORMAT     table, pretty_table, json or csv
  -t, --timeout SECONDS  give up after this time, with exit code 75
  -n, --node NODE        fail unless this is the node: rabbit, rabbit@HOST or understudy@ID
  --data DIR             the node's data directory
  --context NAME         a saved context; "understudy ctl" uses the current one by default

The node's user and root need no password: the command uses the socket in the data directory. That
is --data, UNDERSTUDY_DATA, the one in the file UNDERSTUDY_CONFIG, ./understudy-data or the one in
` + packagedConfig + `. To use the admin port instead, set UNDERSTUDY_ADMIN_URL, and
UNDERSTUDY_USER to an administrator's USER:PASSWORD.`

func helpCommand(c *call) error {
	if len(c.args) == 0 {
		return c.help(nil)
	}
	if m := lookup(c.args[0]); m != nil {
		return c.help(m)
	}
	return c.unknown(c.args[0])
}

// help prints the usage of m, or of all commands if m is nil.
func (c *call) help(m *command) error {
	if m != nil && m.name() != "help" {
		c.println(fmt.Sprintf("Usage: %s %s\n", c.Name, m.usage))
		if l, ok := listings[m.name()]; ok {
			c.println("Columns: " + strings.Join(l.columns(), " ") + "\n")
		}
	} else {
		c.println(fmt.Sprintf("Usage: %s COMMAND [ARGUMENT...]\n\nUnderstudy's version of RabbitMQ's command-line tools.\n", c.Name))
		for _, g := range Groups() {
			c.println(g.Subject + ":\n  " + strings.Join(g.Usages, "\n  ") + "\n")
		}
	}
	c.println(commonHelp)
	return nil
}
