// Package rabbitkeys translates RabbitMQ's configuration to Understudy's settings. One table, in
// table.go, gives every key one of three outcomes: it is applied, it has no meaning here, or it
// cannot be honoured. The start of a node, "migrate check" and the reference all use that table.
//
// Guarantees: the table covers every key in the schemas of RabbitMQ 3.13 to 4.3. An unknown
// key or term is a blocker, because it may restrict access. A key that is not
// applied is in Result.Ignored or Result.Findings, and neither holds a secret. A finding that
// concerns security, access or data is a blocker. Understudy's own settings are never replaced.
//
// Not guaranteed: that the translated settings are valid. Package config checks them like any
// others.
//
// Concurrency: Translate may be called from any goroutine. A Result does not change afterwards.
package rabbitkeys
