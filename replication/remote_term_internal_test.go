package replication

import "testing"

// logOfTerm is a log with one entry.
type logOfTerm struct {
	GroupLog
	term uint64
}

func (logOfTerm) LastIndex() (uint64, error)    { return 1, nil }
func (l logOfTerm) Term(uint64) (uint64, error) { return l.term, nil }

func TestANodeReportsItsTermOnlyIfItKnowsOfNoLaterLeader(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*Group)
		reports int
	}{
		{"a failed election", func(*Group) {}, 1},
		{"a later leader", func(g *Group) { g.leader = 2 }, 0},
		{"a later leader's entry", func(g *Group) { g.log = logOfTerm{term: 6} }, 0},
		{"a later leader's bulletin", func(g *Group) { g.bulletin = &bulletin{term: 6} }, 0},
		{"a member, whose term Raft reports", func(g *Group) { g.env.self = 3 }, 0},
	} {
		g, net := bare(4)
		g.term = 7
		g.log = logOfTerm{term: 5}
		c.prepare(g)
		g.takeBulletin(1, &bulletin{term: 5, members: g.members})
		if len(net.sent) != c.reports {
			t.Errorf("%s: %d reports, want %d", c.name, len(net.sent), c.reports)
		}
	}
}
