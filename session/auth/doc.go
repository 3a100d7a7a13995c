// Package auth authenticates clients and authorises their operations. AMQP and the HTTP API use the
// same Authenticator and Registry; the caller extracts the credentials from its protocol.
//
// Guarantees: an empty password never logs in. A LoopbackOnly user logs in only from a loopback
// peer address, whatever the listen address. A refused login reveals no reason to the client and
// always costs a slow hash. Hashes are compared in constant time. Failed attempts are rate-limited
// per source address and per user, in bounded memory. A flood of wrong passwords does not lock a
// user out from an address where they logged in before. New passwords are stored as slow hashes;
// hashes from RabbitMQ's definitions are used as they are. An Access always decides by its
// Registry's latest state, also when it caches. The work of matching a pattern is bounded; a
// pattern that reaches its backtracking limit denies access, and the refusal names the limit. A new
// user does not inherit the permissions of a deleted user of the same name. An external user,
// whose rights come from a token or a directory, gets none from a local user of the same name. The
// Access of an external user decides by the latest state of its Lease.
//
// Not guaranteed: that a user can log in from a new address during such a flood, or that the
// Registry is current. Its owner must update it.
//
// Concurrency: Authenticator, Registry, Lease and Throttle are safe from any goroutine. An Access
// belongs to one goroutine, unless a method says otherwise. For a user with an Authorizer,
// EnterWith and the checks on that goroutine may block; of the methods for any goroutine, only RecheckReads does.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package auth
