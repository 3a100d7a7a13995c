package simulation

import "math/rand/v2"

// awaitLeader returns the leader of the default vhost's group at the first site.
func awaitLeader(w *World) (leader *Node) {
	w.Await("a leader is known", func() (err error) {
		leader, err = w.Operator.Leader(w.Sites[0])
		return err
	})
	return leader
}

// KillLeader is the fault in which the leader's process is killed.
func KillLeader(w *World, _ *rand.Rand) (end func()) {
	leader := awaitLeader(w)
	leader.Kill()
	return leader.Start
}

// CrashLeader is the fault in which the leader crashes.
func CrashLeader(w *World, _ *rand.Rand) (end func()) {
	leader := awaitLeader(w)
	leader.Crash()
	return leader.Start
}

// PowerOffLeader is the fault in which the leader loses power.
func PowerOffLeader(w *World, _ *rand.Rand) (end func()) {
	leader := awaitLeader(w)
	leader.PowerOff()
	return leader.Start
}

// IsolateLeader is the fault in which the leader loses its peers, and keeps its clients.
func IsolateLeader(w *World, _ *rand.Rand) (end func()) {
	leader := awaitLeader(w)
	return partition(w, []string{leader.Name}, peersOf(leader))
}
