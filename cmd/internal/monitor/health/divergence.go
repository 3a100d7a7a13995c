package health

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

// newSnapshotRemedy replaces the data of a standby that cannot continue.
const newSnapshotRemedy = "start its nodes with empty data directories. Keep the old directories until it has caught up."

// DescribeLoss states which copy has more, after a primary has lost entries that a standby has. d is
// zero if only the witness shows the loss.
func DescribeLoss(standby string, d wire.Divergence) string {
	text := "the primary has lost log entries that the standby cluster " + standby + " has"
	switch {
	case !d.Found():
		return text + ", as the witness's record shows"
	case d.Standby > d.Primary:
		return fmt.Sprintf("%s. The standby has more: its group %d ends at entry %d, and the primary's at %d",
			text, d.Group, d.Standby, d.Primary)
	}
	return fmt.Sprintf("%s, and has written others in their place. Its group %d ends at entry %d, and the standby's at %d",
		text, d.Group, d.Primary, d.Standby)
}

// behind reports whether this primary refuses clients because it has lost entries.
func (l *Link) behind() bool { return l.Contest != nil && l.Contest.Cause == api.ContestBehind }

// toServe returns Link.ToServe, or the given command if the site's state has changed since that was read.
func (l *Link) toServe(otherwise api.NextCommand) *api.NextCommand {
	return cmp.Or(l.ToServe, otherwise.AfterLoss())
}

var (
	promote = api.Command("standby", "promote")
	claim   = api.Command("failover", "claim")
)

// standbyAhead reports, at both sites, that the primary has lost entries which the standby has. The
// remedy is a promotion, which deletes neither copy.
func standbyAhead(f *Facts) []api.Problem {
	l := &f.Link
	if f.role() == api.RoleFenced || !(l.behind() || (l.Divergence.Found() && !l.Divergence.GivenUp)) {
		return nil
	}
	p := api.Problem{
		ID: api.ProblemStandbyAhead, Severity: api.Critical, What: "The standby has data that the primary has lost",
		Why:  sentence("The reason: " + DescribeLoss(l.Ahead, l.Divergence)),
		Next: promote.Forced(l.Cluster).Elsewhere(),
	}
	if f.Standby {
		p.Next = new(promote.Forced(l.Primary))
	}
	p.Remedy = "Do not empty the standby. To continue with its data, run on the standby: " + p.Next.String() + ". "
	switch {
	case l.behind():
		p.What = "This cluster refuses clients, because it has lost data that its standby has"
		p.Why = sentence("The reason: " + l.Contest.Reason)
		p.Remedy += "If the standby is permanently lost, or you give up the messages that only it has, run here: " +
			l.toServe(claim.Forced(l.Contest.Active)).String()
	case f.Standby:
		p.Remedy += "The primary's problem shows how to continue with its data instead."
	default:
		p.Remedy += "Stop this cluster first, because the standby cannot. To give up the standby's data instead, replace the standby."
	}
	return []api.Problem{p}
}

// keepRemedy begins the remedy of a standby that cannot tell whether its primary still has the data.
func (l *Link) keepRemedy() string {
	return "This standby may have the only complete copy. If the primary's data is lost, stop the primary, and fail over: " +
		l.toServe(promote).String() + ". "
}
