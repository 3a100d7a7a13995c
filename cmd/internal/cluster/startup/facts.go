package startup

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

// Settings are the settings that bear on a node's start.
type Settings struct {
	Node   uint64
	Peer   string
	Groups int

	Members  map[uint64]string // the setting cluster; nil if that is not set
	Join     []string          // URLs; nil with Sites
	Sites    bool
	Invited  bool   // the setting pair-file
	Standby  bool   // a new cluster is an empty standby
	SeedNode uint64 // the setting link-seed

	// Discovery comes from RabbitMQ's configuration, and may be nil. Members overrides it.
	Discovery      *discovery.Plan
	PeerIsRabbitMQ bool // Peer comes from that configuration too

	Primary        Primary
	FenceTokenFile string
}

// Primary says where a node finds the other site, and how it proves its identity there.
type Primary struct {
	Addresses []string // of the link ports; nil if the node knows no other site
	TokenFile string
	TLS       certs.Files
}

// Directory is what a node's data directory says about its start.
type Directory struct {
	// Node is 0 if the directory is empty, which means that it has no identity. The rest of this block is then zero too.
	Node         uint64
	Cluster      string // "" while the cluster forms
	Groups       int
	Joined       bool
	JoinedBefore bool // it had joined, and a recovery has since made it the only member
	DefaultPort  bool // a version has written it that ignored RabbitMQ's port between nodes
	Rejoin       Rejoin

	MustJoin       bool     // the node has seen its cluster exist without it
	BeganAlone     bool     // the node has begun its site's cluster under the setting sites
	AwaitsSnapshot bool     // an offline rejoin has moved a former primary's data aside
	Departed       bool     // the node has left its former cluster at a command, or to give way
	Seed           string   // the standby cluster whose initial snapshot is unfinished, or ""
	Paired         bool     // it has the keys of another site
	Follows        []string // the link addresses of that site, if it is the primary
}

// Rejoin is what a node has learnt from rejoins, its own or those of its cluster.
type Rejoin struct {
	// Node and Address are the node's place in the standby that a rejoin has planned. Node is 0 if it has none.
	Node    uint64
	Address string
	Peers   []uint64 // the other nodes of that standby
	Groups  int      // 0 leaves the number to the settings

	Sources   []string // the link addresses of the primary, or nil
	Overrides bool     // they replace those of the settings
}

// Question is a set of the things that a node can ask before it starts.
type Question uint

// The questions. Each comment names the fields of Answers that it fills.
const (
	AskJoinURLs    Question = 1 << iota // the nodes at Plan.Watch, for their cluster: Listed
	AskCallers                          // any member that dials the peer port, and Plan.Watch: Called, Exists
	AskSeedCallers                      // the same, for the cluster of Directory.Seed: SeedCalled
	AskOtherSite                        // the nodes at Plan.Primary, whether they have data: Holder
	AskDiscovery                        // the nodes that Plan.Discovery finds: Discovered
	AskInviter                          // the primary, to accept the invitation: Invited, Obstacle, Refused
	AskAdmission                        // the cluster at Plan.Join, to add this node: Admitted
	AskSites                            // all nodes of the setting sites: Verdict, Site. The start begins again
)

// Answers are the results of the questions that a node has asked so far.
type Answers struct {
	Asked Question

	Verdict Verdict
	Site    []string // with SiteExists: the URLs of this site's cluster

	Listed Listing
	Exists bool   // a node at Plan.Watch has a cluster, but may not have described it
	Holder string // the address of a node of the other site that has data, or ""

	// Each of these is a place in an existing cluster, unless its ID is 0. Invited needs no ID, and is valid if it has a Cluster.
	Called, SeedCalled, Discovered, Admitted, Invited discovery.Place

	Obstacle error // why the invitation was not accepted
	Refused  bool  // asking again is useless
}

// Listing is a cluster as one of its nodes describes it.
type Listing struct {
	Cluster string // "" if no node has described one
	Members []uint64
	Removed []uint64
}

// Verdict is the result of asking all nodes of the setting sites.
type Verdict int

// The verdicts.
const (
	NoVerdict       Verdict = iota
	SiteExists              // the node's site has a cluster
	OtherSiteServes         // the node's site is empty, and the node is to begin its standby
	AllEmpty                // no site has data, and the node is to found the primary
)
