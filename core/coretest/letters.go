package coretest

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// Letters returns the LetterRead commands that the leader would propose for up to limit waiting
// dead letters.
func (d *Driver) Letters(limit int) (cmds []entry.Command) {
	for _, x := range d.Machine.Unread(limit) {
		cmds = append(cmds, x.Read(d.entries[x.Loc.Index()][x.Loc.Offset():][:x.Size]))
	}
	return cmds
}

// readLetters supplies the records of all waiting dead letters, as the leader would, and prints the
// effects.
func (d *Driver) readLetters() string {
	var out strings.Builder
	for cmds := d.Letters(1000); len(cmds) > 0; cmds = d.Letters(1000) {
		d.interrupt()
		out.WriteString(d.print(d.Control(cmds...)))
	}
	return out.String()
}
