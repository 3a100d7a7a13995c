package streams

// Stamp returns the arrival time, in Unix milliseconds, of the last message that Next has returned.
// It is valid only if that call has reached its limit.
func (r *Reader) Stamp() int64 { return r.stamp }
