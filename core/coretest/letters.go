package coretest

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// Letters are what the leader's node answers where dead letters wait for a reader, of the first of
// them.
func (d *Driver) Letters(limit int) (cmds []entry.Command) {
	for _, x := range d.Machine.Unread(limit) {
		cmds = append(cmds, x.Read(d.entries[x.Loc.Index()][x.Loc.Offset():][:x.Size]))
	}
	return cmds
}

// readLetters plays the leader's node in scripts.
func (d *Driver) readLetters() string {
	var out strings.Builder
	for cmds := d.Letters(1000); len(cmds) > 0; cmds = d.Letters(1000) {
		d.interrupt()
		out.WriteString(d.print(d.Control(cmds...)))
	}
	return out.String()
}
