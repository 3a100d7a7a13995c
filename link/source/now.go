package source

import "time"

// now returns the time by which backups are dated: the earliest cluster time of the groups, or else
// the wall clock. With a wall clock that is ahead, a backup would claim to cover times whose
// entries it lacks, and a restore would stop reading too early.
func (s *Server) now() time.Time {
	var earliest time.Time
	for _, log := range s.o.CurrentLogs() {
		if clock, ok := log.(interface{ Now() time.Time }); ok {
			if t := clock.Now(); earliest.IsZero() || t.Before(earliest) {
				earliest = t
			}
		}
	}
	if earliest.IsZero() {
		return time.Now()
	}
	return earliest
}
