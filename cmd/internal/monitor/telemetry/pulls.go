package telemetry

import "github.com/prometheus/client_golang/prometheus"

// pulls has the counters for this node's transfers of messages between the fragments of a vhost.
type pulls struct{ messages, bytes, failures prometheus.Counter }

func (m *Metrics) countPulls() {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		m.registry.MustRegister(c)
		return c
	}
	m.pulls = pulls{
		messages: counter("understudy_pulled_messages_total", "Messages that this node has moved from one fragment of a vhost to another."),
		bytes:    counter("understudy_pulled_bytes_total", "Stored size of the messages that this node has moved between fragments."),
		failures: counter("understudy_pull_failures_total",
			"Pulls between fragments that were interrupted. They are retried, and lose nothing."),
	}
}

// Pulled counts messages that have arrived from another fragment.
func (m *Metrics) Pulled(messages, bytes int) {
	m.pulls.messages.Add(float64(messages))
	m.pulls.bytes.Add(float64(bytes))
}

// PullFailed counts an interrupted transfer of messages between two fragments of a vhost.
func (m *Metrics) PullFailed() { m.pulls.failures.Inc() }
