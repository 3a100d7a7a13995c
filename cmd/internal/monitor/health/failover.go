package health

import (
	"cmp"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// exposedCritical is how long a pair may be unprotected before that is critical.
const exposedCritical = 5 * time.Minute

// newStandby returns the step with which this kind of deployment gets a new standby.
func (l *Link) newStandby() string {
	if l.Declared {
		return "start the other site's nodes with empty data directories."
	}
	return "start nodes with empty data directories, and with an invitation from: understudy standby invite"
}

// otherSite reports that another site may be active beside this primary.
func otherSite(f *Facts) []api.Problem {
	c := f.Link.Contest
	if c == nil || f.Link.behind() {
		return nil
	}
	p := api.Problem{
		ID: api.ProblemOtherSite, Severity: api.Critical, What: "This cluster refuses clients, because another site may be active",
		Why:  sentence("The reason: " + c.Reason),
		Next: f.Link.toServe(claim.Forced(c.Active)),
	}
	p.Remedy = api.ClaimCondition + p.Next.String() + ". " + api.ClaimRisk + ". To keep the other site instead, stop this cluster, " +
		"move its data aside, and set it up as the standby with empty data directories."
	switch {
	case !c.Blocks:
		p.ID = api.ProblemCopyOfPair
		p.Next = nil
		p.Severity = api.Warning
		p.What = "This cluster is a copy of a site with automatic failover, and that pair may still serve clients"
		p.Remedy = "If this cluster replaces the pair, set witness on every node as the pair had it, and restart them. " + api.ClaimRemedy
	case !c.Answered && c.Active == "":
		p.Remedy = "Start the witness, or repair the network and the --witness settings. " + p.Remedy
	}
	return []api.Problem{p}
}

// exposedRemedy returns the steps by which a pair that is not protected becomes so.
func exposedRemedy(f *Facts) string {
	const bringBack = "Bring back the standby, its nodes and the witness; protection then resumes by itself. "
	switch {
	case f.Link.Automatic.NeedsClaim:
		return "Check that no other pair has the same --witness. " + api.ClaimRemedy + " " + api.ClaimRisk + "."
	case f.Standby:
		return bringBack + "If the primary is permanently lost, run on the standby: " + f.Link.toServe(promote.Forced("")).String()
	case f.Link.LeaseEnded:
		return "Repair the network to the standby or the witness, or this site's disks, and keep the other site's data, which may be newer. " +
			"If the standby is permanently lost, and the witness too, run on the primary: " + f.Link.withoutStandby().String()
	case len(f.Link.standbys()) == 0:
		return "Protection begins by itself with a new standby. To set it up, " + f.Link.newStandby()
	}
	return bringBack + "If the standby is permanently lost, " + f.Link.newStandby()
}

// withoutStandby returns the command with which a primary continues without its standby and the witness.
func (l *Link) withoutStandby() *api.NextCommand {
	return l.toServe(api.Command("failover", "disable").Forced(l.Automatic.Standby))
}

// automaticFailover reports why the standby would not take over by itself.
func automaticFailover(f *Facts) (found []api.Problem) {
	a := f.Link.Automatic
	if c := f.Link.Contest; a == nil || f.role() == api.RoleFenced || (c != nil && c.Blocks) {
		return nil
	}
	switch {
	case a.Paused:
		p := api.Problem{
			ID: api.ProblemFailoverPaused, Severity: api.Warning, What: "Automatic failover is paused",
			Why: "The standby does not take over until the pause is ended.", Remedy: "On the primary, run: understudy failover resume",
		}
		if a.PausedUntil != 0 {
			p.Why = "The standby does not take over until " + time.UnixMilli(a.PausedUntil).UTC().Format(time.RFC3339) + "."
		}
		found = append(found, p)
	case f.Link.connected() && a.Standby != "" && a.Standby != f.Link.Cluster: // another standby protects this one's primary
	case !a.Protected:
		p := api.Problem{
			ID: api.ProblemExposed, Severity: api.Warning, What: "The pair is not protected by automatic failover", Why: a.Summary,
			Remedy: exposedRemedy(f), Next: f.Link.ToServe,
		}
		if f.Now.Sub(time.UnixMilli(a.Since)) >= exposedCritical {
			p.Severity = api.Critical
		}
		found = append(found, p)
	}
	w := a.Witness
	p := api.Problem{Node: f.name(), Why: sentence("The witness " + w.URL + " cannot be used: " + cmp.Or(w.Error, w.NodeError))}
	switch w.State {
	case api.WitnessOK:
		if w.NodeError == "" {
			return found
		}
		p.ID, p.Severity, p.What = api.ProblemWitnessSilent, api.Warning, "The witness cannot be used by "+f.name()
		p.Remedy = "Repair the network and the --witness settings there. Until then, the site uses another node's path."
	case api.WitnessUnreachable:
		p.ID, p.Severity, p.What = api.ProblemWitnessSilent, api.Warning, "The witness cannot be used by "+f.name()
		p.Remedy = "Start or repair the witness, the network or the --witness settings. Until then, the loss of a site can stop the service. " +
			"If the witness is permanently lost, run on the primary understudy failover disable, " +
			"set witness to a new store on every node, restart them, and run on the primary: understudy failover enable"
	default:
		p.ID, p.Severity, p.What = api.ProblemWitnessRewound, api.Critical, "The witness returns a wrong record to "+f.name()
		p.Remedy = wrongRecordRemedy(f)
	}
	return append(found, p)
}

// wrongRecordRemedy returns the steps after the witness's record was lost, rolled back or replaced.
func wrongRecordRemedy(f *Facts) string {
	const check = "Check that all nodes have the same --witness, and that nothing restores or overwrites its key. "
	switch a := f.Link.Automatic; {
	case a.NeedsClaim:
		return check + api.ClaimRemedy + " " + api.ClaimRisk + "."
	case a.Witness.State == api.WitnessForeign:
		return check + "If a restored or recovered cluster has replaced the primary, set this site up as its standby, with empty data directories."
	}
	return check + "Then run on the primary: understudy failover enable"
}
