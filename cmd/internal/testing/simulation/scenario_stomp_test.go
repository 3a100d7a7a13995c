package simulation

import (
	"testing"
)

func TestSTOMPSessionsOutlastASeriesOfFaults(t *testing.T) {
	Run(t, 2, Plan{
		Shape:     Cluster(3),
		Workloads: []Workload{STOMPSessions},
		Faults:    []Fault{KillLeader, CrashLeader, PowerOffLeader, IsolateLeader, CutOneWay},
		Rounds:    3,
		Checks:    []Check{EqualReplicas, Healthy},
	}.Run)
}

func TestSTOMPSessionsOutlastTheFaultsOfAPair(t *testing.T) {
	pair := witnessTheme
	pair.Workloads = []Part[Workload]{{STOMPSessions, anyWorld}}
	Run(t, 1, pair.Run)
}
