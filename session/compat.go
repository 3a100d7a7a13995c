package session

// Hold calls KeepBack.
//
// Deprecated: Use [Flow.KeepBack].
func (f *Flow) Hold(bytes int) (room bool) { return f.KeepBack(bytes) }
