package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/lists"
)

// pausedListed is the number of a group's paused queues that are reported.
const pausedListed = 16

// PausedQueue names a queue whose deliveries an operator has paused.
type PausedQueue struct{ Vhost, Queue string }

// setPaused updates the vhost's list of paused queues, which is derived state.
func (v *vhost) setPaused(q *queue, paused bool) {
	at, there := slices.BinarySearchFunc(v.pausedQueues, q.ID, func(x *queue, id uint32) int { return cmp.Compare(x.ID, id) })
	v.pausedQueues = lists.With(v.pausedQueues, q, at, there, paused)
}

// PausedQueues returns at most 16 of the paused queues.
func (m *View) PausedQueues() (list []PausedQueue) {
	for _, v := range m.vhosts {
		if v.hidden() {
			continue
		}
		for _, q := range v.pausedQueues[:min(len(v.pausedQueues), pausedListed-len(list))] {
			list = append(list, PausedQueue{v.Name, q.Name})
		}
	}
	return list
}

func (m *Machine) applyQueuePause(x *entry.QueuePause) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, code, text := h.find(x.Name)
	if code == CodeOK && q.stream != nil {
		code, text = CodeNotImplemented, "a stream cannot be paused: "+q.vhost.named("queue", q.Name)
	}
	if code != CodeOK {
		m.refuse(h, entry.KindQueuePause, code, text)
		return
	}
	if q.Paused != x.Paused {
		q.Paused = x.Paused
		q.vhost.setPaused(q, q.Paused)
		m.touch(q)
		q.wait(&m.context)
	}
	m.replyNamed(h, entry.KindQueuePause, false, q.Name, q.messages(), q.consumers.len())
}
