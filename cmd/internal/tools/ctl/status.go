package ctl

import (
	"cmp"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// listener is an open port, in the form of RabbitMQ's reports.
type listener struct {
	Node      string `json:"node"`
	Port      int    `json:"port"`
	Protocol  string `json:"protocol"`
	Interface string `json:"interface"`
	Purpose   string `json:"purpose"`
}

func (l listener) String() string {
	return fmt.Sprintf("%s, port: %d, protocol: %s, purpose: %s", l.Interface, l.Port, l.Protocol, l.Purpose)
}

var purposes = map[string]string{
	"amqp":             "AMQP 0-9-1 and AMQP 1.0",
	"amqp/ssl":         "AMQP 0-9-1 and AMQP 1.0 over TLS",
	"http":             "HTTP API",
	"https":            "HTTP API over TLS (HTTPS)",
	"http/prometheus":  "Prometheus exporter API over HTTP",
	"https/prometheus": "Prometheus exporter API over TLS (HTTPS)",
	"clustering":       "inter-node communication",
	"link":             "replication",
}

// survey holds the facts about the cluster that the status reports print.
type survey struct {
	overview struct {
		ClusterName string           `json:"cluster_name"`
		Totals      api.ObjectTotals `json:"object_totals"`
		Listeners   []api.Listener   `json:"listeners"`
	}
	nodes []api.Node
}

// countClients returns the number of the node's connections. A peer port gives only the cluster's total.
func (c *call) countClients(s *survey) (int, error) {
	if c.otherHost != "" {
		return s.overview.Totals.Connections, nil
	}
	clients, err := c.connections(func(x api.Connection) bool { return x.Node == c.node })
	return len(clients), err
}

func (c *call) survey() (s survey, err error) {
	if err := c.get(path("overview"), &s.overview); err != nil {
		return s, err
	}
	return s, c.get(path("nodes"), &s.nodes)
}

func (s survey) listeners(node string) []listener {
	list := []listener{}
	for _, l := range s.overview.Listeners {
		if address := l.IPAddress; l.Node == node {
			if strings.Contains(address, ":") || address == "" {
				address = "[" + cmp.Or(address, "::") + "]"
			}
			kind, _ := api.ClientPortOf(l.Protocol)
			list = append(list, listener{node, l.Port, l.Protocol, address, cmp.Or(purposes[l.Protocol], kind.Title)})
		}
	}
	return list
}

// protocolPlugins returns the plugins for MQTT and STOMP whose listeners a node has.
func (s survey) protocolPlugins(node string) []string {
	return api.ListenerPlugins(slices.DeleteFunc(slices.Clone(s.overview.Listeners), func(l api.Listener) bool { return l.Node != node }))
}

func (c *call) listeners() ([]listener, error) {
	var s survey
	err := c.get(path("overview"), &s.overview)
	return s.listeners(c.node), err
}

func listenerLines(list []listener) []string {
	return convert(list, func(l listener) string { return "Interface: " + l.String() })
}

func listListeners(c *call) error {
	list, err := c.listeners()
	if err == nil {
		c.report(strings.Join(listenerLines(list), "\n"), object{"listeners": list, "node": c.node, "result": "ok"})
	}
	return err
}

// alarmsOf returns the resources that nodes are short of.
func alarmsOf(nodes ...api.Node) []api.Alarm {
	list := []api.Alarm{}
	for _, n := range nodes {
		if n.MemAlarm {
			list = append(list, api.Alarm{Node: n.Name, Resource: "memory"})
		}
		if n.DiskFreeAlarm {
			list = append(list, api.Alarm{Node: n.Name, Resource: "disk"})
		}
	}
	return list
}

func alarmText(a api.Alarm) string {
	return cmp.Or(when(a.Resource == "memory", "Memory"), "Free disk space") + " alarm on node " + a.Node
}

func alarmValue(a api.Alarm) object {
	return object{"node": a.Node, "resource": a.Resource, "type": "resource_limit"}
}

func section(title string, lines ...string) string {
	return title + "\n\n" + cmp.Or(strings.Join(lines, "\n"), "(none)")
}

var sizeUnits = map[string]float64{
	"bytes": 1, "kb": 1e3, "kilobytes": 1e3, "mb": 1e6, "megabytes": 1e6, "gb": 1e9, "gigabytes": 1e9, "tb": 1e12, "terabytes": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
}

func status(c *call) error {
	unit := strings.ToLower(c.flag("unit", "gb"))
	if sizeUnits[unit] == 0 {
		return c.misuse("--unit must be one of " + strings.Join(keys(sizeUnits), ", "))
	}
	size := func(n int64) string {
		return strconv.FormatFloat(math.Round(float64(n)/sizeUnits[unit]*1e4)/1e4, 'f', -1, 64) + " " + unit
	}
	if c.isDrained() {
		c.report(section("Runtime", "Is under maintenance?: true", "RabbitMQ version: "+api.CompatibleVersion, "Node name: "+c.node),
			object{"is_under_maintenance": true, "rabbitmq_version": api.CompatibleVersion})
		return nil
	}
	var vhosts []api.Name
	s, err := c.survey()
	if err != nil {
		return err
	}
	if err = c.get(path("vhosts")+"?columns=name", &vhosts); err != nil {
		return err
	}
	clients, err := c.countClients(&s)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(s.nodes, func(n api.Node) bool { return n.Name == c.node })
	if at < 0 {
		return notReady("it is not a member of a cluster yet")
	}
	n, totals, listeners := s.nodes[at], s.overview.Totals, s.listeners(c.node)
	plugins := slices.Concat(api.BuiltInPlugins, s.protocolPlugins(c.node))
	process, _ := strconv.Atoi(n.OSPid) // 0 if unknown
	system := cmp.Or(when(runtime.GOOS == "darwin" && c.remote() == "", "macOS"), "Linux")
	c.report(strings.Join([]string{
		section("Runtime", "OS PID: "+n.OSPid, "OS: "+system, fmt.Sprint("Uptime (seconds): ", n.Uptime/1000),
			fmt.Sprint("Is under maintenance?: ", n.BeingDrained), "Product name: Understudy", "Product version: "+n.Version(),
			"RabbitMQ version: "+n.RabbitMQVersion, "Node name: "+n.Name, "Readiness: "+cmp.Or(n.NotReady, "ready")),
		section("Plugins", "Enabled plugins:\n", join(plugins, "\n", func(name string) string { return " * " + name })),
		section("Data directory", "Node data directory: "+n.DBDir),
		section("Alarms", convert(alarmsOf(n), alarmText)...),
		section("Memory", "Total memory used: "+size(n.MemUsed),
			"Memory high watermark setting: "+size(n.MemLimit)+", computed to: "+size(n.MemLimit)),
		section("File Descriptors", fmt.Sprintf("Total: %d, limit: %d", n.FDUsed, n.FDTotal)),
		section("Free Disk Space", "Low free disk space watermark: "+size(n.DiskFreeLimit), "Free disk space: "+size(n.DiskFree)),
		section("Totals", fmt.Sprint("Connection count: ", clients), fmt.Sprint("Queue count: ", totals.Queues),
			fmt.Sprint("Virtual host count: ", len(vhosts))),
		section("Listeners", listenerLines(listeners)...),
	}, "\n\n"), object{
		"pid": process, "os": system, "uptime": n.Uptime / 1000, "is_under_maintenance": n.BeingDrained,
		"product_name": "Understudy", "product_version": n.Version(), "rabbitmq_version": n.RabbitMQVersion,
		"active_plugins": plugins, "data_directory": n.DBDir, "alarms": convert(alarmsOf(n), alarmValue),
		"memory": object{"total": object{"rss": n.MemUsed}}, "vm_memory_high_watermark_limit": n.MemLimit,
		"processes": object{"used": n.ProcUsed, "limit": n.ProcTotal}, "run_queue": n.RunQueue,
		"file_descriptors": object{
			"total_used":    n.FDUsed,
			"total_limit":   n.FDTotal,
			"sockets_used":  n.SocketsUsed,
			"sockets_limit": n.SocketsTotal,
		},
		"disk_free": n.DiskFree, "disk_free_limit": n.DiskFreeLimit, "listeners": listeners,
		"totals": object{"virtual_host_count": len(vhosts), "connection_count": clients, "queue_count": totals.Queues},
	})
	return nil
}

func clusterStatus(c *call) error {
	var flags []object
	s, err := c.survey()
	if err != nil {
		return err
	}
	if err = c.get(path("feature-flags"), &flags); err != nil {
		return err
	}
	if err = c.useRabbitMQNames(&s); err != nil {
		return err
	}
	name := func(n api.Node) string { return n.Name }
	running := slices.DeleteFunc(slices.Clone(s.nodes), func(n api.Node) bool { return !n.Running })
	versions := object{}
	cores := object{}
	maintenance := object{}
	listeners := object{}
	var ports []listener
	for _, n := range running {
		versions[n.Name] = object{
			"rabbitmq_name":    "Understudy",
			"rabbitmq_version": n.RabbitMQVersion,
			"product_version":  n.Version(),
		}
		cores[n.Name], maintenance[n.Name] = n.Processors, when(!n.BeingDrained, "not ")+"under maintenance"
		listeners[n.Name], ports = s.listeners(n.Name), append(ports, s.listeners(n.Name)...)
	}
	each := func(format string, value func(api.Node) any) []string {
		return convert(running, func(n api.Node) string { return fmt.Sprintf(format, n.Name, value(n)) })
	}
	c.report(strings.Join([]string{
		section("Basics", "Cluster name: "+s.overview.ClusterName),
		section("Disk Nodes", convert(s.nodes, name)...),
		section("Running Nodes", convert(running, name)...),
		section("Versions", each("%s: RabbitMQ %s", func(n api.Node) any {
			return n.RabbitMQVersion + " on Understudy " + n.Version()
		})...),
		section("CPU Cores", each("Node: %s, available CPU cores: %d", func(n api.Node) any { return n.Processors })...),
		section("Maintenance status", each("Node: %s, status: %s", func(n api.Node) any { return maintenance[n.Name] })...),
		section("Alarms", convert(alarmsOf(s.nodes...), alarmText)...),
		section("Network Partitions"),
		section("Listeners", convert(ports, func(l listener) string { return "Node: " + l.Node + ", interface: " + l.String() })...),
		section("Feature flags", convert(flags, func(f object) string {
			return fmt.Sprintf("Flag: %s, state: %s", f["name"], f["state"])
		})...),
	}, "\n\n"), object{
		"cluster_name":       s.overview.ClusterName,
		"disk_nodes":         convert(s.nodes, name),
		"ram_nodes":          []string{},
		"running_nodes":      convert(running, name),
		"versions":           versions,
		"cpu_cores":          cores,
		"maintenance_status": maintenance,
		"alarms":             convert(alarmsOf(s.nodes...), alarmValue),
		"partitions":         object{},
		"listeners":          listeners,
		"feature_flags":      flags,
	})
	return nil
}
