package core

// roomAfter subtracts the cost of deleting the queue from room, the remaining work budget. Only the
// sign of a negative result is the same on every replica.
func (q *queue) roomAfter(room int) int {
	if q.owesLetters() { // only shrinkQueue sends them
		return -1
	}
	room -= (1+q.consumers.len()+q.droppable())*stepsItem + q.notes.Len()*stepsVisit
	return roomAfter(room, q.bindings)
}

// droppable returns the number of delayed messages that a purge or deletion of the queue drops.
func (q *queue) droppable() int {
	if q.vhost.Deleted {
		return q.delayed.len()
	}
	return q.delayed.len() - int(q.unread+q.inTransit)
}

// deleteQueueLater defers a queue's deletion to later Ticks if it exceeds the work budget, and
// reports whether it did.
func (m *Machine) deleteQueueLater(q *queue) bool {
	if q.roomAfter(m.teardownRoom(q.vhost)) >= 0 {
		return false
	}
	if m.observer != nil {
		m.observer.deleting(q)
	}
	m.addTask(q.vhost, task{Kind: taskDeleteQueue, Subject: uint64(q.ID)}, nil)
	return true
}

// purgeDelayed drops a purged queue's delayed messages, at once or, if they are many, in later
// Ticks.
func (m *Machine) purgeDelayed(q *queue) (n int) {
	if n = q.droppable(); n*stepsItem <= m.teardownRoom(q.vhost) {
		return m.dropDelayed(q)
	}
	m.addTask(q.vhost, task{Kind: taskPurgeQueue, Subject: uint64(q.ID)}, nil)
	return n
}

func (m *Machine) resumeQueueTask(q *queue, t *task) (done bool) {
	if t.Kind == taskPurgeQueue {
		if done = m.dropDelayedSlice(q, t); done {
			m.dropDelayed(q)
			m.clearQueue(q) // some delays may have ended since the purge began
		}
		return done
	}
	if !t.Begun {
		m.steps += len(q.bindings) * stepsOrder
	}
	if done = m.shrinkQueue(q, t); done {
		m.deleteQueue(q)
	}
	return done
}

// shrinkQueue removes as many of a queue's dependent objects as the work budget allows, and reports
// whether the rest can be deleted with the queue.
func (m *Machine) shrinkQueue(q *queue, t *task) (small bool) {
	return m.sendOwedLetters(q) && m.unbindSlice(q.vhost, q, q.bindings, nil) && m.cancelSlice(q) &&
		m.dropDelayedSlice(q, t) && m.dropNotesSlice(q) && !m.sliceSpent()
}

// cancelSlice cancels the newest consumers of a queue that is being deleted, and reports whether
// the rest can be cancelled at once.
func (m *Machine) cancelSlice(q *queue) (few bool) {
	for q.consumers.len() > m.batchItems() {
		if m.sliceSpent() {
			return false
		}
		c := q.consumers.newest()
		c.tellCancelled(&m.context)
		m.removeConsumer(c)
		if q.Active == c.Number { // make the oldest consumer active: it is removed last, so this happens only once
			q.Active = q.consumers.oldest().Number
		}
		h := c.channel
		m.steps += (len(h.consumers) - searchConsumer(h.consumers, c.Number)) / pointersMoved
		h.consumers = without(h.consumers, c)
	}
	return true
}

// dropDelayedSlice reports whether a queue's delayed messages are few enough to drop at once, and
// otherwise drops some. It walks the vhost's list, because the order of the queue's differs between
// replicas.
func (m *Machine) dropDelayedSlice(q *queue, t *task) (few bool) {
	if q.droppable() <= m.batchItems() {
		return true
	}
	var batch []uint64
	rest := q.vhost.delayed.idsAfter(max(t.Cursor, 1) - 1)
	t.Cursor = 0
	for id, x := range rest {
		if x != nil && x.gone {
			continue
		}
		if m.steps+len(batch)*stepsItem >= m.budget.slice {
			t.Cursor = id
			break
		}
		m.steps += stepsVisit
		if q.delayed.packed.Get(id) != nil || (x != nil && x.Queue == q.ID && x.droppable()) {
			batch = append(batch, id)
		}
	}
	for _, id := range batch {
		m.dropOneDelayed(q, m.openDelayed(q.vhost, id))
	}
	return false
}

// dropNotesSlice reports whether a queue's records of message expiry and size are few enough to be
// deleted with it, and otherwise drops some.
func (m *Machine) dropNotesSlice(q *queue) (few bool) {
	if q.notes.Len()*stepsVisit <= m.budget.slice/4 {
		return true
	}
	m.clearQueue(q) // the queue's byte count and deadline depend on the notes of ready messages
	q.dissolveGroups(&m.context)
	for q.notes.Len() > 0 && !m.sliceSpent() {
		note := q.notes.Pop(&m.queuePool)
		m.fingerprint -= noteHash(q, &note)
		m.steps += 2 * stepsVisit
	}
	return false
}

// deleteExchangeLater defers an exchange's deletion to later Ticks if it exceeds the work budget,
// and reports whether it did.
func (m *Machine) deleteExchangeLater(v *vhost, x *exchange) bool {
	if roomAfter(m.teardownRoom(v), x.from, x.to) >= 0 {
		return false
	}
	m.addTask(v, task{Kind: taskDeleteExchange}, []byte(x.Name))
	return true
}

func (m *Machine) deleteExchangeSlice(v *vhost, x *exchange, t *task) (done bool) {
	if !t.Begun {
		m.steps += (len(x.from) + len(x.to)) * stepsOrder
	}
	if done = m.unbindSlice(v, x, x.to, x.from); done {
		m.deleteExchange(v, x)
	}
	return done
}
