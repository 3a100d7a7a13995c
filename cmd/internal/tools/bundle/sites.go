package bundle

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

// site is a cluster whose nodes belong in the bundle.
type site struct {
	cluster string // "" if the site is known only from its partner
	keys    []string
	nodes   map[uint64][]route
}

// route is one way to get a node's report.
type route struct {
	via  *adminclient.Client
	path string
}

type sites []*site

// find returns the site with a cluster id or one of the keys, and adds it if it is new.
func (all *sites) find(cluster string, keys []string) *site {
	for _, s := range *all {
		sharesKey := slices.ContainsFunc(keys, func(key string) bool { return key != "" && slices.Contains(s.keys, key) })
		if sharesKey || (cluster != "" && s.cluster == cluster) {
			return s
		}
	}
	s := &site{cluster: cluster, keys: keys, nodes: map[uint64][]route{}}
	*all = append(*all, s)
	return s
}

// add notes the nodes that can be reached through one admin port.
func (all *sites) add(via *adminclient.Client, index api.SupportIndex) {
	own := all.find(index.Cluster, index.Keys)
	for _, id := range index.Nodes {
		own.nodes[id] = append(own.nodes[id], route{via, fmt.Sprint("/api/support/nodes/", id)})
	}
	var keys []string
	for _, n := range index.Paired {
		keys = append(keys, n.Key)
	}
	for _, n := range index.Paired {
		other := all.find("", keys)
		other.nodes[n.ID] = append(other.nodes[n.ID], route{via, fmt.Sprint("/api/support/paired/", n.ID)})
	}
}

// discover returns the sites that the admin ports know. It fails if none of the ports answers.
func discover(ctx context.Context, ports []*adminclient.Client) (all sites, missing []Missing, _ error) {
	var faults []error
	replicates := false
	for _, via := range ports {
		var index api.SupportIndex
		if err := (route{via, "/api/support"}).get(ctx, "", &index); err != nil {
			faults = append(faults, err)
			missing = append(missing, Missing{"the admin port " + safetext.Hosts(via.URL), reasonOf(err)})
			continue
		}
		all.add(via, index)
		replicates = replicates || index.Replicates
	}
	if len(all) == 0 {
		return nil, nil, errors.Join(faults...)
	}
	if replicates && len(all) == 1 {
		missing = append(missing,
			Missing{"the other site", "the sites are not paired by an invitation: name one of its nodes with --also URL"})
	}
	return all, missing, nil
}

func (r route) get(ctx context.Context, query string, v any) error {
	body, err := r.via.Ask(ctx, http.MethodGet, r.path+query, nil)
	if err != nil {
		return err
	}
	return r.via.Decode(body, v)
}

// reasonOf returns an error's text without the credentials that it may repeat.
func reasonOf(err error) string {
	return safetext.NewScrubber(nil).Sentence(strings.TrimPrefix(err.Error(), "503 service unavailable: "))
}
