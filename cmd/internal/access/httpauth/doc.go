// Package httpauth is the login backend for an HTTP service that decides logins and permissions. It
// sends the requests of RabbitMQ's plugin rabbitmq_auth_backend_http.
//
// Guarantees: only the response "allow" with status 200 or 201 grants anything. Requests are
// bounded in number and time, and responses in size. Logins and permission checks have separate
// limits, so a flood of logins delays no connected client. The cache is bounded, and has no
// password. No error or log line quotes a request or a response. A redirect never leaves the
// configured server. A request that the service rejects for its content changes neither Failure nor
// LoginsHang.
//
// Not guaranteed: that a revocation applies before cached decisions expire.
//
// Concurrency: a Backend is safe from any goroutine. No lock is held during a request.
package httpauth
