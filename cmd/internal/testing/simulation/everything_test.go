package simulation

import "testing"

// everything lists the parts from which TestEverything chooses. Each has a condition on the worlds
// that it fits.
var everything = Catalog{
	Shapes: []Shape{
		AnySites,
	},
	Workloads: []Part[Workload]{
		{PlainQueues, anyWorld},
		{MemoryQueues, anyWorld},
		{ConfirmedQueues, anyWorld},
		{SingleQueues, anyWorld},
		{FragmentedQueues, anyWorld},
		{DeadLettersAndTransactions, anyWorld},
		{Stream, anyWorld},
		{Shovel, anyWorld},
		{NamedSessions, anyWorld},
		{STOMPSessions, anyWorld},
		{NamedSessionsInFragments, anyWorld},
		{MQTT, anyWorld},
		{MessageGroups, anyWorld},
		{WorkerChain, anyWorld},
		{UnconfirmedPublishes, anyWorld},
		{RemoteCalls, anyWorld},
		{PoisonedJobs, anyWorld},
		{RequeuedGroups, anyWorld},
		{ChangingTopology, oneSite},
		{FollowingBackup, oneSiteWithLink},
		{AutomaticBackup, oneSite},
	},
	Faults: []Part[Fault]{
		{StopNode, anyWorld},
		{KillNode, anyWorld},
		{CrashNode, anyWorld},
		{PowerOffNode, anyWorld},
		{PowerOffZone, anyWorld},
		{FillDisk, anyWorld},
		{RaiseAlarm, anyWorld},
		{FailSyncs, anyWorld},
		{SlowDisk, exactReplay},
		{PauseNode, exactReplay},
		{StallGoroutines, exactReplay},
		{SetClockWrong, anyWorld},
		{IsolateNode, severalNodes},
		{SplitSite, severalNodes},
		{CutPair, severalNodes},
		{CutOneWay, severalNodes},
		{CutOneDirectionOfNode, severalNodes},
		{InterruptMove, severalNodesAtOneSite},
		{DelayNode, severalNodes},
		{ResetConnections, anyWorld},
		{FlapPeerConnections, severalNodes},
		{ThrottleNode, severalNodes},
		{DropLargePackets, severalNodes},
		{CrashAfterVote, severalNodes},
		{CrashAfterAcknowledgement, severalNodes},
		{CrashAfterReply, anyWorld},
	},
	PairFaults: []Part[Fault]{
		{LoseSite, twoSites},
		{IsolateSite, twoSites},
		{CutSites, twoSites},
		{CutSitesOneWay, twoSites},
		{CutNodeFromOtherSite, twoSites},
		{DelaySites, twoSites},
		{ThrottleSites, twoSites},
		{CrashAfterPosition, twoSites},
		{CrashAfterWitnessWrite, withWitness},
		{StopWitness, withWitness},
		{SlowWitness, withWitness},
		{MakeWitnessReadOnly, withWitness},
		{LoseWitnessAnswers, withWitness},
		{CutWitnessFromNode, withWitness},
		{CutWitnessFromSite, withWitness},
	},
	Operations: []Part[Fault]{
		{DrainNode, severalNodes},
		{ReplaceNode, oneSite},
		{LoseNodeForGood, severalNodesAtOneSite},
		{MoveReplica, severalNodes},
		{TransferLeader, severalNodes},
		{ChangeReplicas, oneSite},
		{MoveVhost, anyWorld},
		{AddGroup, anyWorld},
		{ChangePolicy, anyWorld},
		{ReloadSettings, anyWorld},
		{RotateKey, encrypted},
	},
	PairOperations: []Part[Fault]{
		{SwitchOver, twoSites},
		{SwitchOverAndBack, twoSites},
		{InterruptRejoin, twoSites},
		{CancelSwitchover, twoSites},
		{PauseFailover, withWitness},
		{DisableFailover, withWitness},
	},
	Predictions: []Part[Fault]{
		{StopNodeThatMayStop, severalNodesAtOneSite},
		{LoseNodeThatIsTolerated, severalNodesAtOneSite},
		{StopNodeOfPairThatMayStop, twoSites},
		{LosePrimaryThatIsProtected, withWitness},
		{FadePrimaryThatIsProtected, withWitness},
		{IsolatePrimaryThatIsProtected, withWitness},
		{LoseQuorumThatIsProtected, withWitness},
		{LoseStandbyThatIsProtected, withWitness},
		{LosePrimaryAndPromote, lossCanBeChecked},
	},
	Maintenance: []Part[Fault]{
		{RestartNode, anyWorld},
		{DrainNode, severalNodes},
		{MoveVhost, anyWorld},
		{SwitchOver, twoSites},
	},
	Checks: []Part[Check]{
		{EqualReplicas, anyWorld},
		{Healthy, anyWorld},
		{Settled, anyWorld},
		{Replayable, anyWorld},
	},
}

func anyWorld(*World) bool          { return true }
func oneSite(w *World) bool         { return len(w.Sites) == 1 }
func twoSites(w *World) bool        { return len(w.Sites) == 2 }
func withWitness(w *World) bool     { return w.Witness != nil }
func severalNodes(w *World) bool    { return len(w.Target().Nodes) > 1 }
func encrypted(w *World) bool       { return w.Target().keyFile != "" }
func oneSiteWithLink(w *World) bool { return oneSite(w) && w.Nodes()[0].Config.Link != "" }

func severalNodesAtOneSite(w *World) bool { return oneSite(w) && severalNodes(w) }

func TestEverything(t *testing.T) { Search(t, 10, everythingOrTheme) }
