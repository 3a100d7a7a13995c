// Package annotation holds what the broker adds to a message, whose content never changes: the keys for routing
// it again, and its history as a dead letter. Render writes that into the record that a client receives.
//
// Guarantees: a Data is immutable once it is stored, so messages share equal ones, and each change returns a
// new one. Render writes x-death and the related headers as RabbitMQ does, and always removes BCC.
//
// Not guaranteed: that a client sees every death. The oldest are left out if there are many.
//
// Concurrency: a stored Data or Shown may be read from any goroutine. A Sharing belongs to one at a time.
package annotation
