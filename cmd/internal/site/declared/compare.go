package declared

import (
	"context"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/textfile"
)

// This file compares a leader's secrets and sites with those of all listed nodes. Replication continues despite a
// difference, so nothing else would notice one before a site has lost its data.

// compareInterval is the time between two comparisons that find no difference.
const compareInterval = 30 * time.Second

const unlistedRisk = "While they are the primary, emptied nodes can found a second one beside them."

func (s *Service) compare(ctx context.Context) error {
	if s.o.Asker == nil {
		return task.ErrDone
	}
	survey := new(Survey)
	if s.o.Groups.Leads(groups.System) {
		s.o.Asker.Close() // an open connection would hide a change
		survey = s.o.Asker.Survey(ctx, s.state())
	}
	s.compared.Store(survey)
	if _, unlisted := s.unlistedSite(); len(survey.differences()) > 0 || (unlisted && len(survey.Answers) > 0) {
		return task.After(2 * stepInterval) // so that the problem ends soon after its cause
	}
	return task.Again
}

// fingerprints returns State.Secrets. A deployment's CA rotates like a secret, and admin-ca is the nodes' copy of it.
func (s *Service) fingerprints() map[string][]string {
	all := s.o.Secrets()
	text, _ := textfile.ReadPEM(s.o.Config.AdminCA) // without the file, there is nothing to compare
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		all["admin-ca"] = append(all["admin-ca"], fmt.Sprintf("%.4x", sha256.Sum256(block.Bytes)))
	}
	return all
}

// differences returns the problems of the nodes whose answers contradict this node's settings.
func (s *Survey) differences() (found []api.Problem) {
	report := func(name, why, remedy string, differs func(Answer) bool) {
		others := slices.DeleteFunc(slices.Clone(s.Answers), func(a Answer) bool { return !differs(a) })
		if len(others) > 0 {
			found = append(found, notInForce(name, "The nodes at "+strings.Join(addressesOf(others), ", ")+" "+why, remedy))
		}
	}
	const reload = "Give all nodes the same file, and run at each site: understudy settings reload"
	report("sites-secret-file", "have another secret. A site that loses its data could not return.", reload,
		func(a Answer) bool { return errors.Is(a.Err, errOtherSecret) })
	for _, name := range slices.Sorted(maps.Keys(s.Self.Secrets)) {
		report(name, "are at another step of its rotation. After a further step, they may be refused.", reload,
			func(a Answer) bool { return atOtherStep(s.Self.Secrets[name], a.Secrets[name]) })
	}
	report("sites", "do not list this site's nodes. "+unlistedRisk,
		"Give all nodes the same setting. If this site is being removed, run understudy problems there.",
		func(a Answer) bool { return a.Unlisted != "" && a.Unlisted == s.Self.Cluster })
	return found
}

// atOtherStep reports whether two nodes' values are different steps of one rotation. Unrelated values are not, because
// each site may have a peer secret and a CA of its own.
func atOtherStep(a, b []string) bool {
	includes := func(all, some []string) bool {
		return len(some) > 0 && !slices.ContainsFunc(some, func(value string) bool { return !slices.Contains(all, value) })
	}
	return !slices.Equal(a, b) && (includes(a, b) || includes(b, a))
}

// lists reports whether the declared sites may have the nodes of a cluster. An address can have several spellings, so a
// site with the cluster's name has other nodes only if all of those have answered for no cluster, or for another.
func (s *Survey) lists(sites []config.Site, x roster.Site) bool {
	at := slices.IndexFunc(sites, func(site config.Site) bool { return site.Name == x.Name })
	if at < 0 {
		return false
	}
	mayBeIts := func(a Answer) bool { return a.Listed == x.Name && (a.Err != nil || a.Cluster == x.Cluster) }
	return len(x.Links) == 0 || sites[at].HasAny(x.Links) || len(s.Answers) == 0 || slices.ContainsFunc(s.Answers, mayBeIts)
}
