package core

import "slices"

// Counters returns a vhost's counters for each node, in no order, and its dead-letter counts. Node
// 0 has the activity that no client caused.
func (m *View) Counters(vhost string) (list []Counters, deadLettered Buried) {
	traffic, letters := m.Traffic(vhost)
	for i := range traffic {
		c := &traffic[i].Counters
		if at := slices.IndexFunc(list, func(x Counters) bool { return x.Node == c.Node }); at >= 0 {
			list[at].Add(c)
		} else {
			list = append(list, *c)
		}
	}
	return list, letters.Forwarded()
}
