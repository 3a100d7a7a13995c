package groups

import "fmt"

// AwaitedSnapshot returns an error if this node votes in one of the groups, but has discarded its
// replica to make room for a snapshot. It then hears the leader without learning the voters, because
// a leader describes its group only to the nodes that do not vote.
func (s *Set) AwaitedSnapshot(ids []uint64) error {
	for _, id := range ids {
		if g := s.Status(id); g.Remote && g.Applied > 0 && g.Leader != 0 && len(g.Voters) == 0 {
			return fmt.Errorf("the node waits for a snapshot of group %d: see understudy problems", id)
		}
	}
	return nil
}
