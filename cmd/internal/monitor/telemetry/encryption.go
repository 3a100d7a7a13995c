package telemetry

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// WatchEncryption adds the state of this node's encryption at rest.
func (m *Metrics) WatchEncryption(state func() api.NodeEncryption) (err error) {
	gauge := func(name, help string, labels prometheus.Labels, value func(api.NodeEncryption) int64) {
		err = errors.Join(err, m.registry.Register(prometheus.NewGaugeFunc(
			prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, func() float64 { return float64(value(state())) })))
	}
	flag := func(name, help string, is func(api.NodeEncryption) bool) {
		gauge(name, help, nil, func(n api.NodeEncryption) int64 {
			if is(n) {
				return 1
			}
			return 0
		})
	}
	flag("understudy_encryption_enabled", "1 if this node encrypts new files.", func(n api.NodeEncryption) bool {
		return n.State == api.EncryptionOn
	})
	flag("understudy_encryption_rewriting",
		"1 while this node rewrites outdated files.", func(n api.NodeEncryption) bool { return n.Rewriting })
	const bytes, help = "understudy_encryption_bytes", "Size of this node's files, by state: encrypted or plain. Counted once a minute if keys are configured."
	gauge(bytes, help, prometheus.Labels{"state": "encrypted"}, func(n api.NodeEncryption) int64 { return n.EncryptedBytes })
	gauge(bytes, help, prometheus.Labels{"state": "plain"}, func(n api.NodeEncryption) int64 { return n.PlainBytes })
	gauge("understudy_encryption_pending_bytes", "Size of the files that `encryption rewrite` would replace.", nil,
		func(n api.NodeEncryption) int64 {
			return n.PendingBytes
		})
	return err
}
