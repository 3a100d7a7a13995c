package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
)

// CommandID identifies a command in a group's history. It does not depend on the entry's index, so
// it is the same on every replica and on a standby.
type CommandID struct {
	Group, Stamp, Node, Seq, Offset, Kind uint64
}

// String joins the fields with hyphens.
func (id CommandID) String() string {
	return fmt.Sprintf("%d-%d-%d-%d-%d-%d", id.Group, id.Stamp, id.Node, id.Seq, id.Offset, id.Kind)
}

// SkipCommands has skip called before each command; rest begins with that command. A skipped
// command is not applied, and its client is treated as having lost its connection just before it.
// All replicas must skip the same commands.
func (m *Machine) SkipCommands(skip func(id CommandID, rest []byte) bool) { m.skip = skip }

func (m *Machine) commandID() CommandID {
	return CommandID{
		Group: m.group, Stamp: uint64(m.header.Stamp), Node: m.batch.Node, Seq: m.batch.Seq,
		Offset: uint64(m.commandAt), Kind: uint64(m.batch.Commands[m.commandAt]),
	}
}

// skipNext passes over the first command of b. Detaching the session voids its later commands, so
// that neither a transaction nor a large message is applied with a piece missing.
func (m *Machine) skipNext(b []byte) (rest []byte, err error) {
	m.begin()
	cmd, rest, err := m.decode(b)
	if ref, ok := entry.RefOf(cmd); ok && err == nil && !m.fence.Fenced {
		if s := m.sessionOf(&ref); s != nil && s.exact() { // its client would take the command for applied
			m.applySessionClose(&entry.SessionClose{Session: s.ID, Text: "an operator has skipped a command of this connection"})
		}
		m.applyDetach(&entry.Detach{Ref: ref})
	}
	return rest, err
}

// Interrupted describes the command at which Apply panicked. ok is false if no command had begun.
// vhost and user are empty where the command has none.
func (m *Machine) Interrupted() (id CommandID, name, vhost, user string, ok bool) {
	if m.commandAt >= len(m.batch.Commands) {
		return id, "", "", "", false
	}
	cmd, _, _ := entry.Next(m.batch.Commands[m.commandAt:])
	switch x := cmd.(type) {
	case attaching:
		vhost, user = x.Plain().Vhost, x.Plain().User
	case *entry.PolicySet:
		vhost = x.Vhost
	case *entry.PolicyDelete:
		vhost = x.Vhost
	}
	if ref, addressed := entry.RefOf(cmd); addressed {
		s := m.addressed(ref.Session)
		if s != nil {
			vhost, user = s.vhost.Name, s.User
		}
	}
	return m.commandID(), fmt.Sprintf("%T", cmd), vhost, user, true
}
