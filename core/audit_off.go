//go:build !assertions

package core

// Audit checks the invariants of the state only with the build tag "assertions".
func (m *View) Audit() error { return nil }
