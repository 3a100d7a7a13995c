package health

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// MovedVhost is a vhost whose move is in progress, or whose data is missing after a move.
type MovedVhost struct {
	Name    string
	Move    *api.VhostMove
	Missing []uint64 // the groups that lack its data
	Partly  bool     // other fragments have their data
}

func stuckVhostMoves(f *Facts) (found []api.Problem) {
	for _, v := range f.Placement.Vhosts {
		age := f.Now.Sub(time.UnixMilli(v.Move.Since))
		if !v.Move.Running() || age < stuckAfter {
			continue
		}
		p := api.Problem{
			ID: api.ProblemMoveStuck, Severity: api.Warning, About: "vhost " + v.Name,
			What:   fmt.Sprintf("The move of vhost '%s' has not ended", v.Name),
			Why:    fmt.Sprintf("It began %v ago, and its step is %s.", age.Round(time.Minute), v.Move.Step),
			Remedy: "A large vhost takes this long to copy. Otherwise repair the group, standby or backup that the move waits for.",
		}
		if v.Move.Reason != "" {
			p.Why += " " + sentence("The reason: "+v.Move.Reason)
		}
		if v.Move.Step == api.VhostMoveCopying || v.Move.Step == api.VhostMovePausing {
			p.Remedy += " To give up the move: understudy vhosts move " + safetext.ShellWord(v.Name) + " --cancel"
		}
		found = append(found, p)
	}
	return found
}

func vhostsWithoutData(f *Facts) (found []api.Problem) {
	for _, v := range f.Placement.Vhosts {
		if len(v.Missing) == 0 {
			continue
		}
		p := api.Problem{
			ID: api.ProblemVhostDataMissing, Severity: api.Critical, About: "vhost " + v.Name,
			What: fmt.Sprintf("The data of vhost '%s' is missing from %s", v.Name, counted("group", v.Missing)),
			Why:  "The vhost was moved, and no complete copy has survived a promotion, a restore or a recovery. Its clients are refused.",
			Remedy: "Restore the vhost from a backup under another name: see \"Restore one vhost\" in docs/backup.md. " +
				"To free its name for a restored or an empty vhost: understudy vhosts delete " + safetext.ShellOperand(v.Name),
		}
		if v.Partly {
			p.Why += " Only the other fragments still serve: consume their messages before you delete the vhost."
		}
		found = append(found, p)
	}
	return found
}
