package core

import (
	"cmp"
	"slices"
)

// pausedListed is the number of a group's paused queues that are reported.
const pausedListed = 16

// PausedQueue names a queue whose deliveries an operator has paused.
type PausedQueue struct{ Vhost, Queue string }

// setPaused updates the vhost's list of paused queues, which is derived state.
func (v *vhost) setPaused(q *queue, paused bool) {
	at, there := slices.BinarySearchFunc(v.pausedQueues, q.ID, func(x *queue, id uint32) int { return cmp.Compare(x.ID, id) })
	v.pausedQueues = withElement(v.pausedQueues, q, at, there, paused)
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
