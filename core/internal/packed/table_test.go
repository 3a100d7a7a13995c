package packed

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func anyNumber(random *rand.Rand) uint64 {
	if random.IntN(20) == 0 {
		return -random.Uint64N(3)
	}
	return random.Uint64() >> random.IntN(65)
}

func TestRecordsBehaveAsASlice(t *testing.T) {
	const fields = 3
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		record := func() []uint64 { return []uint64{anyNumber(random), 1000 + random.Uint64N(9), anyNumber(random)} }
		want := record()
		r := Pack(want, fields)
		for range 60 {
			i := random.IntN(r.Len())
			switch x := record(); random.IntN(5) {
			case 0:
				r = Pack(want, fields)
			case 1:
				r.Set(i, 2, x[2])
				want[i*fields+2] = x[2]
			case 2:
				if r.Len() > 1 {
					r.Delete(i)
					want = slices.Delete(want, i*fields, (i+1)*fields)
				}
			default:
				r.Insert(i, x)
				want = slices.Insert(want, i*fields, x...)
			}
			if got := r.Unpack(nil); !slices.Equal(got, want) {
				t.Fatalf("seed %d: the records are %v, want %v", seed, got, want)
			}
		}
	}
}

// model drives a table and a sorted slice alike.
type model struct {
	*testing.T
	random  *rand.Rand
	table   *Table
	rows    []*Row
	used    map[uint64]bool
	highest uint64
	batches map[uint64][]byte
}

func (m *model) add(number uint64) {
	if m.used[number] {
		return
	}
	m.used[number] = true
	m.highest = max(m.highest, number)
	r := &Row{Number: number, Values: [valuesMax]uint64{1}, Batched: m.table.ranking == nil && m.random.IntN(8) > 0}
	if !r.Batched {
		r.Values[1] = m.random.Uint64N(500)
	}
	r.Texts[0] = bytes.Repeat([]byte("key"), m.random.IntN(5))
	r.Texts[1] = fmt.Appendf(nil, "%300d and %x", number/3, number/2*0x9e3779b97f4a7c15)
	if !m.table.Add(r) || m.table.Add(r) {
		m.Fatalf("row %d was not added exactly once", number)
	}
	at, _ := slices.BinarySearchFunc(m.rows, number, func(r *Row, n uint64) int { return cmp.Compare(r.Number, n) })
	m.rows = slices.Insert(m.rows, at, r)
}

func (m *model) remove(i int) {
	m.table.Remove(m.rows[i].Number)
	if m.table.Get(m.rows[i].Number) != nil {
		m.Fatalf("row %d is still there", m.rows[i].Number)
	}
	m.rows = Without(m.rows, i)
}

func (m *model) save() (puts int) {
	m.table.Save(func(after uint64, batch []byte) {
		m.batches[after] = slices.Clone(batch)
		puts++
	}, func(after uint64) { delete(m.batches, after) })
	return puts
}

func (m *model) reload() {
	m.save()
	m.table = NewTable(rankValues)
	afters := slices.Sorted(maps.Keys(m.batches))
	for _, r := range m.rows {
		for ; len(afters) > 0 && afters[0] < r.Number; afters = afters[1:] {
			if !m.table.Load(afters[0], m.batches[afters[0]], func(*Row) bool { return true }) {
				m.Fatalf("batch %d is refused", afters[0])
			}
		}
		if !r.Batched {
			m.table.Add(r)
		}
	}
	for _, r := range m.rows {
		m.table.Use(r.Number)
	}
	m.table.DropUnused()
}

