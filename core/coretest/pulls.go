package coretest

import (
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Content reads a message's record, or a part of a large body, from the log.
func (d *Driver) Content(loc message.Loc, size uint32) []byte {
	return d.entries[loc.Index()][loc.Offset():][:size]
}

// Carry returns the commands that transfer up to limit bytes of messages from this fragment, in
// group `from`, to the one in group `to`. receipt says how much the destination has already
// received.
func (d *Driver) Carry(k core.VhostKey, from, to uint64, receipt core.Receipt, limit int) (commands []entry.Command) {
	messages, _ := d.Machine.InTransit(k, to, math.MaxUint64)
	carriers, contents := core.Carry(messages, from, &receipt, limit)
	for i, x := range carriers {
		x.SetContent(d.Content(contents[i].Loc, contents[i].Size))
		commands = append(commands, x)
	}
	return commands
}

// pullCommands returns the commands of a script's line about pulls. A script has one machine, so
// its fragment plays both ends: messages that leave for group 2 arrive from there.
//
//	pull-offer queue=q count=2   also releases; the flag again is Want.Again, and stale repeats an offer
//	pull-accept                  carries all that is in transit, or with stale the same as last time
func (d *Driver) pullCommands(l line) ([]entry.Command, bool) {
	const peer = 2
	k := core.VhostKey{Name: "/", ID: "v1"}
	switch l.verb {
	case "pull-accept":
		if !l.flag("stale") {
			d.carried = d.Carry(k, peer, peer, d.Machine.Receipt(k, peer), math.MaxInt)
		}
		return d.carried, true
	case "pull-offer":
		supply := d.Machine.Supply(k, "", 0, 0)
		q := d.Machine.GetDemand(k, l.values["queue"]).Queue
		x := &entry.PullOffer{Vhost: supply.Vhost, To: peer, Received: d.Machine.Receipt(k, peer).Received, Offers: supply.Offers[1]}
		if l.flag("stale") {
			x.Offers--
		}
		x.Wants = entry.AppendWant(nil, entry.Want{Origin: q, Destination: q, Count: uint32(l.number("count")), Again: l.flag("again")})
		return []entry.Command{x}, true
	}
	return nil, false
}

// requested returns the commands with each change of a fragmented vhost's topology wrapped in an
// entry.TopologyRequest, as a node would send it.
func (d *Driver) requested(commands []entry.Command) []entry.Command {
	if !d.RequestsTopology {
		return commands
	}
	commands = slices.Clone(commands)
	for i, cmd := range commands {
		ref, _ := entry.RefOf(cmd)
		if v, _ := d.Machine.Vhost(d.Machine.SessionVhost(ref.Session)); v.Fragments != "" && core.ChangesTopology(cmd) {
			commands[i] = &entry.TopologyRequest{VhostID: v.ID, Command: entry.Append(nil, cmd)}
		}
	}
	return commands
}
