package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func numberedRow(i int) (key, value []byte) {
	key = binary.BigEndian.AppendUint16(nil, uint16(i))
	return key, bytes.Repeat(key, i%50*500)
}

// rowCounter is a fake state machine that expects numbered rows in order, and refuses one of them.
type rowCounter struct {
	machine
	taken, refused int
}

func (m *rowCounter) Loaded() error { return nil }

func (m *rowCounter) Load(key, value []byte) error {
	if k, v := numberedRow(m.taken); m.taken == m.refused || !bytes.Equal(key, k) || !bytes.Equal(value, v) {
		return errors.New("not this one")
	}
	m.taken++
	return nil
}

func TestRowsThatAreReadAheadComeWholeAndInOrderUpToTheFirstBadOne(t *testing.T) {
	const rows = 300 // several times the read-ahead buffer
	p, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	for i := range rows {
		key, value := numberedRow(i)
		if err := p.Set(append(rowPrefix(1, 1), key...), value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	m := &rowCounter{refused: -1}
	if err := loadRows(p, m, 1, 1); err != nil || m.taken != rows {
		t.Errorf("%d rows of %d: %v", m.taken, rows, err)
	}
	if err := loadRows(p, &rowCounter{refused: 0x21}, 1, 1); err == nil || !strings.Contains(err.Error(), "the row 0021 cannot be read") {
		t.Errorf("a bad row: %v", err)
	}
}
