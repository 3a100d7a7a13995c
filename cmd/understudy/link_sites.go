package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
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
	titles := []string{"SITE", "ROLE", "CHOSEN", "SYNCHRONOUS", "NEXT IN LINE"}
	if c.verbose {
		titles = append(titles, "CLUSTER")
	}
	return section(c, titles, rowsOf(sites, func(s api.LinkSite) []any {
		return []any{cmp.Or(s.Name, s.Cluster), s.Role, mark[s.Chosen], mark[s.Synchronous], mark[s.Successor], s.Cluster}[:len(titles)]
	}))
}

// siteNames returns the known names of the sites by cluster id, and none with --verbose. It leaves out an earlier cluster of
// this site, which only its id distinguishes from the present one.
func (c *client) siteNames() map[string]string {
	if c.sites == nil && !c.verbose {
		c.sites = map[string]string{}
		var l api.Link
		if s, err := c.Verdict(); err == nil && c.Fetch("/api/link", &l) == nil {
			maps.DeleteFunc(l.Sites, func(_, name string) bool { return name == s.Site || name != safetext.ShellWord(name) })
			maps.Copy(c.sites, l.Sites)
			c.sites[l.Cluster] = s.Site
		}
	}
	return c.sites
}

// site returns the name of the site of a cluster or a reader of the log, or else its argument.
func (c *client) site(id string) string {
	return cmp.Or(c.siteNames()[strings.TrimPrefix(id, roster.ReaderPrefix)], id)
}

// idInText matches a cluster id, with the rest of a name that ends in one, or with the flag that accepts no site's name.
var idInText = regexp.MustCompile(`(--former )?\S*[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// named returns a text with the sites' names in place of their cluster ids. --other-site accepts both.
func (c *client) named(text string) string {
	return idInText.ReplaceAllStringFunc(text, func(id string) string { return cmp.Or(c.siteNames()[id], id) })
}
