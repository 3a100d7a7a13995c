package replication

// surveyTimeouts is the number of election timeouts after which a survey ends, because the voter with
// the longest log may be unable to win an election.
const surveyTimeouts = 5

// survey has the ends of the other voters' logs, for which a replica asks when it starts.
//
// A last write that the disk has erased looks like one that was never completed. So a starting replica
// supports no candidate while it can reach a voter with a longer log. An older copy may also lack a vote, so
// the replica casts none in the terms that the voters have reached. Unlike a doubt, a survey waits
// only one election timeout for answers, so a majority is still enough for an election.
type survey map[uint64]logEnd

func (g *Group) beginSurvey() {
	if g.logEnd().index > firstIndex && g.members.votes(g.env.self) && !g.soleVoter() && g.amnesia == nil {
		g.survey = survey{g.env.self: {}}
	}
}

func (g *Group) noteSurveyAnswer(from, term uint64, end logEnd) {
	if g.survey == nil {
		return
	}
	if _, answered := g.survey[from]; !answered { // a later answer could exclude the replica from each new election
		g.surveyedTerm = max(g.surveyedTerm, term)
	}
	g.survey[from] = end
}

func (g *Group) tickSurvey() {
	if g.survey == nil {
		return
	}
	best, waiting := g.surveyResult()
	// A replica that is behind must not vote yet: it could elect a leader without the entries that its own disk has erased.
	isLongest := !waiting && !g.logEnd().before(best)
	timedOut := g.ticks >= uint64(surveyTimeouts*g.env.opts.ElectionTicks)
	if isLongest || timedOut {
		g.survey = nil
		if g.leader == 0 {
			g.stand(0)
		}
		return
	}
	for _, id := range g.members.raft.GetVoters() {
		if _, answered := g.survey[id]; !answered {
			g.sendLogEnd(id, true)
		}
	}
}

// surveyResult returns the best log of a reachable voter, and whether the survey still waits for an answer.
func (g *Group) surveyResult() (best logEnd, waiting bool) {
	if g.survey == nil {
		return best, false
	}
	for _, id := range g.members.raft.GetVoters() {
		theirs, answered := g.survey[id]
		if !answered && g.ticks < uint64(g.env.opts.ElectionTicks) {
			waiting = true
		}
		if best.before(theirs) && g.env.silence(id) < g.env.electionTime() {
			best = theirs
		}
	}
	return best, waiting
}