func (m *model) compare() {
	last := uint64(0)
	for _, want := range m.rows {
		got := m.table.After(last)
		if got.Number != want.Number || got.Values != want.Values || !slices.EqualFunc(got.Texts[:], want.Texts[:], bytes.Equal) {
			m.Fatalf("the row after %d is %v, want %v", last, got, want)
		}
		last = want.Number
	}
	if m.table.After(last) != nil || m.table.Len() != len(m.rows) || m.table.Last() != last {
		m.Fatalf("the table has %d rows up to %d, want %d up to %d", m.table.Len(), m.table.Last(), len(m.rows), last)
	}
	if m.table.ranking != nil && len(m.rows) > 0 {
		want := slices.MinFunc(m.rows, func(a, b *Row) int { return slices.Compare(a.Values[:], b.Values[:]) })
		if _, got := m.table.Lowest(); got != want.Number {
			m.Fatalf("the lowest row is %d, want %d", got, want.Number)
		}
	}
}

func (m *model) change(kind int) {
	switch {
	case kind < 2 || len(m.rows) == 0:
		m.add(m.highest + 1 + m.random.Uint64N(5))
	case kind == 2:
		m.add(1 + m.random.Uint64N(m.highest))
	case kind == 3:
		m.remove(0)
	case kind == 4 && m.table.ranking != nil:
		r := m.rows[m.random.IntN(len(m.rows))]
		r.Values[1] = m.random.Uint64N(1000)
		m.table.Set(r.Number, 1, r.Values[1])
	default:
		m.remove(m.random.IntN(len(m.rows)))
	}
}

func newModel(t *testing.T, seed uint64, table *Table) *model {
	return &model{T: t, random: rand.New(rand.NewPCG(seed, 0)), table: table, used: map[uint64]bool{}, batches: map[uint64][]byte{}}
}

func TestATableBehavesAsASortedSlice(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newModel(t, seed, []func(int) *Table{NewTable, NewRankedTable}[seed%2](rankValues))
			for range 50 {
				kind := m.random.IntN(6)
				for range 1 + m.random.IntN(2000)>>m.random.IntN(4) {
					m.change(kind)
				}
				if m.table.ranking == nil && m.random.IntN(3) == 0 {
					m.reload()
				}
				m.compare()
			}
			for len(m.rows) > 0 {
				m.remove(0)
			}
			m.save()
			if terms := m.table.dictionaries[0].bytes + m.table.dictionaries[1].bytes; len(m.batches)+len(m.table.blocks)+terms > 0 {
				t.Errorf("an empty table has %d batches, %d blocks and %d bytes of terms", len(m.batches), len(m.table.blocks), terms)
			}
		})
	}
}

func TestScatteredRemovalsRewriteNoBatchAndSparseBlocksAreJoined(t *testing.T) {
	m := newModel(t, 1, NewTable(rankValues))
	for number := range uint64(20 * blockRowsMax) {
		m.add(number + 1)
	}
	m.save()
	for i := 0; i < len(m.rows); i += 100 {
		m.remove(i)
	}
	if puts := m.save(); puts > 0 {
		t.Errorf("%d batches were rewritten", puts)
	}
	for len(m.rows) > blockRowsMax {
		m.remove(m.random.IntN(len(m.rows)))
	}
	if len(m.table.blocks) > 5 {
		t.Errorf("%d rows take %d blocks", len(m.rows), len(m.table.blocks))
	}
}

func TestTheFormOfABatchIsFixedAndADamagedOneIsRefused(t *testing.T) {
	const batch = "\x01\x00\x02ab\x00\x01x" + "\x03\x01\x01c\x01\x00"
	valid := func(*Row) bool { return true }
	table := NewTable(1)
	if !table.Load(6, []byte(batch), valid) || fmt.Sprintf("%s", table.Get(10).Texts) != "[ac x]" {
		t.Errorf("the second row is %v", table.Get(10))
	}
	if table.Load(9, []byte(batch), valid) {
		t.Error("an overlapping batch was loaded")
	}
	for _, damaged := range []string{"", batch[:4], batch[:len(batch)-1], batch[8:], "\x00" + batch[1:]} {
		if NewTable(1).Load(6, []byte(damaged), valid) {
			t.Errorf("%q was loaded", damaged)
		}
	}
}
