// Package health puts real clusters into bad states, and checks that every status surface of every
// live node names the state and its remedy, and is green again after the repair. With -long it runs
// all states, and a real Prometheus evaluates deploy/monitoring/alerts.yaml on the same clusters.
//
//	make failover ONLY=health                    # all states
//	make failover ONLY=health STATE=quorum-lost  # those that match a regular expression
//	make failover ONLY=health STRETCH=3          # 45 s instead of 15 s, on a busy host
//
// Guarantees: in each state, each node shows exactly the expected problem. With -long it does so
// within 15 seconds, and the expected alerts fire.
//
// Not guaranteed: what a browser draws. The web UI is checked at /api/status, which it renders.
//
// Concurrency: groups of states run at the same time, each on clusters of its own.
//
// Not a supported API: it has only tests.
package health
