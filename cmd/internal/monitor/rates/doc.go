// Package rates keeps samples of counters in memory, and computes the rates and time series that
// the admin API shows. A Meter has ten minutes of each vhost, queue and exchange. A History has a
// day of one node's totals, and a ClusterHistory of the whole cluster's.
//
// Guarantees: memory is bounded: the more subjects there are, the fewer samples each keeps. A
// counter that restarts has the rate 0, and a change of the replica that is read shows as no
// traffic. Late or skipped sampling passes cause no dip or spike in a steady rate.
//
// Not guaranteed: that samples survive a restart. The package takes no samples itself.
//
// Concurrency: one goroutine adds the samples of each value. Reads may run on any goroutine.
package rates
