// Package s3 tests backup and restore against MinIO, directly and behind a proxy that stalls in the
// middle of a body. Run it with "make interop CLIENT=s3".
//
// The tests run the program that UNDERSTUDY_MINIO names, or else install MinIO from conda-forge
// with micromamba into the user's cache directory. MinIO listens on loopback, with update checks
// and telemetry off.
//
// Guarantees: a pass means that a backup with a multipart upload was restored byte for byte, and
// that a cluster's automatic backup survived the loss of its node and was restored to a chosen
// second.
//
// Not guaranteed: anything about other S3 stores.
//
// Concurrency: the tests run one after the other.
//
// Not a supported API: the package has only tests.
package s3
