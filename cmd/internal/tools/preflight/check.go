package preflight

import (
	_ "embed" // for rows.txt
	"slices"
	"strings"
)

// The verdicts on a row.
const (
	Applies   = "applies"
	Undecided = "undecided"
	Clear     = "clear"
)

// Report is the result of Check.
type Report struct {
	Version string `json:"version"`       // of the node that answered
	Level   uint64 `json:"feature_level"` // of the cluster
	Rows    []Row  `json:"rows"`
}

// Row is a row of the manual, with the verdict on it.
type Row struct {
	ID      string `json:"id"`
	From    string `json:"from"` // the release in the heading of its table
	Have    string `json:"if_you_have"`
	Do      string `json:"do_this"`
	Because string `json:"because"`
	Verdict string `json:"verdict"`
	// Unknown says what the cluster does not show, if the row is undecided.
	Unknown string `json:"unknown,omitempty"`
	// Objects are those to which the row applies, or may apply if it is undecided.
	Objects []string `json:"objects"`
}

// With returns the rows that have a verdict.
func (r *Report) With(verdict string) []Row {
	return slices.DeleteFunc(slices.Clone(r.Rows), func(row Row) bool { return row.Verdict != verdict })
}

// Source reads the HTTP API of a node, as an administrator.
type Source interface {
	Fetch(path string, v any) error
}

// Check reads a cluster, and decides the rows that lie between its feature level and this version's.
func Check(from Source) (*Report, error) {
	c, err := read(from)
	if err != nil {
		return nil, err
	}
	report := &Report{Version: c.Version, Level: c.link.Level.Now, Rows: []Row{}}
	for _, row := range rowsFrom(report.Level) {
		rule := rulesOf(row)[0]
		f := rule.decide(c)
		row.ID = rule.id
		row.Verdict = f.verdict
		row.Unknown = f.unknown
		row.Objects = append([]string{}, slices.Compact(slices.Sorted(slices.Values(f.objects)))...)
		report.Rows = append(report.Rows, row)
	}
	return report, nil
}

//go:embed rows.txt
var rowsText string

// rowsFrom returns the rows of the tables that concern a cluster with a feature level, oldest table
// first. Each release has raised the level by one, so a table's position is its release's level.
func rowsFrom(level uint64) (rows []Row) {
	var releases []string
	for line := range strings.Lines(rowsText) {
		cells := strings.Split(strings.TrimSpace(line), "\t")
		if len(cells) != 4 {
			continue
		}
		if !slices.Contains(releases, cells[0]) {
			releases = append(releases, cells[0])
		}
		if uint64(len(releases)) >= level {
			rows = append(rows, Row{From: cells[0], Have: cells[1], Do: cells[2], Because: cells[3]})
		}
	}
	return rows
}

// rulesOf returns the rules whose phrase occurs in a row. There is exactly one.
func rulesOf(row Row) []rule {
	return slices.DeleteFunc(slices.Clone(rules[row.From]), func(r rule) bool { return !strings.Contains(row.Have, r.phrase) })
}
