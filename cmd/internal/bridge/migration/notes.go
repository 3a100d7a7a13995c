package migration

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// noteLifetime is how long a note is shown, and so how long a refused declaration is not repeated.
	noteLifetime = 30 * time.Second
	notesMax     = 10_000
)

// notes say what a migration has recently been unable to carry.
type notes struct {
	mu        sync.Mutex
	bySubject map[any]note
}

type note struct {
	text  string
	until time.Time
}

// add sets the note about a subject, which is any comparable value.
func (n *notes) add(subject any, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.bySubject == nil {
		n.bySubject = map[any]note{}
	}
	if _, known := n.bySubject[subject]; known || len(n.bySubject) < notesMax {
		n.bySubject[subject] = note{text, time.Now().Add(noteLifetime)}
	}
}

// about returns the note about a subject, and whether it is still current.
func (n *notes) about(subject any) (text string, current bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	found := n.bySubject[subject]
	return found.text, time.Now().Before(found.until)
}

// list removes the notes that had ended by a given time, and returns the others.
func (n *notes) list(now time.Time) (texts []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.bySubject, func(_ any, x note) bool { return now.After(x.until) })
	for _, x := range n.bySubject {
		texts = append(texts, x.text)
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}
