package wire

import (
	"io"
	"testing"
)

// failsOnce fails the write that follows the given number of writes.
type failsOnce struct{ after int }

func (w *failsOnce) Write(b []byte) (int, error) {
	w.after--
	if w.after == -1 {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

func TestALaterWriteHidesNoError(t *testing.T) {
	for after := range 10 {
		out := &failsOnce{after}
		w := NewWriter(out, Head{})
		_ = w.Item(Item{Data: []byte("entry")}) // End must return the error too
		if err := w.End(); (err != nil) != (out.after < 0) {
			t.Errorf("a failure after %d writes: %v", after, err)
		}
	}
}
