package entry

// RefOf returns the session on whose behalf cmd was sent, and reports whether there is one.
func RefOf(cmd Command) (Ref, bool) {
	if x, ok := cmd.(interface{ ref() Ref }); ok {
		return x.ref(), true
	}
	return Ref{}, false
}

func (r *Ref) ref() Ref { return *r }
