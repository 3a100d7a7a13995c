// Package rabbitconf translates the login settings of a rabbitmq.conf: auth_backends, auth_cache,
// auth_http, auth_ldap, auth_oauth2 and management.oauth_*. The result is node settings, and the
// global parameters "oauth2" and "ldap".
//
// Guarantees: every login setting of the file is either carried over, or named with the reason. A
// parameter that the broker would refuse is a blocker. RabbitMQ's LDAP queries are never guessed,
// so the result grants no LDAP user a permission. Only the methods Definitions, Secrets and
// Directory of a Translation return secrets. Translate itself contacts no server.
//
// Not guaranteed: that the servers are reachable, or accept the settings.
//
// Concurrency: Translate may be called from any goroutine.
package rabbitconf
