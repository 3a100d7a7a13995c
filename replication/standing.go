package replication

// Raft assumes that a replica never forgets. standing.objections has all the rules by which a replica that
// may have forgotten is kept from voting, campaigning and taking entries.

// rule is a set of those rules.
//
// Each comment gives the failure without that rule, in a group of A, B and C in which B has lost state.
// TestEachRuleOfStandingIsNeeded finds such a failure for every rule.
type rule uint

const (
	// A and B commit an entry, and B loses it. Before B has heard of A's log, it elects C, which lacks the entry.
	voteNeedsFloor rule = 1 << iota
	// A and B commit an entry, and B loses it. B elects C, because C's log is no shorter than its own.
	candidateReachesFloor
	// B elects A, and forgets its vote. It then elects C in the same term.
	voteInNewTerm
	// B elects C to succeed A, and forgets that. Before B has heard of C's term, it takes an entry from A.
	// A commits that entry, which C lacks.
	entriesNeedFloor
	// B elects C to succeed A, and forgets that. B hears of C's term, but its Raft is still in A's, and
	// takes an entry from A. A commits that entry, which C lacks. With a doubt the term is intact, but
	// its leader would never send the lost entries again.
	entriesInNewTerm
	// A and B commit an entry, and B loses it. B campaigns, and C elects it.
	campaignNeedsRecovery
	// B campaigns from an older copy that lacks a committed entry. C reminds it of the loss, but also grants
	// its vote, and B counts that.
	answersNeedRecovery
	// A and B commit an entry, and B's volume is emptied. C has never seen B's data, and B elects it.
	voteNeedsLog
	// A and B commit an entry, which B's disk erases without a trace. B elects C before A has answered.
	electionAwaitsSurvey
	// A and B commit an entry, which B's disk erases without a trace. B elects C, although A reports a longer log.
	candidateLeadsSurvey
	// B elects A, and starts from a copy without that vote. A answers the survey, and B elects C in the same term.
	voteAfterSurveyedTerm
	// C elects B, which starts from a copy without its candidacy. B stands in the same term, and C elects it again.
	campaignAfterSurveyedTerm
	// B elects C to succeed A, and starts from a copy without that vote. Before C has answered the survey, B takes
	// an entry from A. A commits that entry, which C lacks.
	entriesAwaitSurvey
	// The same, but B takes the entry after C has answered with its newer term.
	entriesInSurveyedTerm
	// A and B found the cluster and commit an entry. B's volume is emptied, and C elects it as a first leader.
	foundingNeedsConsent
	// A and B found the cluster and commit an entry. B's volume is emptied, and it elects C as a first leader.
	noSecondFounding
	// B starts from a copy in which it is the only voter. It elects itself before a peer can say that A leads.
	onlyVoterAwaitsPeers
	// B knows that it has lost state, but believes the old membership in which it is the only voter. It
	// elects itself while A leads.
	onlyVoterNeedsRecovery

	rulesEnd
)

// act is something that a replica does in Raft.
type act int

const (
	actVote          act = iota
	actPreVote           // say that it would vote, which binds it to nothing
	actCampaign          // ask for a vote
	actPreCampaign       // ask whether it would get one
	actTakeOver          // campaign at the leader's request
	actElectItself       // as the only voter
	actTakeEntries       // or a snapshot
	actTakeHeartbeat     // whose answer acknowledges no entry
	actTakeAnswer        // or any other message for a candidate or a leader
	actTakeCommit        // the leader's answer to a request for its commit index
)

// intent is an act with its circumstances.
type intent struct {
	act       act
	term      uint64
	candidate logEnd // in an election
}

// standing is what a replica knows about the state that it may have lost. The zero value allows everything.
type standing struct {
	lostEntries bool    // it has a doubt or amnesia
	lostVotes   bool    // it has amnesia
	lostTerm    uint64  // the newest term of those entries and votes; with amnesia it is known only with floor
	floor       *logEnd // the end of a log with every committed entry, or nil while that is unknown

	noLog        bool
	noReplica    bool
	surveying    bool   // a voter may still answer the survey
	surveyed     logEnd // the best log that a reachable voter has reported to the survey
	surveyedTerm uint64 // the newest term in the voters' first answers, which bounds any vote that an older copy lacks
	formation    int32
	unchecked    bool // no handshake has shown yet whether the directory is an older copy
}

// objections returns the rules that forbid an act, or 0. It depends on nothing but its arguments.
func (s standing) objections(i intent) rule {
	oldTerm := i.term <= s.lostTerm
	founds := i.candidate.index <= firstIndex
	survey := electionAwaitsSurvey.brokenIf(s.surveying) | candidateLeadsSurvey.brokenIf(i.candidate.before(s.surveyed))
	entries := entriesNeedFloor.brokenIf(s.lostVotes && s.floor == nil) | entriesInNewTerm.brokenIf(s.lostEntries && oldTerm)
	switch i.act {
	case actVote, actPreVote:
		return survey |
			voteNeedsFloor.brokenIf(s.lostEntries && s.floor == nil) |
			candidateReachesFloor.brokenIf(s.floor != nil && i.candidate.before(*s.floor)) |
			voteInNewTerm.brokenIf(s.lostVotes && oldTerm && i.act == actVote) |
			voteAfterSurveyedTerm.brokenIf(i.term <= s.surveyedTerm && i.act == actVote) |
			voteNeedsLog.brokenIf(s.noLog && !s.lostVotes) | // with amnesia, the floor stands for the log
			noSecondFounding.brokenIf(founds && s.formation != formationAllowed)
	case actCampaign, actPreCampaign: // the refusal of a pre-vote is how a replica with the longest log learns the term
		return survey |
			campaignAfterSurveyedTerm.brokenIf(i.term <= s.surveyedTerm && i.act == actCampaign) |
			campaignNeedsRecovery.brokenIf(s.lostEntries) |
			foundingNeedsConsent.brokenIf(founds && s.formation != formationAllowed)
	case actTakeOver:
		return campaignNeedsRecovery.brokenIf(s.lostEntries)
	case actElectItself:
		return onlyVoterAwaitsPeers.brokenIf(s.unchecked) | onlyVoterNeedsRecovery.brokenIf(s.lostVotes)
	case actTakeEntries:
		return entries | entriesAwaitSurvey.brokenIf(s.surveying) | entriesInSurveyedTerm.brokenIf(i.term < s.surveyedTerm)
	case actTakeHeartbeat: // a leader must not step down while this replica waits for a dead voter's answer
		return entries
	case actTakeCommit: // only a replica that has forgotten its term could believe a deposed leader
		return entries.brokenIf(s.lostVotes && !s.noReplica)
	}
	return answersNeedRecovery.brokenIf(s.lostVotes)
}

func (r rule) brokenIf(broken bool) rule {
	if broken {
		return r
	}
	return 0
}
