package preflight

import (
	"net"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/platform"
)

// rule decides the row of the manual whose first cell has the phrase. The id never changes.
type rule struct {
	id, phrase string
	decide     func(*cluster, *Row) // sets the verdict, unless the row is clear
}

// rules has a rule for each row.
var rules = []rule{
	{"unfinalized", "a feature level below", unfinalized},
	{"old-sidecars", "sidecars of 0.6.0", cannotSee("the versions of your sidecars and libraries")},
	{"small-sidecars", "sidecars with a `--memory-limit`", cannotSee("the flags of your sidecars")},
	{"deleted-users", "scripts that delete a user", cannotSee("your scripts")},
	{"last-administrator", "the only administrator", cannotSee("your scripts")},
	{"unreadable-subscriptions", "may no longer read", cannotSee("the permissions of your MQTT subscriptions")},
	{"changed-resends", "publishers that change a message", cannotSee("what your publishers resend")},
	{"command-names", "removed command names", cannotSee("your scripts and settings")},
	{"default-vhost", "clients in `/` that name no vhost", cannotSee("which clients name a vhost")},
	{"amqp10-addresses", "AMQP 1.0 addresses", cannotSee("your applications' addresses")},
	{"republishing", "scripts that republish", cannotSee("your scripts")},
	{"client-commands", "scripts that run `understudy ctl`", cannotSee("your scripts")},
	{"quoted-logins", "a password for S3 or etcd", cannotSee("the nodes' files")},
	{"single-active-gets", "beside its single active consumer", cannotSee("which programs get messages")},
	{"auto-ack-repeats", "auto-ack consumers", cannotSee("what your consumers do with a repeat")},
	{"unbounded-queues", "queues that nobody deletes", cannotSee("which queues your applications delete")},
	{"definitions-keys", "definitions files with misspelt keys", cannotSee("your files")},
	{"move-scripts", "scripts that run `queues move`", cannotSee("your scripts")},
	{"migration-scripts", "scripts that start a migration", cannotSee("your scripts")},
	{"open-peer-port", "a peer port beyond loopback", onNodes(opensPeerPort)},
	{"plain-amqp", "`amqps` without the setting `amqp`", onNodes(leavesOut("amqp", "amqps"))},
	{"auth-http-method", "without `auth-http-method`", onNodes(leavesOut("auth-http-method", "auth-http-user-path"))},
	{"report-readers", "users without the tag `monitoring`", cannotSee("which users read reports")},
	{"rabbitmq-backends", "without `auth_backends`", cannotSee("RabbitMQ's files")},
	{"open-object-metrics", "scrapers of `/metrics/per-object`", cannotSee("your scrapers")},
	{"chart-values", "a Helm release", cannotSee("your values")},
	{"security-alerts", "alerts for the problems", cannotSee("your alerts")},
	{"stored-rules", "returns to a default", cannotSee("your procedures")},
	{"forced-promotions", "promote, replace or remove a standby", cannotSee("your scripts")},
	{"synchronous-pairs", "set up an asynchronous standby", cannotSee("your procedures")},
	{"unreplicated-changes", "while a synchronous standby is down", cannotSee("your scripts")},
	{"restore-procedure", "a restore procedure", cannotSee("your procedures")},
	{"only-replica", "a placement rule with one replica", cannotSee("how you restart your nodes")},
	{"vhost-share", "a vhost that holds most", cannotSee("how far your backlogs grow")},
	{"first-members", "scripts that create a cluster", cannotSee("your scripts")},
	{"websocket-guest", "MQTT or STOMP over WebSocket", cannotSee("how your WebSocket clients log in")},
	{"retained-metrics", "`understudy_retained_messages`", cannotSee("your dashboards and alerts")},
	{"unseeded-standby", "adds a standby without an invitation", cannotSee("your procedures")},
	{"changing-session-ids", "stream readers with a new session id", cannotSee("how your readers choose their session ids")},
	{"rare-backups", "rarer than daily", cannotSee("your backup schedule")},
	{"file-encoding", "UTF-32", cannotSee("the nodes' files")},
}

// olderRelease is the row for a cluster that cannot be upgraded while it runs.
var olderRelease = Row{
	ID: "older-release", From: "before " + feature.FloorRelease, Verdict: Applies, Objects: []string{},
	Have: "a release older than " + feature.FloorRelease,
	Do: "Work through the changelog's older steps. Then stop the cluster, back it up, and upgrade all nodes. " +
		"There is no way back.",
	Because: "A rolling upgrade works only from " + feature.FloorRelease + ".",
}

// isOlder reports whether the node that answered runs a release before the previous one.
func (c *cluster) isOlder() bool { return c.Level.Reads < feature.Floor }

func unfinalized(c *cluster, row *Row) {
	if c.Level.Now < feature.Floor && !c.isOlder() {
		row.Verdict = Applies
	}
}

// given has the values of a node's settings, without the defaults.
type given map[string]string

// onNodes returns the decision on a row that applies to the nodes with certain settings.
func onNodes(applies func(given) bool) func(*cluster, *Row) {
	return func(c *cluster, row *Row) {
		answered := len(c.nodes) > 0
		for _, n := range c.nodes {
			answered = answered && n.Error == ""
			values := given{}
			for _, s := range n.Settings {
				if s.Origin != api.OriginDefault {
					values[s.Name] = s.Value
				}
			}
			if applies(values) {
				row.Verdict = Applies
				row.Objects = append(row.Objects, n.Node)
			}
		}
		if !answered && row.Verdict != Applies {
			cannotSee("the settings of all nodes")(c, row)
		}
	}
}

func (g given) isOn(name string) bool { return g[name] != "" && g[name] != "off" && g[name] != "false" }

func opensPeerPort(g given) bool {
	host, _, err := net.SplitHostPort(g["peer"])
	decided := g.isOn("peer-secret") || g.isOn("peer-secret-file") || g.isOn("peer-tls-cert") || g.isOn("peer-secret-optional")
	return err == nil && !platform.IsLoopback(host) && !decided
}

// leavesOut returns a test for a node that uses a feature, and relies on the former default of a setting.
func leavesOut(setting, used string) func(given) bool {
	return func(g given) bool {
		_, isSet := g[setting]
		return !isSet && g.isOn(used) && !g.isOn("rabbitmq-config")
	}
}

// cannotSee returns the decision on a row about something that a cluster does not show.
func cannotSee(what string) func(*cluster, *Row) {
	return func(_ *cluster, row *Row) {
		row.Verdict = Undecided
		row.Unknown = what
	}
}
