package groups

import "github.com/understudy-mq/understudy/core"

// Portion is the number of small items, such as sessions or bindings, that one read of a group's
// state may visit.
const Portion = 1024

// ViewPortions calls read repeatedly, until read has advanced the cursor to the end. The group
// applies entries between the calls. Errors: ErrNoReplica.
func (r *Replica) ViewPortions(read func(m *core.View, at *core.Place)) error {
	for at := (core.Place{}); !at.Ended(); {
		if err := r.view(true, func(m *core.View) { read(m, &at) }); err != nil {
			return err
		}
	}
	return nil
}
