// Package selector decides by a condition on a message's fields whether a subscription gets it: the selectors of JMS, which are conditions of SQL-92.
//
//	colour = 'red' AND (weight > 2.5 OR urgent) AND JMSType LIKE 'order.%'
//
// Guarantees: Matches is a function of selector and fields alone, on every machine, and takes a number of steps that is bounded by the selector's length
// and likeStepsMax: a LIKE that would take more, with those before it, matches nothing. Parse takes no more memory than a few words for each octet.
//
// Not guaranteed: what JMS leaves open, as an order of texts; such a comparison is false.
//
// Concurrency: a Selector may be used by many goroutines.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package selector
