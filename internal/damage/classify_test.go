package damage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"syscall"
	"testing"
)

func TestOnlyWrongOrMissingBytesAreDamage(t *testing.T) {
	for cause, want := range map[error]Class{
		syscall.EACCES: Denied, syscall.EPERM: Denied,
		syscall.EIO: Passing, syscall.EMFILE: Passing, syscall.ENOMEM: Passing, syscall.ESTALE: Passing,
		syscall.ENOENT: Damaged, ErrBadBlock: Damaged, io.ErrUnexpectedEOF: Damaged, errors.New("wrong checksum"): Damaged,
	} {
		if got := Classify(fmt.Errorf("reading: %w", cause)); got != want {
			t.Errorf("%v has class %d, want %d", cause, got, want)
		}
	}
}

// weakDisk fails some reads of its second block.
type weakDisk struct {
	io.ReaderAt
	failures int
}

func (d *weakDisk) ReadAt(b []byte, offset int64) (int, error) {
	if d.failures > 0 && offset < 2*blockBytes && offset+int64(len(b)) > blockBytes {
		d.failures--
		return 0, syscall.EIO
	}
	return d.ReaderAt.ReadAt(b, offset)
}

func TestOnlyALastingErrorCostsABlock(t *testing.T) {
	data := bytes.Repeat([]byte{1}, 3*blockBytes)
	for failures := range blockAttempts + 2 {
		want, wantErr := bytes.Clone(data), io.EOF
		if failures > blockAttempts {
			clear(want[blockBytes : 2*blockBytes])
			wantErr = ErrBadBlock
		}
		got := bytes.Repeat([]byte{2}, len(data))
		n, err := ReadAt(&weakDisk{bytes.NewReader(data), failures}, got, 100)
		if !errors.Is(err, wantErr) || !bytes.Equal(got[:n], want[100:]) {
			t.Errorf("after %d failures: %d bytes, %v", failures, n, err)
		}
	}
}
