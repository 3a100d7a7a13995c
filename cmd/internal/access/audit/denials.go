package audit

import (
	"sync"
	"time"
)

// denialsMax limits the denials that are recorded for one principal in a minute.
const denialsMax = 600

// denials keeps one user's refused requests from filling the log and the disk. It is safe from any
// goroutine.
type denials struct {
	mu          sync.Mutex
	since       time.Time
	byPrincipal map[string]int
}

// admit counts a denial, and reports whether it is to be recorded. It marks the last one that is.
func (d *denials) admit(e *Event) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.since) >= time.Minute {
		d.since = time.Now()
		d.byPrincipal = map[string]int{}
	}
	principal := e.principal()
	d.byPrincipal[principal]++
	if d.byPrincipal[principal] == denialsMax {
		e.Text = "[further denials of this user are omitted for up to a minute] " + e.Text
	}
	return d.byPrincipal[principal] <= denialsMax
}
