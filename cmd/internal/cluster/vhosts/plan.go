package vhosts

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// Step is a command that must be proposed in a group.
type Step struct {
	Group   uint64
	Command entry.Command
}

// Plan returns the commands that make the groups agree on the vhosts. known lists the system
// group's vhosts and tombstones. held lists the vhosts of each data group whose state is known; the
// plan leaves out all other data groups.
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
	elsewhere := map[string]bool{} // the vhosts that are held by a group that is not theirs
	for _, group := range slices.Sorted(maps.Keys(held)) {
		for _, h := range held[group] {
			v, ok := byID[h.ID]
			switch {
			case !ok:
				steps = append(steps, Step{system, found(h, group)})
			case v.Deleted:
				steps = append(steps, Step{group, &entry.VhostDelete{ID: h.ID}})
			case h.Restoring && !v.Restored:
				steps = append(steps, Step{system, &entry.Parameter{Vhost: v.ID, Name: core.ParameterRestored, Value: "true"}})
			case h.Restoring:
			default:
				as[place{h.ID, group}] = h
				elsewhere[h.ID] = elsewhere[h.ID] || !slices.Contains(v.Groups(), group)
			}
		}
	}
	for _, v := range known {
		moved := v.Relocation.Record != "" || elsewhere[v.ID]
		for _, group := range v.Groups() {
			if _, exists := as[place{v.ID, group}]; (moved || v.Restored) && !exists {
				continue // an empty vhost would hide the loss of its data
			}
			if _, is := held[group]; is && !v.Deleted && !v.Relocation.Moving && as[place{v.ID, group}] != Held(v) {
				steps = append(steps, Step{group, Create(v)})
			}
		}
	}
	return steps
}

// found returns the command that registers a vhost which exists in a data group, but is unknown to
// the system group. It includes all fragments of a fragmented vhost.
func found(h core.HeldVhost, group uint64) entry.Command {
	cmd := entry.VhostFound{ID: h.ID, Name: h.Name, QueueType: h.QueueType, Group: group}
	if h.Fragments == "" {
		return &cmd
	}
	cmd.Group = h.Fragments.Groups()[0]
	return &entry.FragmentedFound{VhostFound: cmd, Fragments: h.Fragments}
}

// Held returns the record that a data group should have for a registered vhost.
func Held(v core.RegisteredVhost) core.HeldVhost {
	return core.HeldVhost{ID: v.ID, Name: v.Name, QueueType: v.QueueType, Fragments: v.Fragments}
}

// Create returns the command that creates a registered vhost in its data group.
func Create(v core.RegisteredVhost) entry.Command {
	cmd := entry.VhostCreate{ID: v.ID, Name: v.Name, QueueType: v.QueueType}
	if v.Fragments != "" {
		return &entry.FragmentCreate{VhostCreate: cmd, Fragments: v.Fragments}
	}
	return &cmd
}
