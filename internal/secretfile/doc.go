// Package secretfile reads the files that hold tokens, passwords and the logins at other services.
//
// Guarantees: every encoding that textfile accepts gives the same secret. Blank lines are never secrets, and
// lines that begin with # are never tokens or logins. No error quotes the file.
//
// Not guaranteed: that a secret is long enough, or what its writer meant. Quotes and comments are part of a
// token or a password, because both sides must agree on it, and either may run an older version.
//
// Concurrency: pure functions.
package secretfile
