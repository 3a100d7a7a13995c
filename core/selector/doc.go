// Package selector evaluates JMS message selectors, which are SQL-92 conditions on a message's
// fields:
//
//	colour = 'red' AND (weight > 2.5 OR urgent) AND JMSType LIKE 'order.%'
//
// Guarantees: Matches depends only on the selector and the fields, on every platform. Its steps are
// limited by the selector's length and by likeStepsMax, which all LIKEs of one evaluation share: a
// LIKE beyond that limit is false. Parse allocates at most a few words per byte of input.
//
// Not guaranteed: comparisons that JMS leaves undefined, such as the order of strings. They are
// false.
//
// Concurrency: a Selector is safe for concurrent use.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package selector
