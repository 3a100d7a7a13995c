package store

// MovedBytes estimates the size of the referenced contents that were moved out of the log. It
// belongs to the apply goroutine.
func (g *Group) MovedBytes() (sum int64) {
	for i := range g.refs.runs {
		if r := &g.refs.runs[i]; r.live > 0 {
			sum += r.bytes * int64(r.live) / int64(r.stored)
		}
	}
	return sum
}
