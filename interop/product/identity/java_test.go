//go:build interop

package identity

// withJava is true only with the tag interop, because make test installs no Java.
const withJava = true
