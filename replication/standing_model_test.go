package replication

import pb "go.etcd.io/raft/v3/raftpb"

// This file is a model of Raft with three voters, of which B loses state once. It asks the product's
// standing.objections before each act of B, and lets the product's amnesia weigh the testimonies.
//
// Entries may be lost, repeated or delayed without limit. A vote is counted at any later time, and a
// testimony may be outdated. A request for a vote arrives only while its candidacy lasts. Pre-votes and
// leases are left out, because they only prevent elections. The membership is fixed.

const (
	nodeB = iota
	nodeA
	nodeC

	modelTermsMax, modelEntriesMax = 4, 3
)

// modelLog has the term of each entry after the first membership, and then zeros.
type modelLog [modelEntriesMax]uint8

func (l modelLog) length() (n uint8) {
	for n < modelEntriesMax && l[n] != 0 {
		n++
	}
	return n
}

func (l modelLog) prefix(n uint8) modelLog {
	clear(l[n:])
	return l
}

func (l modelLog) end() modelEnd { return modelEnd{l[max(l.length(), 1)-1], l.length()} }

type modelEnd struct{ term, length uint8 }

func (e modelEnd) real() logEnd           { return logEnd{uint64(e.term), firstIndex + uint64(e.length)} }
func (e modelEnd) before(o modelEnd) bool { return e.real().before(o.real()) }

type modelRole uint8

const (
	follows modelRole = iota
	stands
	hasVote // another node's vote is on its way to this candidate
	leads
)

type modelNode struct {
	term  uint8
	voted bool
	role  modelRole
	log   modelLog
}

func (n *modelNode) enter(term uint8) {
	if term > n.term {
		*n = modelNode{term: term, log: n.log}
	}
}

// modelTerm is the history of a term.
type modelTerm struct {
	led       bool
	log       modelLog // its leader's
	committed uint8
}

type modelAnswer struct {
	given, leads bool
	term         uint8
	end          modelEnd
}

// modelStage is what B knows of its loss.
type modelStage uint8

const (
	beforeLoss modelStage = iota
	unaware
	inSurvey
	inDoubt
	inAmnesia
	recovered
)

// modelMemory is the part of B's state that a restart clears.
type modelMemory struct {
	answers   [2]modelAnswer // of A and C
	hasFloor  bool
	floor     modelEnd
	lostTerm  uint8
	formation uint8
}

type modelState struct {
	nodes     [3]modelNode
	terms     [modelTermsMax + 1]modelTerm
	stage     modelStage
	onlyVoter bool // B's membership says so
	ledTwice  bool

	surveyedTerm uint8 // outlasts B's survey, but not a restart
	modelMemory
}

// violation returns the guarantee that a state breaks, or "".
func (s *modelState) violation() string {
	if s.ledTwice {
		return "a term has two leaders"
	}
	for i, t := range s.terms {
		for _, later := range s.terms[i+1:] {
			if later.led && later.log.prefix(t.committed) != t.log.prefix(t.committed) {
				return "a leader lacks a committed entry"
			}
		}
	}
	return ""
}

// model has the bounds of a search, and yields the successors of a state.
type model struct {
	modelFault
	terms, entries uint8
	without        rule
	yield          func(s modelState, node int, did string)
	floors         map[[3]modelAnswer]modelAnswer // the results of floorOf
}

func (m *model) allows(s *modelState, node int, a act, term uint8, candidate modelLog) bool {
	if node != nodeB {
		return true
	}
	b := standing{
		lostEntries: s.stage == inDoubt || s.stage == inAmnesia,
		lostVotes:   s.stage == inAmnesia,
		lostTerm:    uint64(s.lostTerm),
		noLog:       m.hasNoLog(s),
		formation:   int32(s.formation),
		unchecked:   s.stage == unaware,

		surveyedTerm: uint64(s.surveyedTerm),
	}
	if s.hasFloor {
		b.floor = new(s.floor.real())
	}
	if s.stage == inSurvey {
		b.surveying = !s.allAnswered()
		b.surveyed = s.bestAnswer().real()
	}
	return b.objections(intent{a, uint64(term), candidate.end().real()})&^m.without == 0
}

func (m *model) hasNoLog(s *modelState) bool {
	return m.noLog && (s.stage == unaware || s.stage == inAmnesia) && s.nodes[nodeB].log.length() == 0
}

func (s *modelState) allAnswered() bool { return s.answers[0].given && s.answers[1].given }

