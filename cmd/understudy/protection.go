package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// protection returns the cost of the primary's loss.
func (c *client) protection() (*api.Protection, error) {
	p := new(api.Protection)
	return p, c.Fetch("/api/link/protection", p)
}

// printProtection prints one line on the loss of the primary. f may be nil.
func (c *client) printProtection(p *api.Protection, f *api.Failover) {
	label := "not protected"
	switch {
	case p.Protected && p.Automatic:
		label = "protected"
	case p.Protected:
		label = "ready for a manual failover"
	case f != nil && !f.Protected:
		label += " since " + console.Time(f.Since)
	}
	fmt.Fprintf(c.out, "%s: %s\n", label, console.Cell(c.named(p.Summary)))
}

// printCost prints the details of p.
func (c *client) printCost(p *api.Protection) {
	if p.Standby != "" {
		fmt.Fprintf(c.out, "possible loss in a failover to %s:\n", console.Cell(cmp.Or(p.Site, p.Standby)))
		c.printVhostLosses(p.Vhosts)
		c.printConnections(p.Connections)
	}
	if p.LastPromotion != "" {
		fmt.Fprintln(c.out, "last promotion: "+console.Cell(p.LastPromotion))
	}
}

// printVhostLosses prints one line for all vhosts with the same mode and loss.
func (c *client) printVhostLosses(vhosts []api.VhostLoss) {
	const named = 10
	byCost := map[string][]string{}
	for _, v := range vhosts {
		cost := describeCost(v)
		byCost[cost] = append(byCost[cost], console.Cell(v.Vhost))
	}
	for _, cost := range slices.Sorted(maps.Keys(byCost)) {
		names := byCost[cost]
		if more := len(names) - named; more > 0 && !c.verbose {
			names = append(names[:named], fmt.Sprintf("and %d more", more))
		}
		fmt.Fprintf(c.out, "  %s: %s\n", console.Cell(cost), strings.Join(names, ", "))
	}
}

func describeCost(v api.VhostLoss) string {
	mode := v.Mode
	if v.InForce != v.Mode {
		mode += "; in force: " + v.InForce
	}
	switch {
	case v.Loss == nil:
		return "unknown (" + mode + ")"
	case *v.Loss == 0:
		return "nothing (" + mode + ")"
	}
	return fmt.Sprintf("the last %.1f s (%s)", *v.Loss, mode)
}

func (c *client) printConnections(x *api.PlanConnections) {
	if x == nil {
		fmt.Fprintln(c.out, "connections: unknown")
		return
	}
	fmt.Fprintf(c.out, "connections: %d will notice, and %d will resume through a sidecar", x.Noticing, x.Exact)
	if x.Stranded > 0 {
		fmt.Fprintf(c.out, "; %d have a sidecar that cannot reach the standby", x.Stranded)
	}
	if x.Unverified > 0 {
		fmt.Fprintf(c.out, "; %d have a sidecar that has not reported whether it reaches the standby", x.Unverified)
	}
	fmt.Fprintln(c.out)
	if x.StrandedSidecars+x.UnverifiedSidecars > 0 {
		fmt.Fprintf(c.out, "sidecars: %d cannot reach the standby, and %d cannot tell\n", x.StrandedSidecars, x.UnverifiedSidecars)
	}
	if x.RecentDirectHosts > 0 {
		fmt.Fprintf(c.out, "hosts with closed connections without a sidecar in the last hour: at least %d\n", x.RecentDirectHosts)
	}
}

func (c *client) printLastBackup(age *float64) {
	fmt.Fprintf(c.out, "last good backup: %s\n", backupAge(age))
}
