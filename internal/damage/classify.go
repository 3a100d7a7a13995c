package damage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
)

// Class says what the failure of a read means for the file.
type Class int

// The classes of failures. Only Damaged justifies a remedy, because each remedy gives up bytes that may be intact.
const (
	Intact  Class = iota // there was no error
	Damaged              // bytes are wrong, missing or in a bad block
	Denied               // the process may not read the file
	Passing              // the system could not read the file this time
)

// ErrBadBlock is wrapped by the error of ReadAt for a range that the disk has repeatedly failed to read.
var ErrBadBlock = errors.New("the disk cannot read a block")

// Classify returns the class of an error from opening, reading or verifying a file. An I/O error counts as
// passing, unless ReadAt has found that it lasts.
func Classify(err error) Class {
	switch {
	case err == nil:
		return Intact
	case errors.Is(err, os.ErrPermission):
		return Denied
	case errors.Is(err, ErrBadBlock), errors.Is(err, os.ErrNotExist):
		return Damaged
	case errors.As(err, new(syscall.Errno)), errors.As(err, new(*os.PathError)):
		return Passing
	}
	return Damaged // the bytes were read, and their reader has rejected them
}

// Explain adds the meaning and the remedy to an error of access. It returns other errors unchanged.
func Explain(err error) error {
	if Classify(err) != Denied {
		return err
	}
	return fmt.Errorf("%w (this is no damage: give user id %d access to the file)", err, os.Getuid())
}

const (
	blockBytes = 4096
	// blockAttempts is the number of failed reads of one block after which it counts as bad.
	blockAttempts = 3
)

// ReadAt is f.ReadAt, but after an I/O error it reads again, block by block. If a block keeps failing, b has
// zeros in its place and all other bytes, and the error wraps ErrBadBlock.
func ReadAt(f io.ReaderAt, b []byte, offset int64) (int, error) {
	n, err := f.ReadAt(b, offset)
	if err == nil || !isMediumError(err) {
		return n, err
	}
	var bad error
	for n = 0; n < len(b); {
		at := offset + int64(n)
		block := b[n:min(len(b), n+blockBytes-int(at%blockBytes))]
		switch read, err := readBlock(f, block, at); {
		case isMediumError(err):
			clear(block)
			bad = cmp.Or(bad, fmt.Errorf("%w at byte %d: %w", ErrBadBlock, at, err))
		case errors.Is(err, io.EOF):
			return n + read, cmp.Or(bad, err)
		case err != nil:
			return 0, err
		}
		n += len(block)
	}
	return n, bad
}

func readBlock(f io.ReaderAt, b []byte, offset int64) (n int, err error) {
	for range blockAttempts {
		if n, err = f.ReadAt(b, offset); !isMediumError(err) {
			break
		}
	}
	return n, err
}

// isMediumError reports whether err is how a disk or a file system with checksums reports bad bytes.
func isMediumError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG) || errors.Is(err, syscall.ENODATA)
}

// Reader returns the first size bytes of f, which it reads with ReadAt. It ends at a bad block.
func Reader(f io.ReaderAt, size int64) io.Reader { return io.NewSectionReader(retrying{f}, 0, size) }

type retrying struct{ file io.ReaderAt }

// ReadAt implements io.ReaderAt.
func (r retrying) ReadAt(b []byte, offset int64) (int, error) {
	n, err := ReadAt(r.file, b, offset)
	if errors.Is(err, ErrBadBlock) {
		return 0, err
	}
	return n, err
}
