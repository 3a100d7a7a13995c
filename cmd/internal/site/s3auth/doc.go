// Package s3auth finds the S3 credentials that a host provides, for backups and for the witness.
//
// Guarantees: the instance metadata service is contacted only with Options.InstanceRole, and the
// token and container services only if their AWS variables are set. Temporary credentials are
// renewed in the background, at their first use after half of their life. They stay in use until
// they expire if the renewal is slow or fails. A renewal outlives the request that started it.
//
// Not guaranteed: that the store accepts the credentials.
//
// Concurrency: the returned credentials are safe from any goroutine.
package s3auth
