//go:build interop

package identity

// withJava is true only with the tag interop, because make ci installs no Java.
const withJava = true
