package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// State is a node's answer about itself.
type State struct {
	Site    string `json:"site"`
	Founder string `json:"founder"` // the first site of its settings
	Node    uint64 `json:"node"`
	Client  string `json:"client"` // its address for clients

	HasData bool   `json:"has_data,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Leader  bool   `json:"leader,omitempty"` // it knows a leader of its cluster
	Voters  int    `json:"voters,omitempty"`
	Fenced  bool   `json:"fenced,omitempty"`
	Serves  bool   `json:"serves,omitempty"` // its cluster is the active primary

	Primary    string           `json:"primary,omitempty"` // the cluster whose log it has
	Generation entry.Generation `json:"generation"`        // of that cluster
	// Replaced has the primaries from which its cluster descends, except those that it still tries to fence.
	Replaced []Primary `json:"replaced,omitempty"`

	// Secrets has the fingerprints of each secret's values in force, by its setting.
	Secrets map[string][]string `json:"secrets,omitempty"`
	// Unlisted is a cluster that the node knows as a site, but whose nodes its setting sites lacks.
	Unlisted string `json:"unlisted,omitempty"`
}

// Answer is the result of asking one listed address.
type Answer struct {
	State
	Address string
	Listed  string // the site to which the settings assign the address
	Err     error
}

// Survey has the answers of all listed nodes, possibly including this one.
type Survey struct {
	Self    State
	First   bool // this node has the lowest id of the setting cluster
	Answers []Answer
	// FormerHosts is that setting. Nobody asks those hosts, and any of them may be the primary.
	FormerHosts string
}

// Action is the next step of a node that cannot start as it is.
type Action int

// The actions.
const (
	Wait    Action = iota
	Join           // its own site's cluster, at Role.Addresses
	Follow         // the primary at Role.Addresses, as the first node of a new standby
	Found          // a cluster, or restore one
	Start          // with its data, because no recovery is needed
	Recover        // its data into a new cluster
	Leave          // its data, because its site has a new cluster
)

// Role is an Action with its details.
type Role struct {
	Action    Action
	Addresses []string
	Reason    string // why the node waits
}

func wait(format string, arguments ...any) Role {
	return Role{Reason: fmt.Sprintf(format, arguments...)}
}

// of returns the answers of this node's site or of the others, without this node's own.
func (s *Survey) of(own bool, wanted func(Answer) bool) (list []Answer) {
	for _, a := range s.Answers {
		self := a.Err == nil && a.Site == s.Self.Site && a.Node == s.Self.Node && a.Client == s.Self.Client
		if (a.Listed == s.Self.Site) == own && !self && wanted(a) {
			list = append(list, a)
		}
	}
	return list
}

// missing returns the addresses of a site that have not answered. A node may be unable to call itself, so one address of
// its own site is excused unless its own answer has arrived.
func (s *Survey) missing(own bool) []Answer {
	failed := s.of(own, func(a Answer) bool { return a.Err != nil })
	if own && len(failed) == 1 && len(s.of(true, func(Answer) bool { return true })) == s.siteSize() {
		return nil
	}
	return failed
}

// siteSize returns the number of listed nodes at this node's site.
func (s *Survey) siteSize() int {
	return len(slices.DeleteFunc(slices.Clone(s.Answers), func(a Answer) bool { return a.Listed != s.Self.Site }))
}

func addressesOf(answers []Answer) (list []string) {
	for _, a := range answers {
		list = append(list, a.Address)
	}
	return list
}

func describeMissing(answers []Answer) string {
	var parts []string
	for _, a := range answers {
		parts = append(parts, fmt.Sprintf("%s (%v)", a.Address, a.Err))
	}
	return strings.Join(parts, ", ")
}

func waitForOwnSite(missing []Answer) Role {
	return wait("these nodes of this site have not answered whether they have data: %s. Start them, or remove them from the "+
		"settings sites and cluster", describeMissing(missing))
}

func waitForOtherSite(missing []Answer) Role {
	site := missing[0].Listed
	missing = slices.DeleteFunc(missing, func(a Answer) bool { return a.Listed != site })
	return wait("these nodes of site %s have not answered whether they have data: %s. Start them. If that site is permanently lost, "+
		"remove it from the setting sites", site, describeMissing(missing))
}

func (s *Survey) waitForFormerHosts() Role {
	return wait("these former hosts may still have data: %s. List them in sites again until the other hosts have it. If they are "+
		"permanently lost or empty, list them in lost in deployment.yaml, or remove the setting former-hosts", s.FormerHosts)
}

// mismatch describes settings on which the nodes disagree, or returns "". Without this check, two nodes could each take
// themselves for the founder, or one node could answer for two.
func (s *Survey) mismatch() string {
	seen := map[string]string{}
	for _, a := range s.Answers {
		who := fmt.Sprint(a.Site, "/", a.Node)
		switch {
		case a.Err != nil:
			continue
		case a.Site != a.Listed:
			return fmt.Sprintf("the node at %s belongs to site %q, but the setting sites lists it for %q", a.Address, a.Site, a.Listed)
		case !a.HasData && a.Founder != s.Self.Founder:
			return fmt.Sprintf("the node at %s has %q as the first of its sites, and this one has %q", a.Address, a.Founder, s.Self.Founder)
		case seen[who] != "":
			return fmt.Sprintf("node %d of site %q answers both at %s and at %s", a.Node, a.Site, seen[who], a.Address)
		case a.Site == s.Self.Site && a.Node == s.Self.Node && a.Client != s.Self.Client:
			return fmt.Sprintf("the node at %s has this node's id", a.Address)
		}
		seen[who] = a.Address
	}
	return ""
}

// joinable returns the nodes of this site whose cluster can take a member, those of an unfenced one if there are any. A
// cluster of two voters needs its second member to elect a leader.
func (s *Survey) joinable() []Answer {
	for _, wanted := range []func(Answer) bool{
		func(a Answer) bool { return a.Leader && !a.Fenced },
		func(a Answer) bool { return a.Leader },
		func(a Answer) bool { return a.Voters == 2 },
	} {
		list := s.of(true, func(a Answer) bool { return a.Site == a.Listed && a.Cluster != "" && wanted(a) })
		if len(list) > 0 {
			return list
		}
	}
	return nil
}

// RoleOfEmpty decides the next step of a node without data.
func (s *Survey) RoleOfEmpty() Role {
	hasData := func(a Answer) bool { return a.HasData }
	if members := s.joinable(); len(members) > 0 {
		return Role{Action: Join, Addresses: addressesOf(members)}
	}
	if text := s.mismatch(); text != "" {
		return wait("%s: give all nodes the same sites and cluster, and each its own site-name and node-id", text)
	}
	if holders := s.of(true, hasData); len(holders) > 0 {
		h := holders[0]
		remedy := fmt.Sprintf("set recover-from to %d@%s", h.Node, h.Cluster)
		if len(s.of(false, hasData)) > 0 { // otherwise that node may have the only copy
			remedy = "make another site the primary and empty that node too, or else " + remedy
		}
		return wait("node %d of this site has data, but its cluster has no leader. Start its other nodes. If they are permanently lost, %s",
			h.Node, remedy)
	}
	// An unanswering node of this site may be a member of a cluster that is only down. A new one would replace that.
	if missing := s.missing(true); len(missing) > 0 {
		return waitForOwnSite(missing)
	}
	if !s.First {
		return wait("the first node of this site has yet to start its cluster")
	}
	if primaries := s.of(false, func(a Answer) bool { return a.Serves }); len(primaries) > 0 {
		// Following the wrong one would make a standby that can take over with messages missing.
		if i := slices.IndexFunc(primaries, func(a Answer) bool { return a.Cluster != primaries[0].Cluster }); i >= 0 {
			return wait("both site %s and site %s serve clients. Run understudy problems there", primaries[0].Site, primaries[i].Site)
		}
		// That primary has missed a promotion. Its standby would let it confirm again, without the newer messages.
		if newer := s.of(false, func(a Answer) bool { return a.Generation.Over(primaries[0].Generation) }); len(newer) > 0 {
			return wait("site %s serves clients, but site %s has newer data. Run understudy problems at both", primaries[0].Site, newer[0].Site)
		}
		return Role{Action: Follow, Addresses: addressesOf(primaries)}
	}
	if holders := s.of(false, hasData); len(holders) > 0 {
		return wait("site %s has data, but does not serve clients. Run understudy problems there. Unless another site "+
			"serves, make it the primary", holders[0].Site)
	}
	// An unanswering site may be the primary. Founding a cluster would then make two.
	if missing := s.missing(false); len(missing) > 0 {
		return waitForOtherSite(missing)
	}
	if s.FormerHosts != "" { // the same holds for a host that is no longer listed
		return s.waitForFormerHosts()
	}
	if s.Self.Site != s.Self.Founder {
		return wait("site %s has yet to start its cluster", s.Self.Founder)
	}
	return Role{Action: Found}
}

// RoleInRecovery decides the next step of a node with the data of the cluster that the setting recover-from names.
func (s *Survey) RoleInRecovery(survivor uint64) Role {
	leads := func(same bool) bool {
		return len(s.of(true, func(a Answer) bool { return a.Leader && a.Site == a.Listed && (a.Cluster == s.Self.Cluster) == same })) > 0
	}
	serving, holders := s.of(false, func(a Answer) bool { return a.Serves }), s.of(false, func(a Answer) bool { return a.HasData })
	recovered := s.of(true, func(a Answer) bool { return a.Node == survivor && a.Cluster != "" && a.Cluster != s.Self.Cluster })
	switch missing := s.missing(false); {
	case leads(true): // a recovery would make a second cluster beside a working one
		return Role{Action: Start}
	case leads(false):
		return Role{Action: Leave}
	case len(recovered) > 0: // old volumes would serve without the messages that the recovered cluster has confirmed
		return wait("node %d has recovered this cluster, and the new one has no leader yet. If this node has had a newer volume, give "+
			"that back. If it is lost, set recover-from to %[1]d@%s, and move this node's data aside", survivor, recovered[0].Cluster)
	case s.hasMajority(): // a recovery would drop the confirmed messages that only the others have
		return Role{Action: Start}
	case len(serving) > 0: // it would make a second primary
		return wait("site %s serves clients, so this one is not recovered. Remove the setting recover-from, and empty this site's "+
			"volumes to make it the standby", serving[0].Site)
	case len(holders) > 0: // its promotion would not fence a cluster with another id, and make a second primary
		return wait("site %s has data, so this one is not recovered. Remove the setting recover-from, and promote that site. "+
			"If its data is useless, empty its volumes instead", holders[0].Site)
	case len(missing) > 0: // it may be the primary, however long it is silent
		return waitForOtherSite(missing)
	case s.FormerHosts != "": // so may they
		return s.waitForFormerHosts()
	case s.Self.Node != survivor:
		return wait("node %d has yet to recover the cluster", survivor)
	case len(s.missing(true)) > 0: // they may be a majority, and continue the former cluster beside the new one
		return waitForOwnSite(s.missing(true))
	}
	return Role{Action: Recover}
}

// hasMajority reports whether this node and others with its cluster's data are most of its site's nodes.
func (s *Survey) hasMajority() bool {
	others := s.of(true, func(a Answer) bool { return a.HasData && a.Site == a.Listed && a.Cluster == s.Self.Cluster })
	return len(others) > 0 && 2*(len(others)+1) > s.siteSize()
}

// Clients returns the client addresses of all nodes that have answered, and of this one.
func (s *Survey) Clients() []string {
	list := []string{s.Self.Client}
	for _, a := range s.Answers {
		if a.Err == nil {
			list = append(list, a.Client)
		}
	}
	return list
}
