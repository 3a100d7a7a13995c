package system

import (
	"slices"
	"testing"
)

type deletions struct {
	Journal
	rows []Row
}

func (d *deletions) Deleted(r Row) { d.rows = append(d.rows, r) }

func TestAWithdrawalVisitsOnlyTheRowsOfItsName(t *testing.T) {
	all := []*parameter{{"", "audit", ""}, {"a", "", ""}, {"a", "keep", ""}, {"a", "z", ""}, {"a\x00", "", ""}, {"ab", "x", ""}}
	journal, visited := &deletions{}, 0
	left := withdrawOf(&Editor{Tables: new(Tables), Journal: journal}, slices.Clone(all), "a", func(p *parameter) bool {
		visited++
		return p.Name != "keep"
	})
	if !slices.Equal(left, []*parameter{all[0], all[2], all[4], all[5]}) || !slices.Equal(journal.rows, []Row{all[1], all[3]}) {
		t.Errorf("left %v, deleted %v", left, journal.rows)
	}
	if visited != 3 {
		t.Errorf("%d rows were visited, want 3", visited)
	}
}
