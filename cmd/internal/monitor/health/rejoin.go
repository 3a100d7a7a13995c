package health

import (
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func blockedRejoin(f *Facts) []api.Problem {
	if f.Rejoin.State != api.RejoinBlocked || f.role() != api.RolePrimary {
		return nil
	}
	return []api.Problem{{
		ID: api.ProblemRejoinBlocked, Severity: api.Warning, What: "The former primary cannot rejoin as a standby",
		Why: sentence("The reason: " + f.Rejoin.Reason), Remedy: "Fix that on the former primary. The rejoin then continues by itself.",
	}}
}

func lostTailFiles(f *Facts) []api.Problem {
	if len(f.LostTails) == 0 {
		return nil
	}
	review := "Review them"
	if f.Encrypted {
		review += " with understudy encryption decrypt"
	}
	return []api.Problem{{
		ID: api.ProblemLostTailFile, Severity: api.Warning, Node: api.NodeName(f.Self),
		What:   api.NodeName(f.Self) + " saved unreplicated messages when it rejoined",
		Why:    "They are in " + strings.Join(f.LostTails, ", ") + ". They may never have been confirmed.",
		Remedy: review + ", replay them with understudy standby lost-tail if necessary, and then move the files away on every node.",
	}}
}

// rejoinCommand returns the command that makes the other site a standby, or nil if it would be refused.
func (l *Link) rejoinCommand() *api.NextCommand {
	if l.RejoinRefusal != nil {
		return nil
	}
	return new(api.Command("standby", "rejoin"))
}
