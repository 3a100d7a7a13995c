package reach

import (
	"slices"
	"strings"
)

const (
	siteBytes = 8
	sitesMax  = 16

	// MaxBytes is the size of the longest report.
	MaxBytes = sitesMax * (siteBytes + 1)
)

// Site returns the name of a cluster in reports.
func Site(cluster string) string { return cluster[:min(len(cluster), siteBytes)] }

// Report returns the report of some results of Site, in which each follows a comma. Without any, it is one comma.
func Report(sites []string) string {
	sites = slices.Compact(slices.Sorted(slices.Values(sites)))
	return "," + strings.Join(sites[:min(len(sites), sitesMax)], ",")
}

// Includes reports whether a report names a cluster.
func Includes(report, cluster string) bool {
	return cluster != "" && strings.Contains(report, ","+Site(cluster))
}
