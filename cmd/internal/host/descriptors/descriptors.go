package descriptors

const (
	storeMax = 1000 // what the store's library takes unless it is told otherwise
	storeMin = 74   // it takes as many whatever it is told
	adminMax = 1024
	peersMax = 1024
	linkMax  = 256
	fewFiles = 64 // listeners, locks, calls to others, files that are open for a moment
)

// Shares are parts of a limit of open files.
type Shares struct {
	Store, Admin, Peers, Link int
	rest                      int // for clients and the log
	limit                     int
}

// Of shares out a limit of open files; 0 stands for one that is not known, and takes nothing away.
func Of(limit int) Shares {
	if limit == 0 {
		limit = 1 << 30
	}
	s := Shares{
		Store: max(storeMin, min(storeMax, limit/8)),
		Admin: max(1, min(adminMax, limit/16)),
		Peers: max(1, min(peersMax, limit/16)),
		Link:  max(1, min(linkMax, limit/32)),
		limit: limit,
	}
	growth := limit / 16 // what the log may open while no client goes
	s.rest = limit - s.Store - s.Admin - s.Peers - s.Link - fewFiles - growth
	return s
}

// Clients is how many clients may be connected while the log has some files open. A few may always:
// with a limit as low as that, the log and the store have as a rule less open than they might.
func (s Shares) Clients(logFiles int) int { return max(s.rest-logFiles, s.limit/16, 1) }
