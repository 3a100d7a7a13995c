//go:build !interop

package identity

const withJava = false
