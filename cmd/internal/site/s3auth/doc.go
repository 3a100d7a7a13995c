// Package s3auth finds the S3 credentials that a host provides, for backups and for the witness.
//
// Guarantees: the instance metadata service is contacted only with Options.InstanceRole, and the
// token and container services only if their AWS variables are set. Temporary credentials are
// renewed before they expire, and stay in use until then if the renewal fails.
//
// Not guaranteed: that the store accepts the credentials.
//
// Concurrency: the returned credentials are safe from any goroutine.
package s3auth
