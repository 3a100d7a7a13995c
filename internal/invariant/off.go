//go:build !assertions

package invariant

// Enabled reports whether costly assertions run, and a broken one panics.
const Enabled = false