func (s *modelState) bestAnswer() modelEnd {
	if s.answers[0].end.before(s.answers[1].end) {
		return s.answers[1].end
	}
	return s.answers[0].end
}

func (m *model) successors(s modelState) {
	for node := range s.nodes {
		m.campaign(s, node)
		m.lead(s, node)
		for other := range s.nodes {
			m.vote(s, node, other)
			m.hearTerm(s, node, other)
		}
		for term := max(s.nodes[node].term, 1); term <= m.terms; term++ {
			for n := range s.terms[term].log.length() {
				m.takeEntries(s, node, term, n+1)
			}
		}
	}
	switch s.stage {
	case beforeLoss:
		m.strike(s)
	case unaware:
		m.yield(s.begin(inAmnesia), nodeB, "is reminded")
		if s.formation == formationDelayed {
			s.formation = formationForbidden
			m.yield(s, nodeB, "hears that the cluster exists")
		}
	case inSurvey, inDoubt, inAmnesia:
		m.yield(s.begin(s.stage), nodeB, "restarts")
		m.ask(s, nodeA)
		m.ask(s, nodeC)
		m.regainVote(s)
	}
}

func (s modelState) begin(stage modelStage) modelState {
	s.stage = stage
	s.modelMemory = modelMemory{}
	if stage != recovered {
		s.surveyedTerm = 0
	}
	if stage == inDoubt {
		s.lostTerm = s.nodes[nodeB].term
	}
	return s
}

// remindedFirst reports whether a node's message reaches B only after a reminder, which ends the stage unaware.
func (m *model) remindedFirst(s *modelState, to int, sender modelLog) bool {
	return to == nodeB && s.stage == unaware && m.reminds(sender)
}

func (m *model) campaign(s modelState, node int) {
	n := &s.nodes[node]
	if n.term == m.terms || (node == nodeB && m.hasNoLog(&s)) {
		return
	}
	*n = modelNode{term: n.term + 1, voted: true, role: stands, log: n.log}
	if node == nodeB && s.onlyVoter {
		if m.allows(&s, node, actElectItself, n.term, n.log) {
			m.win(s, node)
		}
	} else if m.allows(&s, node, actCampaign, n.term, n.log) {
		m.yield(s, node, "campaigns")
	}
}

func (m *model) vote(s modelState, node, candidate int) {
	n, c := &s.nodes[node], &s.nodes[candidate]
	n.enter(c.term)
	if c.role == follows || n.term > c.term || n.voted || c.log.end().before(n.log.end()) {
		return
	}
	if m.remindedFirst(&s, node, c.log) {
		return
	}
	if m.allows(&s, node, actVote, c.term, c.log) {
		n.voted = true
		c.role = max(c.role, hasVote)
		if m.remindedFirst(&s, candidate, n.log) {
			s = s.begin(inAmnesia)
		}
		m.yield(s, node, [...]string{"votes for B", "votes for A", "votes for C"}[candidate])
	}
}

// hearTerm is any message that only raises the term, such as a heartbeat or a refused request.
func (m *model) hearTerm(s modelState, node, from int) {
	if term := s.nodes[from].term; term > s.nodes[node].term {
		s.nodes[node].enter(term)
		m.yield(s, node, "hears of a later term")
	}
}

func (m *model) lead(s modelState, node int) {
	switch n := &s.nodes[node]; {
	case n.role == hasVote && m.allows(&s, node, actTakeAnswer, n.term, n.log):
		m.win(s, node)
	case n.role == leads && n.log.length() < m.entries:
		n.log[n.log.length()] = n.term
		s.terms[n.term].log = n.log
		m.yield(s, node, "appends an entry")
	}
}

func (m *model) win(s modelState, node int) {
	n := &s.nodes[node]
	n.role = leads
	s.ledTwice = s.terms[n.term].led
	s.terms[n.term] = modelTerm{led: true, log: n.log}
	m.yield(s, node, "leads")
}

// takeEntries gives a node the first entries of a term's leader. If that still leads, it commits at once,
// because a delayed acknowledgement could only commit less.
func (m *model) takeEntries(s modelState, node int, term, count uint8) {
	n, t := &s.nodes[node], &s.terms[term]
	n.enter(term)
	if n.role == leads || m.remindedFirst(&s, node, t.log) || !m.allows(&s, node, actTakeEntries, term, n.log) {
		return
	}
	n.role = follows
	if n.log.prefix(count) != t.log.prefix(count) {
		n.log = t.log.prefix(count)
	}
	s.onlyVoter = s.onlyVoter && node != nodeB
	for _, leader := range s.nodes {
		if leader.role == leads && leader.term == term && t.log[count-1] == term {
			t.committed = max(t.committed, count)
		}
	}
	m.yield(s, node, "takes entries")
}

