// Package upkeep has the tasks with which a group's leader gives the state machine the inputs that
// it cannot read itself: the messages of dead letters and the topics of old retained messages, which
// are in the log.
//
// Guarantees: the inputs arrive as commands, so all replicas see the same. A proposal is repeated
// until it has taken effect. A standby proposes nothing.
//
// Not guaranteed: progress without a leader.
//
// Concurrency: one goroutine runs each task. LetterReader.Wake may be called from any goroutine.
package upkeep
