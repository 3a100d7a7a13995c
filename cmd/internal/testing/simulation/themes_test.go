package simulation

import (
	"flag"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

var themeFlag = flag.String("theme", "", "give every world of a search this theme; without it the seed chooses")

// themes are small selections of workloads and faults. Each targets a mechanism that runs only if a
// certain cluster layout, workload and fault coincide, which a random choice among all seldom
// achieves.
var themes = map[string]Catalog{
	"moves": movesTheme, "feeds": feedsTheme, "pulls": pullsTheme, "quorums": quorumsTheme, "rejoins": rejoinsTheme,
	"vhosts": vhostsTheme, "witness": witnessTheme, "message-groups": messageGroupsTheme(), "careless": carelessTheme(),
	"limping": limpingTheme(),
}

// messageGroupsTheme lets message groups meet every shape and fault.
func messageGroupsTheme() Catalog {
	c := everything
	c.Workloads = []Part[Workload]{{MessageGroups, anyWorld}}
	return c
}

// carelessTheme lets careless clients meet every fault in small clusters. Alarms are more frequent.
func carelessTheme() Catalog {
	c := everything
	c.Shapes = []Shape{Cluster(1), Cluster(1), Cluster(3), movesTheme.Shapes[0], unequalPair(1, 1), asynchronousPair(1)}
	c.Workloads = []Part[Workload]{
		{WorkerChain, anyWorld},
		{UnconfirmedPublishes, anyWorld},
		{RemoteCalls, anyWorld},
		{PoisonedJobs, anyWorld},
		{RequeuedGroups, anyWorld},
	}
	c.Faults = append(slices.Repeat([]Part[Fault]{{RaiseAlarm, anyWorld}}, 5), c.Faults...)
	return c
}

// limpingTheme has parts that half work, beside the loss of a node.
func limpingTheme() Catalog {
	c := everything
	c.Brief = true
	c.Shapes = []Shape{Cluster(3), Cluster(3), Cluster(3), feedsTheme.Shapes[0], unequalPair(3, 1), unequalPair(1, 3)}
	c.Faults = []Part[Fault]{
		{DropLargePackets, severalNodes},
		{DropLargePackets, severalNodes},
		{DropLargePackets, severalNodes},
		{ThrottleNode, severalNodes},
		{LosePacketsAtNode, severalNodes},
		{LosePacketsInSite, severalNodes},
		{SlowDisk, exactReplay},
		{PauseNode, exactReplay},
		{KillNode, anyWorld},
	}
	c.PairFaults = []Part[Fault]{
		{ThrottleSites, twoSites},
		{DropLargePacketsBetweenSites, twoSites},
		{LosePacketsBetweenSites, twoSites},
		{SlowWitness, withWitness},
		{HarmPathToWitness, withWitness},
	}
	return c
}

// sidecarTheme lets applications behind sidecars meet every fault, mostly in small clusters.
func sidecarTheme() Catalog {
	c := everything
	c.Brief = true
	promotable := func(primaryNodes int) Shape {
		return func(w *World) {
			w.conditions.driftMax = 0 // a recovery point needs correct clocks
			asynchronousPair(primaryNodes)(w)
		}
	}
	c.Shapes = []Shape{
		Cluster(1), Cluster(1), Cluster(3), Cluster(3), Cluster(3), feedsTheme.Shapes[0], feedsTheme.Shapes[0],
		unequalPair(1, 1), unequalPair(1, 1), unequalPair(1, 1), promotable(1), promotable(1), promotable(1), promotable(1),
		func(w *World) {
			Pick(w.Random("large shape"), []Shape{unequalPair(3, 1), unequalPair(1, 3), promotable(3), AnySites})(w)
		},
	}
	c.Workloads = []Part[Workload]{
		{SidecarChain, anyWorld},
		{SidecarFullQueue, anyWorld},
		{SidecarStream, anyWorld},
		{SidecarCalls, anyWorld},
	}
	c.Faults = append(slices.Repeat([]Part[Fault]{{DropClientData, anyWorld}, {DropClientDataInAlarm, anyWorld}}, 4), c.Faults...)
	c.Predictions = append(slices.Repeat([]Part[Fault]{{PromoteLaggingStandby, lossCanBeChecked}}, 6), c.Predictions...)
	return c
}

var movesTheme = Catalog{
	Shapes: []Shape{func(w *World) {
		s := w.AddSite("a", 3)
		s.AddJoiner()
		for _, n := range s.Nodes {
			n.Config.ReplaceAfterSeconds = 4
		}
		s.Start()
		w.AwaitReady()
	}},
	Workloads: []Part[Workload]{{NamedSessionsInFragments, anyWorld}, {MemoryQueues, anyWorld}, {Stream, anyWorld}},
	Faults:    []Part[Fault]{{InterruptMove, anyWorld}},
	Checks:    everything.Checks,
}

var feedsTheme = Catalog{
	Shapes:     []Shape{func(w *World) { withProxy(w) }},
	Workloads:  []Part[Workload]{{sessionsAtLastNode, anyWorld}},
	Faults:     []Part[Fault]{{FlapPeerConnections, anyWorld}, {KillNode, anyWorld}},
	Operations: []Part[Fault]{{TransferLeader, anyWorld}},
	Checks:     everything.Checks,
}

var pullsTheme = Catalog{
	Shapes:      []Shape{unequalPair(1, 3)},
	Workloads:   []Part[Workload]{{FragmentedQueues, anyWorld}},
	Operations:  []Part[Fault]{{TransferLeader, severalNodes}},
	Predictions: []Part[Fault]{{FadePrimaryThatIsProtected, anyWorld}},
	Checks:      everything.Checks,
}

var quorumsTheme = Catalog{
	Shapes:      []Shape{unequalPair(3, 1)},
	Workloads:   []Part[Workload]{{SingleQueues, anyWorld}},
	Operations:  []Part[Fault]{{TransferLeader, severalNodes}},
	Predictions: []Part[Fault]{{LoseQuorumThatIsProtected, anyWorld}},
	Checks:      everything.Checks,
}

var rejoinsTheme = Catalog{
	Shapes:         []Shape{unequalPair(3, 1)},
	Workloads:      []Part[Workload]{{PlainQueues, anyWorld}},
	Faults:         []Part[Fault]{{PowerOffNode, severalNodes}, {IsolateNode, severalNodes}},
	PairFaults:     []Part[Fault]{{MissSwitchover, severalNodes}},
	PairOperations: []Part[Fault]{{SwitchOverAndBack, anyWorld}, {InterruptRejoin, anyWorld}},
	Checks:         everything.Checks,
}

var vhostsTheme = Catalog{
	Shapes: []Shape{movesTheme.Shapes[0], unequalPair(3, 1)},
	Workloads: []Part[Workload]{
		{PlainQueues, anyWorld},
		{NamedSessions, anyWorld},
		{DeadLettersAndTransactions, anyWorld},
		{Shovel, anyWorld},
		{MQTT, anyWorld},
		{MessageGroups, anyWorld},
		{WorkerChain, anyWorld},
		{RequeuedGroups, anyWorld},
		{Stream, anyWorld},
	},
	Faults: []Part[Fault]{{SlowlyMoveVhost, severalNodes}},
	Checks: everything.Checks,
}

var witnessTheme = Catalog{
	Shapes:      []Shape{unequalPair(1, 1), unequalPair(1, 1), unequalPair(3, 1), unequalPair(1, 3)},
	Workloads:   []Part[Workload]{{PlainQueues, anyWorld}},
	Faults:      []Part[Fault]{{IsolateNode, severalNodes}, {CutOneWay, severalNodes}, {ResetConnections, anyWorld}},
	PairFaults:  everything.PairFaults,
	Predictions: []Part[Fault]{{LosePrimaryThatIsProtected, anyWorld}, {LoseStandbyThatIsProtected, anyWorld}},
	Checks:      everything.Checks,
}

func unequalPair(primary, standby int) Shape {
	return func(w *World) {
		protectedSites(w, primary, standby, Pick(w.Random("link"), []Link{ByToken, ByInvitation}))
	}
}

func asynchronousPair(primaryNodes int) Shape {
	return func(w *World) {
		ByToken(w, w.AddSite("a", primaryNodes), w.AddSite("b", 1))
		w.AwaitReady()
		w.Sites[0].chooseAsync()
	}
}

func sessionsAtLastNode(w *World) Clients {
	nodes := w.Nodes()
	return startSessions(w, addVhost(w, "named", placementRule{}, api.NewVhost{}), nodes[len(nodes)-1:])
}

// everythingOrTheme lets most seeds choose among all workloads and faults, and restricts every
// fourth to a small selection (a theme), unless a flag chooses the theme or the cluster layout.
func everythingOrTheme(w *World) {
	chooseConditions(w)
	names := slices.Sorted(maps.Keys(themes))
	switch {
	case slices.Contains(names, *themeFlag):
		themes[*themeFlag].Run(w)
	case *themeFlag == "sidecar", *themeFlag == "" && *sitesFlag == 0 && w.seed%36 == 18: // as often as each other theme
		sidecarTheme().Run(w)
	case *themeFlag == "volumes", *themeFlag == "" && *sitesFlag == 0 && w.seed%12 == 11:
		volumesTheme().Run(w)
	case *themeFlag != "":
		w.Must("choose the theme", fmt.Errorf("the themes are %v", append(names, "sidecar", "volumes")))
	case w.seed%4 != 0 || *sitesFlag != 0:
		everything.Run(w)
	default:
		themes[names[w.seed/4%uint64(len(names))]].Run(w)
	}
}
