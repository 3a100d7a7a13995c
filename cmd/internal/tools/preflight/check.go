package preflight

import (
	_ "embed" // for rows.txt
	"errors"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/feature"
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
	From    string `json:"from"` // the release in the heading of the table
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

// cluster has the responses that the rules need.
type cluster struct {
	Product string        `json:"product_name"`
	Version string        `json:"product_version"`
	Level   api.LinkLevel `json:"level"`

	nodes []api.NodeSettings
}

// Check reads a cluster, and decides the rows.
func Check(from Source) (*Report, error) {
	c := &cluster{}
	if err := from.Fetch("/api/overview", c); err != nil {
		return nil, err
	}
	if c.Product != "Understudy" {
		return nil, errors.New(`the broker is not Understudy: for RabbitMQ, use "understudy migrate check"`)
	}
	if err := from.Fetch("/api/link", c); err != nil {
		return nil, err
	}
	report := &Report{Version: c.Version, Level: c.Level.Now}
	if c.isOlder() {
		report.Rows = append(report.Rows, olderRelease)
	} else if err := from.Fetch("/api/cluster/settings", &c.nodes); err != nil {
		return nil, err
	}
	for _, row := range rows() {
		rule := rulesOf(row)[0]
		row.ID = rule.id
		rule.decide(c, &row)
		report.Rows = append(report.Rows, row)
	}
	return report, nil
}

//go:embed rows.txt
var rowsText string

// rows returns the rows of the table, with the verdict Clear.
func rows() (list []Row) {
	for line := range strings.Lines(rowsText) {
		if cells := strings.Split(strings.TrimSpace(line), "\t"); len(cells) == 3 {
			list = append(list, Row{
				From: feature.FloorRelease, Have: cells[0], Do: cells[1], Because: cells[2], Verdict: Clear, Objects: []string{},
			})
		}
	}
	return list
}

// rulesOf returns the rules whose phrase occurs in a row. There is exactly one.
func rulesOf(row Row) []rule {
	return slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return !strings.Contains(row.Have, r.phrase) })
}
