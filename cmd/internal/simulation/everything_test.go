package simulation

import (
	"slices"
	"testing"
)

// everything lists the parts from which TestEverything chooses. Each has a condition on the worlds
// that it fits.
var everything = Catalog{
	Shapes: []Shape{
		AnyCluster,
	},
	Workloads: []Part[Workload]{
		{PlainQueues, oneSite},
		{MemoryQueues, oneSite},
		{SingleQueues, oneSite},
		{FragmentedQueues, oneSite},
		{DeadLettersAndTransactions, oneSite},
		{Stream, oneSite},
		{Shovel, oneSite},
		{FollowingBackup, oneSiteWithLink},
	},
	Faults: []Part[Fault]{
		{StopNode, oneSite},
		{KillNode, oneSite},
		{CrashNode, oneSite},
		{PowerOffNode, oneSite},
		{PowerOffZone, oneSite},
		{FillDisk, oneSite},
		{FailSyncs, oneSite},
		{SetClockWrong, oneSite},
		{IsolateNode, severalNodes},
		{SplitSite, severalNodes},
		{CutPair, noTrafficBetweenLeaders},
		{CutOneWay, noTrafficBetweenLeaders},
		{CutOneDirectionOfNode, severalNodes},
		{DelayNode, severalNodes},
		{ResetConnections, oneSite},
	},
	Operations: []Part[Fault]{
		{DrainNode, severalNodes},
		{ReplaceNode, oneSite},
		{MoveReplica, severalNodes},
		{TransferLeader, severalNodes},
		{ChangeReplicas, oneSite},
		{AddGroup, oneSite},
		{ChangePolicy, oneSite},
		{RotateKey, encrypted},
	},
	Predictions: []Part[Fault]{
		{StopNodeThatMayStop, severalNodes},
		{LoseNodeThatIsTolerated, severalNodes},
	},
	Checks: []Part[Check]{
		{EqualReplicas, anyWorld},
		{Healthy, anyWorld},
		{Settled, oneSite},
	},
}

func anyWorld(*World) bool          { return true }
func oneSite(w *World) bool         { return len(w.Sites) == 1 }
func severalNodes(w *World) bool    { return oneSite(w) && len(w.Nodes()) > 1 }
func encrypted(w *World) bool       { return oneSite(w) && w.Sites[0].keyFile != "" }
func oneSiteWithLink(w *World) bool { return oneSite(w) && w.Nodes()[0].Config.Link != "" }

// noTrafficBetweenLeaders excludes a known fault. Shovels and pulls stall while the leaders of two
// groups cannot reach each other, although both groups have a quorum.
func noTrafficBetweenLeaders(w *World) bool {
	return severalNodes(w) && !slices.ContainsFunc(w.workloads, func(clients Clients) bool {
		c, ok := clients.(confined)
		return ok && len(c.Groups()) > 1
	})
}

func TestEverything(t *testing.T) { Search(t, 10, everything.Run) }
