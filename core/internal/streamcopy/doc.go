// Package streamcopy has the forms in which the stored messages of a stream enter another group's log, in a move or a
// restore of their vhost.
//
// Guarantees: the store writes a message that Split has divided as it was. The encoding of a Part is part of the log's
// format.
//
// Not guaranteed: that a Part continues its stream. The state machine checks that.
//
// Concurrency: there is no shared state.
package streamcopy
