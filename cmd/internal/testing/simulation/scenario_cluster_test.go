package simulation

import (
	"testing"
	"time"
)

func TestThreeNodesLoseTheirLeaderAndNoConfirmedMessage(t *testing.T) {
	Run(t, 4, Plan{
		Shape:     Cluster(3),
		Workloads: []Workload{Queues},
		Faults:    []Fault{KillLeader, CrashLeader, PowerOffLeader, IsolateLeader},
		Rounds:    1,
		Checks:    []Check{EqualReplicas, Healthy},
	}.Run)
}

func TestAllNodesLosePowerAndNoConfirmedMessage(t *testing.T) {
	Run(t, 4, func(w *World) {
		Cluster(3)(w)
		clients := Queues(w)
		clients.AwaitProgress()
		time.Sleep(Between(w.Random("scenario"), 0, time.Second))
		for _, n := range w.Nodes() {
			n.PowerOff()
		}
		w.Sites[0].Start()
		clients.AwaitProgress()
		clients.Finish()
		w.Check(EqualReplicas, Healthy)
	})
}

func TestClientsOfBothProtocolsOutlastASeriesOfFaults(t *testing.T) {
	Run(t, 2, Plan{
		Shape:     Cluster(3),
		Workloads: []Workload{QueuesByBothProtocols},
		Faults:    []Fault{KillLeader, CrashLeader, PowerOffLeader, IsolateLeader, CutOneWay},
		Rounds:    5,
		Checks:    []Check{EqualReplicas, Healthy},
	}.Run)
}