func (m *model) ask(s modelState, node int) {
	n := s.nodes[node]
	answer := modelAnswer{given: true, end: n.log.end()}
	if s.stage == inSurvey && !s.answers[node-nodeA].given {
		s.surveyedTerm = max(s.surveyedTerm, n.term)
	}
	mayLead := n.role == leads && s.stage == inDoubt && n.term >= s.lostTerm
	if s.stage == inAmnesia {
		answer.term = n.term
		mayLead = n.role == leads && s.terms[n.term].committed > 0
	}
	m.takeAnswer(s, node, answer) // a leader may have stepped down
	if mayLead {
		answer.leads = true
		m.takeAnswer(s, node, answer)
	}
}

func (m *model) takeAnswer(s modelState, node int, answer modelAnswer) {
	s.answers[node-nodeA] = answer
	var floor modelAnswer
	switch b := s.nodes[nodeB]; {
	case s.stage == inAmnesia:
		floor = m.floorOf([3]modelAnswer{{given: true, term: b.term, end: b.log.end()}, s.answers[0], s.answers[1]})
	case s.stage == inSurvey:
	case s.hasFloor:
		return
	case answer.leads:
		floor = answer
	default:
		floor = modelAnswer{given: s.allAnswered(), end: s.bestAnswer()}
	}
	if floor.given && !s.hasFloor {
		s.hasFloor = true
		s.floor = floor.end
		s.lostTerm = max(s.lostTerm, floor.term)
	} else if floor.given && floor.end.before(s.floor) {
		s.floor = floor.end
	}
	m.yield(s, node, "answers B")
}

// floorOf returns the floor and the term that the product derives from testimonies, if any.
func (m *model) floorOf(answers [3]modelAnswer) modelAnswer {
	result, known := m.floors[answers]
	if known {
		return result
	}
	members := membership{raft: &pb.ConfState{Voters: []uint64{1, 2, 3}}, addresses: map[uint64]string{1: "B", 2: "A", 3: "C"}}
	a := amnesia{answers: map[uint64]testimony{}}
	for node, x := range answers {
		if x.given {
			a.answers[uint64(node+1)] = testimony{
				term: uint64(x.term), end: x.end.real(), applied: firstIndex,
				leads: x.leads, lost: node == nodeB, replayed: true, members: members,
			}
		}
	}
	if view := a.bestTestimony(); a.obstacle(nodeB+1, view) == "" {
		floor, term := a.bounds(view)
		result = modelAnswer{given: true, term: uint8(term), end: modelEnd{uint8(floor.term), uint8(floor.index - firstIndex)}}
	}
	m.floors[answers] = result
	return result
}

func (m *model) regainVote(s modelState) {
	b := &s.nodes[nodeB]
	known, floor := s.hasFloor, s.floor
	if s.stage == inSurvey {
		known, floor = s.allAnswered(), s.bestAnswer()
	}
	if s.stage == inAmnesia {
		b.enter(s.lostTerm + 1)
	}
	if known && !b.log.end().before(floor) && b.term <= m.terms {
		m.yield(s.begin(recovered), nodeB, "has its vote again")
	}
}

// strike yields every state that the fault can leave. An older copy may have the start of any earlier leader's log.
func (m *model) strike(s modelState) {
	b := s.nodes[nodeB]
	committed := false
	for _, t := range s.terms {
		committed = committed || t.committed > 0
	}
	if m.afterCommit && !committed {
		return
	}
	restart := func(n modelNode) {
		s.nodes[nodeB] = n
		s = s.begin(m.stage)
		s.onlyVoter = m.onlyVoter
		s.formation = m.formation
		m.yield(s, nodeB, "loses state")
	}
	switch m.loses {
	case losesAll:
		restart(modelNode{})
	case losesEntries:
		for n := range b.log.length() + 1 {
			restart(modelNode{term: b.term, voted: b.voted, log: b.log.prefix(n)})
		}
	case losesRecentState:
		for term := range b.term + 1 {
			for _, t := range s.terms[:term+1] {
				for n := range t.log.length() + 1 {
					restart(modelNode{term: term, log: t.log.prefix(n)})
				}
			}
		}
	}
}
