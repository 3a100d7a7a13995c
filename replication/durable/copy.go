package durable

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"os"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// CopySuffix ends the name of a small file's second copy, which has the content and its checksum.
const CopySuffix = ".copy"

func withChecksum(b []byte) []byte {
	return fmt.Appendf(bytes.Clone(b), "%08x", crc32.ChecksumIEEE(b))
}

// ReplaceWithCopy is Replace for a text file that Restore can repair. The copy is replaced first, so that it
// is never the older one. The file's next version exists by then, which distinguishes a crash from damage.
func ReplaceWithCopy(fs vfs.FS, name string, b []byte) error {
	if err := writeNext(fs, name, b); err != nil {
		return err
	}
	if err := SyncDir(fs, fs.PathDir(name)); err != nil {
		return err
	}
	if err := Replace(fs, name+CopySuffix, withChecksum(b)); err != nil {
		return err
	}
	return Rename(fs, name+nextSuffix, name)
}

// pair is a file and its copy.
type pair struct {
	text, saved      []byte
	hasText, hasCopy bool
	intact           bool // the copy matches its checksum
}

func readPair(fs vfs.FS, name string, bytesMax int64) (p pair, err error) {
	const sumBytes = 8
	p.text, err = readOrZero(fs, name, bytesMax)
	p.hasText = err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return p, err
	}
	stored, err := readOrZero(fs, name+CopySuffix, bytesMax+sumBytes)
	if errors.Is(err, os.ErrNotExist) {
		return p, nil
	}
	p.hasCopy = true
	p.saved = stored[:max(len(stored)-sumBytes, 0)]
	p.intact = bytes.Equal(stored, withChecksum(p.saved))
	return p, err
}

// readOrZero is read, but returns a zero byte for a file with a bad block, which then looks damaged.
func readOrZero(fs vfs.FS, name string, bytesMax int64) ([]byte, error) {
	b, err := read(fs, name, bytesMax)
	if errors.Is(err, damage.ErrBadBlock) {
		return []byte{0}, nil
	}
	return b, err
}

func (p *pair) equal() bool { return p.hasText && p.intact && bytes.Equal(p.text, p.saved) }

// EqualsCopy reports whether a file and its copy exist, and have the same content.
func EqualsCopy(fs vfs.FS, name string, bytesMax int64) bool {
	p, err := readPair(fs, name, bytesMax)
	return err == nil && p.equal()
}

// Restore replaces a damaged text file by its copy, and reports whether it did. A difference that does not look
// like damage is an edit by an operator or an older version. So is a missing file, unless it is required.
func Restore(fs vfs.FS, name string, bytesMax int64, required bool) (repaired bool, err error) {
	p, err := readPair(fs, name, bytesMax)
	if err != nil || !p.intact || (!p.hasText && !required) || (p.hasText && !looksDamaged(p.text, p.saved)) {
		return false, err
	}
	if next, err := read(fs, name+nextSuffix, bytesMax); err == nil && bytes.Equal(next, p.saved) {
		return false, Replace(fs, name, p.saved) // a write was interrupted
	}
	err = Replace(fs, name, p.saved)
	return err == nil, err
}

// RenewCopy makes a file's copy follow the file, which Restore must have checked. It reports whether the copy
// was damaged.
func RenewCopy(fs vfs.FS, name string, bytesMax int64) (repaired bool, err error) {
	switch p, err := readPair(fs, name, bytesMax); {
	case err != nil || p.equal() || !isText(p.text):
		return false, err
	case p.hasText:
		err = Replace(fs, name+CopySuffix, withChecksum(p.text))
		return err == nil && p.hasCopy && !p.intact, err
	case p.hasCopy:
		return false, Remove(fs, name+CopySuffix)
	}
	return false, nil
}

// looksDamaged reports whether text is saved with a flipped bit, without its end, or no text at all.
func looksDamaged(text, saved []byte) bool {
	if len(text) != len(saved) {
		return bytes.HasPrefix(saved, text) || !isText(text)
	}
	flipped := 0
	for i := range text {
		flipped += bits.OnesCount8(text[i] ^ saved[i])
	}
	return flipped == 1 || (flipped > 1 && !isText(text))
}

func isText(b []byte) bool { return utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 }
