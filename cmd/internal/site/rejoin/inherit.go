package rejoin

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/internal/task"
)

// After a rejoin or an invitation, the primary's addresses are in the data directory, and not in the
// settings. A node with a new volume gets them from its cluster, and restarts to replicate from them.

const inheritedFile = "primary-addresses.json"

// inherited has the addresses of a cluster's primary. Paired sites need none, because their keys have the addresses.
type inherited struct {
	Cluster   string `json:"cluster"`
	Addresses string `json:"addresses"` // as in the setting link-source
}

// savedAddresses is the content of inheritedFile.
type savedAddresses struct {
	inherited
	// Overrides is set if the setting link-source names another site than the primary.
	Overrides bool `json:"overrides,omitempty"`
}

var inheritMethod = peer.Method[peer.None, inherited]{Name: "primary-addresses", Timeout: time.Second}

// readInherited returns the addresses that the node has got from its present cluster, if any.
func readInherited(dir *datadir.Dir) (savedAddresses, error) {
	text, err := dir.ReadFile(inheritedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return savedAddresses{}, nil
	}
	var x savedAddresses
	if err != nil || json.Unmarshal(text, &x) != nil || x.Cluster != dir.Identity().ClusterID {
		return savedAddresses{}, err
	}
	return x, nil
}

// inheritance returns those addresses for the node's start.
func inheritance(dir *datadir.Dir) (startup.Rejoin, error) {
	x, err := readInherited(dir)
	if x.Addresses == "" {
		return startup.Rejoin{}, err
	}
	return startup.Rejoin{Sources: strings.Split(x.Addresses, ","), Overrides: x.Overrides}, nil
}

// shareAddresses returns the primary's addresses if they come from a rejoin.
func (s *Service) shareAddresses(peer.None) inherited {
	own, _ := readInherited(s.o.Dir) // another node can answer instead
	if s.o.Keys.Paired() || (s.joined == nil && own.Addresses == "") {
		return inherited{}
	}
	return inherited{Cluster: s.o.Dir.Identity().ClusterID, Addresses: strings.Join(s.o.Primary.Addresses, ",")}
}

// inherit restarts a standby's node that has no primary, once it has learnt of one.
func (s *Service) inherit(ctx context.Context) error {
	cluster, declared := s.o.Dir.Identity().ClusterID, s.o.Keys.IsDeclared(s.o.Primary)
	switch {
	case len(s.o.Primary.Addresses) > 0:
		return task.ErrDone
	case !s.groups.IsStandby() || (len(s.groups.Members()) <= 1 && !declared):
		return nil
	case cluster == "" || s.o.Ready() != nil: // the rest of the log may have a promotion
		return task.Again
	case !s.o.Keys.Pair().Follows || len(s.o.Keys.Sources()) == 0:
		byNode, _ := inheritMethod.CallAll(ctx, s.groups.Peers(), s.groups.Members(), peer.None{}) // one answer is enough
		answers := slices.Collect(maps.Values(byNode))
		if declared { // the list of sites has the addresses
			answers = append(answers, inherited{cluster, strings.Join(s.otherSite(), ",")})
		}
		at := slices.IndexFunc(answers, func(x inherited) bool { return x.Cluster == cluster && x.Addresses != "" })
		if at < 0 {
			return task.Again
		}
		text, _ := json.Marshal(answers[at]) // the type has nothing that can fail
		if err := s.o.Dir.Replace(inheritedFile, text); err != nil {
			return err
		}
	}
	s.log.Info("this node has learnt the primary's addresses from its cluster, and restarts to use them")
	s.o.Restart()
	return task.ErrDone
}

// correctSources restarts a standby's node whose settings name a site that has since become another standby. That
// happens to a node that was added, or got a new volume, after its site had followed a new primary.
func (s *Service) correctSources(sites *roster.List) error {
	primary := s.groups.Link(groups.System).Source
	wanted := sites.Site(primary).Links
	known := func(address string) bool { return slices.Contains(s.otherSite(), address) }
	misled := len(wanted) > 0 && !slices.ContainsFunc(wanted, known) && slices.ContainsFunc(sites.LinksBesides(primary), known)
	if !misled || s.joined != nil || sites.Primary != primary || s.o.Ready() != nil {
		return nil
	}
	if own, err := readInherited(s.o.Dir); own.Overrides || err != nil {
		return err
	}
	text, _ := json.Marshal(savedAddresses{inherited{s.o.Dir.Identity().ClusterID, strings.Join(wanted, ",")}, true}) // it cannot fail
	if err := s.o.Dir.Replace(inheritedFile, text); err != nil {
		return err
	}
	s.log.Info("this node's settings name a former primary, and it restarts to replicate from the present one")
	s.o.Restart()
	return task.ErrDone
}
