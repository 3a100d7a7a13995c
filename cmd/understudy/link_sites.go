package main

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// checkSites returns an error for a name that no site has. Confirms would never wait for a misspelt one.
func (c *client) checkSites(names []string) error {
	var l api.Link
	if err := c.Fetch("/api/link", &l); err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(l.Roster, func(s api.LinkSite) bool { return s.Name == name }) {
			return fmt.Errorf("no site is named %q: set site-name on its nodes, and wait until understudy standby status lists it", name)
		}
	}
	return nil
}

// printSites prints the list of sites.
func printSites(c *client, sites []api.LinkSite) error {
	mark := map[bool]string{true: "yes", false: "no"}
	return section(c, []string{"SITE", "ROLE", "CHOSEN", "SYNCHRONOUS", "SUCCESSOR", "CLUSTER"}, rowsOf(sites, func(s api.LinkSite) []any {
		return []any{s.Name, s.Role, mark[s.Chosen], mark[s.Synchronous], mark[s.Successor], s.Cluster}
	}))
}
