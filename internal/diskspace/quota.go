package diskspace

import "time"

const (
	// quotaLifetime is the time after which a quota is forgotten, unless a failure confirms it.
	quotaLifetime = 24 * time.Hour
	// The pause between two probes doubles from probePauseMin up to probePauseMax. It is at most
	// probePauseLow while the quota blocks publishers.
	probePauseMin = time.Second
	probePauseLow = 30 * time.Second
	probePauseMax = time.Hour
)

// quota is a limit that the file system does not report, and that a failed write has revealed.
type quota struct {
	bytes   int64 // the size of the node's files at the failure; 0 if no quota is known
	slack   int64 // by how much the true limit may be higher
	used    int64 // the size of the node's files at the last count
	failed  time.Time
	pause   time.Duration // from failed to the next probe
	probing bool
}

func (q *quota) free() int64 { return max(q.bytes-q.used, 0) }

// Failed declares that a write of the given size has failed for lack of space. If the account had
// room for it, the present size of the node's files becomes the size of the disk.
func (a *Account) Failed(bytes int64) {
	if a == nil {
		return
	}
	r := a.Read()
	if !r.Quota {
		r.Free -= 2 * r.Unit() // files may have been deleted since the failure
	}
	if r.Free <= bytes {
		return
	}
	used, err := a.o.Used()
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil && !a.quota.probing {
		a.quota = quota{bytes: used, slack: bytes + used/16, used: used, failed: time.Now(), pause: probePauseMin}
	}
}

// Recount measures the node's files if a quota is known. It should be called about once a second,
// and after large changes.
func (a *Account) Recount() {
	if a == nil || a.knownQuota().bytes == 0 {
		return
	}
	used, err := a.o.Used()
	a.mu.Lock()
	defer a.mu.Unlock()
	switch q := &a.quota; {
	case err != nil || q.probing:
	case used > q.bytes+q.slack || time.Since(q.failed) > quotaLifetime:
		*q = quota{}
	default:
		q.used = used
	}
}

func (a *Account) knownQuota() quota {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.quota
}

// Probe checks, if that is due, whether a quota still exists. fits must allocate a file, delete it,
// and report whether there was room. A quota is only probed when two thirds of it are needed.
func (a *Account) Probe(fits func(bytes int64) bool) {
	r := a.Read()
	if !r.Quota || r.Room() > r.Total/3 || !a.beginProbe(r.Low()) {
		return
	}
	lifted := fits(r.Free + a.knownQuota().slack)
	a.mu.Lock()
	defer a.mu.Unlock()
	q := &a.quota
	q.probing = false
	q.failed = time.Now()
	q.pause = min(2*q.pause, probePauseMax)
	if lifted {
		*q = quota{}
	}
}

// beginProbe reports whether a probe is due. Failures are then ignored, because it may cause them.
func (a *Account) beginProbe(low bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	q := &a.quota
	if low {
		q.pause = min(q.pause, probePauseLow)
	}
	if q.probing || time.Since(q.failed) < q.pause {
		return false
	}
	q.probing = true
	return true
}
