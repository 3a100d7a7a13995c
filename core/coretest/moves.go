package coretest

import (
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// movesOf encodes the messages of a script line such as "move queue=a to=b 3 4".
func (d *Driver) movesOf(l line) (run []byte) {
	wanted := map[uint64]bool{}
	for _, w := range l.words {
		n, _ := strconv.ParseUint(w, 10, 64)
		wanted[n] = true
	}
	return d.Moves("/", l.values["queue"], l.values["to"], func(x *core.MessageInfo) bool { return wanted[x.Number] })
}

// Moves returns entry.Move.Messages for those messages of a queue that choose selects.
func (d *Driver) Moves(vhost, from, to string, choose func(*core.MessageInfo) bool) (run []byte) {
	list, all, _ := d.Machine.Messages(vhost, from, 0, 1)
	if all > 0 {
		list, _, _ = d.Machine.Messages(vhost, from, 0, all)
	}
	destination, _ := d.Machine.Queue(vhost, to)
	for i := range list {
		x := &list[i]
		if !choose(x) {
			continue
		}
		run = entry.AppendMoved(run, x.Number, x.HeadFor(to, destination.GroupSource(), d.Content(x.Loc, x.Size)))
	}
	letters, _, _ := d.Machine.Holdings(core.HoldingSearch{Vhost: vhost, Queue: from, Delayed: true, Letters: true}, math.MaxInt)
	for _, x := range letters {
		if choose(&x.MessageInfo) {
			head := x.HeadFor(to, destination.GroupSource(), d.Content(x.Loc, x.Size))
			run = entry.AppendMoved(run, core.MoveNumber(x.Number, x.Delay), head)
		}
	}
	return run
}
