package descriptors

import "cmp"

const (
	storeMax = 1000 // Pebble's default for open files
	storeMin = 74   // Pebble uses at least this many, whatever its setting
	adminMax = 1024
	peersMax = 1024
	linkMax  = 256
	fewFiles = 64 // for listeners, locks, outgoing connections and briefly opened files
)

// Shares divides the limit on open files among a node's components.
type Shares struct {
	Store, Admin, Peers, Link int
	rest                      int // for clients and the log
	limit                     int
}

// Of divides a limit on open files. 0 means that the limit is unknown, and is treated as unlimited.
func Of(limit int) Shares {
	limit = cmp.Or(limit, 1<<30)
	s := Shares{
		Store: max(storeMin, min(storeMax, limit/8)),
		Admin: max(1, min(adminMax, limit/16)),
		Peers: max(1, min(peersMax, limit/16)),
		Link:  max(1, min(linkMax, limit/32)),
		limit: limit,
	}
	growth := limit / 16 // reserved so that the log can grow while all clients stay connected
	s.rest = limit - s.Store - s.Admin - s.Peers - s.Link - fewFiles - growth
	return s
}

// Clients returns how many clients may be connected while the log has logFiles open. It always
// allows a few: under a very low limit, the log and the store usually need less than their shares.
func (s Shares) Clients(logFiles int) int { return max(s.rest-logFiles, s.limit/16, 1) }
