package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// printCapacity prints the use of a resource on the node that is closest to its alarm, or with
// --verbose on every node.
func printCapacity(c *client, s *api.Status, resource string, of func(*api.Capacity) *api.ResourceUse) {
	var lines []string
	highest := -1.0
	for _, n := range s.Nodes {
		if n.Capacity == nil || of(n.Capacity) == nil {
			continue
		}
		use := of(n.Capacity)
		line := fmt.Sprintf("%s of node %d: %s\n", resource, n.ID, describeUse(use))
		share := 0.0
		if use.LimitBytes > 0 {
			share = float64(use.UsedBytes) / float64(use.LimitBytes)
		}
		if c.verbose {
			lines = append(lines, line)
		} else if share > highest {
			highest = share
			lines = []string{line}
		}
	}
	fmt.Fprint(c.out, strings.Join(lines, ""))
}

func describeUse(use *api.ResourceUse) string {
	text := console.Bytes(use.UsedBytes)
	if use.LimitBytes > 0 {
		text += " of " + console.Bytes(use.LimitBytes)
	}
	if use.Quota {
		text += " under a quota"
	}
	text += " (" + describeParts(use.Parts) + ")"
	const day = 24 * 60 * 60
	switch left := use.SecondsLeft; {
	case left != nil && *left > 2*day:
		text += fmt.Sprintf("; lasts %.0f days at the current rate", *left/day)
	case left != nil:
		text += fmt.Sprintf("; lasts %v at the current rate", time.Duration(*left)*time.Second)
	case use.BytesPerSecond != nil && *use.BytesPerSecond == 0:
		text += "; not growing"
	}
	if len(use.Queues) > 0 {
		text += "\n  largest queues: " + describeParts(use.Queues)
	}
	return text
}

func describeParts(parts []api.ResourcePart) string {
	var texts []string
	for _, p := range parts {
		name := console.Cell(p.Name)
		if p.Vhost != "" {
			name += " in " + console.Cell(p.Vhost)
		}
		texts = append(texts, name+" "+console.Bytes(p.Bytes))
	}
	return strings.Join(texts, ", ")
}
