package spans

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Tree formats spans as a tree, one per line, with the exporting node, the start relative to the
// first span, the duration and further details.
func Tree(all []Span) string {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	sorted := slices.Clone(all)
	slices.SortStableFunc(sorted, func(a, b Span) int { return a.Start.Compare(b.Start) })
	there := map[string]bool{}
	for _, s := range sorted {
		there[s.ID] = true
	}
	var show func(parent string, depth int)
	line := func(s *Span, depth int) {
		fmt.Fprintf(w, "%s%s\tnode %s\t%s\t%s\t%s\n", strings.Repeat("  ", depth), s.Name, s.Text("understudy.node"),
			millis(s.Start.Sub(sorted[0].Start)), millis(s.End.Sub(s.Start)), remarks(s))
		show(s.ID, depth+1)
	}
	show = func(parent string, depth int) {
		for i := range sorted {
			if sorted[i].Parent == parent {
				line(&sorted[i], depth)
			}
		}
	}
	for i := range sorted {
		if !there[sorted[i].Parent] {
			line(&sorted[i], 0)
		}
	}
	_ = w.Flush()
	return trailing.ReplaceAllString(out.String(), "")
}

var trailing = regexp.MustCompile(`(?m) +$`)

func millis(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}

func remarks(s *Span) string {
	var list []string
	if n := s.Text("understudy.attempt"); n != "" {
		list = append(list, "attempt "+n)
	}
	if len(s.Links) > 0 {
		list = append(list, "follows the previous attempt")
	}
	if s.Error != "" {
		list = append(list, s.Error)
	}
	return strings.Join(list, ", ")
}
