package core

import (
	"crypto/sha256"
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/system"
	"github.com/understudy-mq/understudy/internal/feature"
)

// systemTables is embedded under this name, so that a View has the tables' reads, but no exported field.
type systemTables = system.Tables

// systemRow makes an object of a row of the system group.
type systemRow struct {
	meta
	row system.Row
}

func (r *systemRow) key(dst []byte) []byte { return r.row.AppendKey(dst) }
func (r *systemRow) code(c *codec.Coder)   { r.row.Code(c) }

func (m *Machine) systemEditor() system.Editor {
	return system.Editor{Tables: &m.systemTables, Journal: systemJournal{m}, Level: m.header.Level, TombstonesMax: m.bounds.tombstones}
}

// applySystem applies a command of the system group, and returns false for any other.
func (m *Machine) applySystem(cmd entry.Command) bool {
	editor := m.systemEditor()
	return editor.Apply(cmd)
}

// loadSystem loads a row of the system group, and returns false for any other.
func (m *Machine) loadSystem(t codec.Table, c *codec.Coder) bool {
	row := system.Load(&m.systemTables, t, c)
	if row != nil {
		m.systemRows[row] = &systemRow{meta{stored: true}, row}
	}
	return row != nil
}

// systemJournal implements system.Journal.
type systemJournal struct{ m *Machine }

func (j systemJournal) Changed(row system.Row) {
	if j.m.systemRows[row] == nil {
		j.m.systemRows[row] = &systemRow{row: row}
	}
	j.m.touch(j.m.systemRows[row])
}

func (j systemJournal) Deleted(row system.Row) {
	j.m.systemRows[row].gone = true
	j.m.touch(j.m.systemRows[row])
	delete(j.m.systemRows, row)
}

// Answer emits an effect that every node receives, so that it can invalidate its caches.
func (j systemJournal) Answer(kind entry.Kind, request uint64, outcome system.Outcome, text string) {
	e := Effect{Kind: EffectReply, Command: kind, Request: request, Node: j.m.batch.Node, Text: text}
	switch outcome {
	case system.Created:
		e.Count = 1
	case system.NotFound:
		e.Kind, e.Code = EffectRefused, CodeNotFound
	case system.Refused:
		e.Kind, e.Code = EffectRefused, CodePreconditionFailed
	}
	j.m.fx.List = append(j.m.fx.List, e)
}

// ParameterDeployment is the hidden global parameter with the id that a primary and its standbys share. A restore
// replaces it.
const ParameterDeployment = "\x00deployment"

// Deployment returns the system group's ParameterDeployment. That is "" while any node may be too old to announce it.
func (m *View) Deployment() string {
	if !m.has(feature.DeploymentID) {
		return ""
	}
	return m.Parameter("", ParameterDeployment)
}

// nameDeployment gives a deployment its id. It prefers the vhosts' random ids as the source, so that a standby
// which is promoted without this entry arrives at the same id.
func (m *Machine) nameDeployment() {
	if m.group != 0 || !m.has(feature.DeploymentID) || m.Deployment() != "" {
		return
	}
	source := fmt.Append(nil, m.header.Stamp)
	for _, n := range m.nodes {
		source = fmt.Append(source, " ", n.Nonce)
	}
	lowest := ""
	for _, r := range m.RegisteredVhosts() {
		m.steps++
		if lowest == "" || r.ID < lowest {
			lowest = r.ID
		}
	}
	if lowest != "" {
		source = []byte(lowest)
	}
	sum := sha256.Sum256(source)
	editor := m.systemEditor()
	editor.SetParameter("", ParameterDeployment, fmt.Sprintf("%x", sum[:16]))
}
