package management

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/complete"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/core"
)

// Nodes lists the members of the cluster, with the statistics of those that respond.
func (c *Cluster) Nodes(ctx context.Context) []api.Node {
	answers := groups.CallRunning(ctx, c.groups, nodeMethod, peer.None{})
	rows := []api.Node{}
	members := c.Cluster().Members
	reads := c.reads(members)
	for _, m := range members {
		row, ok := answers[m.ID]
		if !ok {
			row = api.Node{Name: api.NodeName(m.ID), Type: "disc", OSPid: "0", RatesMode: ratesMode, Partitions: []string{}}
			row.EnabledPlugins = []string{}
			row.MemAlarm = slices.Contains(m.Alarms, "memory")
			row.DiskFreeAlarm = slices.Contains(m.Alarms, "disk")
		}
		row.Outdated = reads[m.ID] < slices.Max(slices.Collect(maps.Values(reads)))
		rows = append(rows, row)
	}
	return rows
}

// reads returns the feature level that each member supports, or 0 if it has not reported one.
func (c *Cluster) reads(members []api.Member) map[uint64]uint64 {
	told := map[uint64]uint64{}
	c.groups.View(groups.System, func(m *core.View) {
		for _, member := range members { // one that has not reported must support the cluster's level
			told[member.ID] = m.Level()
		}
		for _, a := range m.Addresses() {
			if _, member := told[a.Node]; member {
				told[a.Node] = a.Level
			}
		}
	})
	return told
}

const ratesMode = "basic"

// plugins are the RabbitMQ plugins whose features are built in. Tools check this list before they
// use a feature.
var plugins = []string{
	"rabbitmq_consistent_hash_exchange", "rabbitmq_delayed_message_exchange", "rabbitmq_management",
	"rabbitmq_management_agent", "rabbitmq_message_deduplication",
	"rabbitmq_prometheus",
	"rabbitmq_random_exchange",
}

// ownRow returns this node's row in the listing of nodes.
func (c *Cluster) ownRow() api.Node {
	p := c.o.Process()
	alarms := c.o.Alarms.Metrics()
	mechanisms := []api.Named{
		{Name: "PLAIN", Description: "SASL PLAIN", Enabled: true}, {Name: "AMQPLAIN", Description: "PLAIN in an AMQP table", Enabled: true},
		{Name: "EXTERNAL", Description: "the user of a client's certificate", Enabled: c.cfg.AMQPS != "" && c.cfg.TLSCA != ""},
	}
	listening, notReady := len(c.Listeners()), ""
	if err := c.o.Node.Ready(); err != nil {
		notReady = err.Error()
	}
	return api.Node{
		Name:           c.Name(),
		Type:           "disc",
		Running:        true,
		BeingDrained:   c.o.Node.Stopping(),
		OSPid:          strconv.Itoa(os.Getpid()),
		Uptime:         time.Since(c.started).Milliseconds(),
		FDUsed:         p.OpenFiles,
		FDTotal:        p.MaxFiles,
		SocketsUsed:    c.clients.Sockets() + listening,
		SocketsTotal:   c.o.Node.ClientsMax() + listening,
		MemUsed:        p.ResidentBytes,
		MemLimit:       int64(alarms.MemoryLimitBytes),
		MemAlarm:       alarms.Memory,
		DiskFree:       p.DiskFreeBytes,
		DiskFreeLimit:  int64(alarms.DiskLimitBytes),
		DiskFreeAlarm:  alarms.Disk,
		ProcUsed:       runtime.NumGoroutine(),
		ProcTotal:      api.ProcessesMax,
		RunQueue:       p.Runnable,
		Processors:     runtime.NumCPU(),
		RatesMode:      ratesMode,
		Partitions:     []string{},
		ExchangeTypes:  slices.Clone(api.ExchangeTypes),
		AuthMechanisms: mechanisms,
		Applications: []api.Application{
			{Name: "rabbit", Description: "RabbitMQ, as far as clients see it", Version: api.CompatibleVersion},
			{Name: api.Product, Description: "Understudy", Version: c.o.Version},
		},
		EnabledPlugins:  slices.Concat(plugins, api.ListenerPlugins(c.Listeners())),
		RabbitMQVersion: api.CompatibleVersion,
		DBDir:           c.cfg.Data,
		NotReady:        notReady,

		IncompleteReplicas: complete.MissingOrDamaged(c.groups, c.o.Damage),
		ConfirmWaits:       confirmWaits(c.o.Disk.Report()),
	}
}

func confirmWaits(r nodespeed.Report) (waits []api.ConfirmWait) {
	for name, part := range r.Parts {
		if part.Measured {
			waits = append(waits, api.ConfirmWait{Part: name, Millis: part.Millis, Slow: part.Slow})
		}
	}
	return waits
}

// LoginAttempts returns the login counters of the named node. Errors: api.NotFound,
// api.Unavailable.
func (c *Cluster) LoginAttempts(ctx context.Context, name string) ([]api.LoginAttempts, error) {
	for _, m := range c.Cluster().Members {
		if api.NodeName(m.ID) != name {
			continue
		}
		rows, err := attemptsMethod.Call(ctx, c.groups.Peers(), m.ID, peer.None{})
		if err != nil {
			return nil, api.Unavailable{Err: fmt.Errorf("node %s does not answer: %w", name, err)}
		}
		return rows, nil
	}
	return nil, api.NotFound{Err: errors.New("no such node")}
}

// ProtocolPrometheusTLS is RabbitMQ's name for the protocol of the metrics port with TLS.
const ProtocolPrometheusTLS = "https/prometheus"

// Certificates returns the certificates that the node presents to clients, other nodes, the other
// site, the witness and login services. One that cannot be read counts as expired.
func (c *Cluster) Certificates() []api.Expiring { return certificates(&c.cfg, c.Name()) }

func certificates(cfg *config.Config, node string) []api.Expiring {
	rows := []api.Expiring{}
	for _, x := range []struct{ listener, file string }{
		{firstSecured(cfg, false), cfg.TLSCert}, {firstSecured(cfg, true), cfg.WebTLSCert},
		{"https", cfg.AdminTLSCert}, {ProtocolClustering, cfg.PeerTLSCert}, {"link", cfg.LinkTLSCert},
		{"witness", cfg.WitnessTLSCert}, {"ldap", cfg.LDAPTLSCert}, {"auth-http", cfg.AuthHTTPTLSCert},
		{ProtocolPrometheusTLS, cfg.MetricsTLSCert},
	} {
		if x.file == "" {
			continue
		}
		row := api.Expiring{Node: node, Listener: x.listener, File: x.file}
		if leaf, err := certs.Leaf(x.file); err != nil {
			row.Error = err.Error()
		} else {
			row.Subject = leaf.Subject.String()
			row.NotAfter = leaf.NotAfter
		}
		rows = append(rows, row)
	}
	return rows
}

// firstSecured returns the name of the first listener that presents --tls-cert, or, if web is set,
// --web-tls-cert.
func firstSecured(cfg *config.Config, web bool) string {
	for _, p := range api.ClientPorts {
		if p.TLS && cfg.Address(p) != "" && cfg.UsesWebCertificate(p) == web {
			return p.Name
		}
	}
	return ProtocolAMQPS
}
