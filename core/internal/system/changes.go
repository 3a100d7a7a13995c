package system

// Change names what one edit has touched. The changes of the tables form a list, which only its readers keep alive.
// It is not stored, and no command reads it.
type Change struct {
	// User is set for a user or its permission. Vhost is then the permission's vhost, by name.
	User, Vhost string
	// VhostID is set for a registered vhost or its parameter.
	VhostID string

	next *Change
}

// ChangesAfter returns the changes that follow one, and the last of them to continue from. complete is false if seen is
// not a change of these tables, as after a snapshot. Anything may then have changed.
func (t *Tables) ChangesAfter(seen *Change) (changes []Change, last *Change, complete bool) {
	for ; seen != nil && seen.next != nil; seen = seen.next {
		changes = append(changes, *seen.next)
	}
	return changes, t.lastChange, seen != nil && seen == t.lastChange
}

// Changed passes a new or changed row to the Journal and to the list of changes.
func (e *Editor) Changed(r Row) {
	e.note(r)
	e.Journal.Changed(r)
}

// Deleted passes a deleted row to the Journal and to the list of changes.
func (e *Editor) Deleted(r Row) {
	e.note(r)
	e.Journal.Deleted(r)
}

func (t *Tables) note(r Row) {
	var c Change
	switch r := r.(type) {
	case *user:
		c.User = r.Name
	case *permission:
		c.User, c.Vhost = r.User, r.Vhost
	case *topicPermission:
		c.User, c.Vhost = r.User, r.Vhost
	case *registered:
		c.VhostID = r.ID
	case *parameter:
		c.VhostID = r.Vhost
	}
	if c == (Change{}) {
		return
	}
	if t.lastChange != nil {
		t.lastChange.next = &c
	}
	t.lastChange = &c
}
