package auth

// Generation returns Version.
//
// Deprecated: Use [Registry.Version].
func (r *Registry) Generation() uint64 { return r.Version() }
