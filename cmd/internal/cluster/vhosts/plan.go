package vhosts

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// Step is a command that a group lacks.
type Step struct {
	Group   uint64
	Command entry.Command
}

// Plan lists what is to be done. known is what the system group has registered and buried; held is
// what data groups hold, of those whose state is known: no step is about another one.
func Plan(system uint64, known []core.RegisteredVhost, held map[uint64][]core.HeldVhost) []Step {
	var steps []Step
	byID := make(map[string]core.RegisteredVhost, len(known))
	for _, v := range known {
		byID[v.ID] = v
	}
	type place struct {
		id    string
		group uint64
	}
	as := make(map[place]core.HeldVhost)
	for _, group := range slices.Sorted(maps.Keys(held)) {
		for _, h := range held[group] {
			v, ok := byID[h.ID]
			switch {
			case !ok:
				steps = append(steps, Step{system, found(h, group)})
			case v.Buried:
				steps = append(steps, Step{group, &entry.VhostDelete{ID: h.ID}})
			default:
				as[place{h.ID, group}] = h
			}
		}
	}
	for _, v := range known {
		for _, group := range v.Groups() {
			if _, is := held[group]; is && !v.Buried && !v.Relocation.Moving && as[place{v.ID, group}] != Held(v) {
				steps = append(steps, Step{group, Create(v)})
			}
		}
	}
	return steps
}

// found returns the command that registers a vhost, or all its fragments, of which a group has one.
func found(h core.HeldVhost, group uint64) entry.Command {
	cmd := entry.VhostFound{ID: h.ID, Name: h.Name, QueueType: h.QueueType, Group: group}
	if h.Fragments == "" {
		return &cmd
	}
	cmd.Group = h.Fragments.Groups()[0]
	return &entry.FragmentedFound{VhostFound: cmd, Fragments: h.Fragments}
}

// Held is how a registered vhost's group is to hold it.
func Held(v core.RegisteredVhost) core.HeldVhost {
	return core.HeldVhost{ID: v.ID, Name: v.Name, QueueType: v.QueueType, Fragments: v.Fragments}
}

// Create has a registered vhost's group hold it.
func Create(v core.RegisteredVhost) entry.Command {
	cmd := entry.VhostCreate{ID: v.ID, Name: v.Name, QueueType: v.QueueType}
	if v.Fragments != "" {
		return &entry.FragmentCreate{VhostCreate: cmd, Fragments: v.Fragments}
	}
	return &cmd
}
