// Package s3 tests backup and restore against MinIO, directly and behind a proxy that stalls in the
// middle of a body. Run it with "make interop CLIENT=s3".
//
// The tests run the program that UNDERSTUDY_MINIO names, or else install MinIO from conda-forge with
// micromamba into the user's cache directory. MinIO listens on loopback and contacts no other host.
package s3
