package state

// rule is a set of the conditions on which the guarantees rest. Each comment says what happens without it.
// TestEachRuleIsNeeded finds that failure for every rule.
type rule uint

const (
	// A standby is promoted without a confirmed publish, and nobody has it any more.
	keepUntilReplicated rule = 1 << iota
	// The same happens to the publishes of a connection that has closed.
	keepAfterClose
	// A node claims input that it never got, and the sidecar drops it.
	doubtMarks
	// A session has expired, and the sidecar takes that for the reply to a close that it has sent too early or never.
	absenceNeedsClose
	// A session ends with publishes that no node has, and nobody learns of it.
	countDiscards
	// A node refuses a resent publish, and the application continues as if it were stored.
	refusalCloses
	// A resent request closes the connection, and the publishes behind it pass for stored.
	resentNeedsProof
	// The application publishes before it has read the close, and nobody learns that those messages are dropped.
	countLatePublishes
	// Incomplete messages fill the window, and only the input that is stopped could complete them.
	windowIsForTheLog
	// The application reads only once its writes are done, and the marks that make room for those wait behind its output.
	marksPassOutput
	// Large messages of other connections never end, and one that must be held whole waits for their memory for ever.
	stalledMemoryYields
	// An application never answers a close, and its session never ends.
	closeHasDeadline

	rulesEnd
)

func (s *Session) obeys(r rule) bool { return s.without&r == 0 }
