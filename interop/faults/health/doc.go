// Package health puts real clusters into bad states, and checks that every status surface of every
// live node names the state and its remedy, and is green again after the repair. With -long it runs
// all states, and a real Prometheus evaluates deploy/monitoring/alerts.yaml on the same clusters.
//
//	make failover ONLY=health                    # all states
//	make failover ONLY=health STATE=quorum-lost  # those that match a regular expression
//
// Guarantees: in each state, each node shows exactly the expected problem. With -long the expected
// alerts fire.
//
// Not guaranteed: what a browser draws. The web UI is checked at /api/status, which it renders.
// cmd/internal/testing/simulation has the time bound, and the states that need no process.
//
// Concurrency: groups of states run at the same time, each on clusters of its own.
//
// Not a supported API: it has only tests.
package health
