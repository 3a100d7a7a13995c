package core

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// Witnessed adds a test side table to a constructor's state machines. Every message with side data
// gets a row that names the originally published message, so a test can check that side rows follow
// their messages.
func Witnessed(make func(group uint64) *Machine) func(group uint64) *Machine {
	return func(group uint64) *Machine {
		m := make(group)
		m.sides = append(slices.Clip(m.sides), flagged{flagSideData, witnesses{}})
		return m
	}
}

// tableWitness is the number of the table that only this test adds. No real table has it.
const tableWitness codec.Table = 255

type witnessRow struct {
	sideRow
	Origin uint64 // number of the message that was published
}

type witness struct {
	meta
	witnessRow
	at int
}

func (t *witness) side() (*sideRow, *int) { return &t.sideRow, &t.at }
func (t *witness) key(dst []byte) []byte {
	return codec.Key(dst, tableWitness, uint64(t.Vhost), t.Number)
}
func (t *witnessRow) code(c *codec.Coder) {
	t.codeSide(c)
	c.U64(&t.Origin)
}

// witnesses is a test-only table that records, by vhost, the published message from which each
// message derives.
type witnesses map[*vhost]*sideRows[*witness]

func (w witnesses) rows(v *vhost) *sideRows[*witness] {
	if w[v] == nil {
		w[v] = &sideRows[*witness]{}
	}
	return w[v]
}

func (w witnesses) lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool {
	origin := cmp.Or(x.of, number)
	if from := w.rows(v).of[x.of]; from != nil {
		origin = from.Origin
	}
	m.touch(w.rows(v).add(&witness{witnessRow: witnessRow{sideRow{v.Vhost, number, refs}, origin}}))
	return true
}

func (w witnesses) find(v *vhost, number uint64) sideObject { return w.rows(v).find(number) }

func (w witnesses) drop(m *Machine, v *vhost, number uint64) { w.rows(v).drop(m, number) }

func (w witnesses) each(v *vhost, visit func(object)) { visitAll(w.rows(v).list, visit) }

func (w witnesses) load(m *Machine, t codec.Table, c *codec.Coder) bool {
	if t != tableWitness {
		return false
	}
	x := &witness{meta: meta{stored: true}}
	x.code(c)
	if v := m.vhostOf(c, x.Vhost); v != nil {
		w.rows(v).add(x)
	}
	return true
}

// AuditWitnesses checks that the test's per-message rows name the same original publish for two
// messages exactly if the messages share a record.
func AuditWitnesses(m *Machine) (messages int, err error) {
	w := m.sides[len(m.sides)-1].sideTable.(witnesses)
	var wrong []error
	for _, v := range m.vhosts {
		origins, records := map[uint64]uint64{}, map[uint64]uint64{}
		look := func(r ready.Ref) {
			x := w.rows(v).of[r.Number]
			if x == nil {
				if r.Flags&(flagInPieces|flagSideData) != 0 {
					wrong = append(wrong, fmt.Errorf("#%d has lost its witness", r.Number))
				}
				return
			}
			messages++
			a := v.annotationsOf(r.Number)
			waited := a != nil && a.Waited // its delay has given it a new origin, unlike the copies that were not delayed
			if (!waited && cmp.Or(origins[r.Loc], x.Origin) != x.Origin) || cmp.Or(records[x.Origin], r.Loc) != r.Loc {
				wrong = append(wrong, fmt.Errorf("#%d has the witness of #%d", r.Number, x.Origin))
			}
			records[x.Origin] = r.Loc
			if !waited {
				origins[r.Loc] = x.Origin
			}
		}
		v.eachReference(look)
	}
	return messages, errors.Join(wrong...)
}

func TestADerivedMessageInheritsSideRows(t *testing.T) {
	m := populated(t)
	v := m.vhosts[0]
	big, annotated := v.contents.list[0], v.annotations.list[0]
	for of, flag := range map[uint64]uint32{big.Number: flagInPieces, annotated.Number: flagSideData} {
		r := ready.Ref{Number: 1000 + of}
		m.putSideData(v, &r, 2, sideData{of: of})
		if r.Flags != flag {
			t.Errorf("flags are %b, want %b", r.Flags, flag)
		}
	}
	if x := v.contents.of[1000+big.Number]; x.Refs != 2 || !slices.Equal(x.Parts, big.Parts) {
		t.Errorf("the content is %+v, want that of %+v", x.contentRow, big.contentRow)
	}
	if x := v.annotationsOf(1000 + annotated.Number); x.Refs != 2 || !x.Equal(annotated.Data) {
		t.Errorf("the annotations are %+v, want those of %+v", x.Data, annotated.Data)
	}
}
