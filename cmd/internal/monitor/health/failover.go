package health

import (
	"cmp"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// exposedCritical is how long a pair may be unprotected before that is critical.
const exposedCritical = 5 * time.Minute

// automaticFailover reports why the standby would not take over by itself.
func automaticFailover(f *Facts) (found []api.Problem) {
	a := f.Link.Automatic
	if a == nil || f.role() == api.RoleFenced {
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
	case !a.Protected:
		p := api.Problem{
			ID: api.ProblemExposed, Severity: api.Warning, What: "The pair is not protected by automatic failover", Why: a.Summary,
			Remedy: "Bring back the standby, its nodes and the witness; protection then resumes by itself. " +
				"If the primary is lost meanwhile, run on the standby: understudy standby promote --force",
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
		p.ID, p.Severity, p.What = api.ProblemWitnessSilent, api.Warning, "The witness is unreachable from "+f.name()
		p.Remedy = "Repair the network and the --witness settings there. Until then, the site uses another node's path."
	case api.WitnessUnreachable:
		p.ID, p.Severity, p.What = api.ProblemWitnessSilent, api.Warning, "The witness is unreachable from "+f.name()
		p.Remedy = "Start the witness, or repair the network and the --witness settings. Until then, the loss of a site can stop the service."
	default:
		p.ID, p.Severity, p.What = api.ProblemWitnessRewound, api.Critical, "The witness returns a wrong record to "+f.name()
		p.Remedy = "Check that all nodes have the same --witness, and that nothing restores or overwrites its key. " +
			"Then run on the primary: understudy failover enable"
	}
	return append(found, p)
}
