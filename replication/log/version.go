package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// Format returns the newest format version among the segments in dir (0 if there are none), and the
// newest version that this code can read. It changes nothing.
func Format(disk vfs.FS, dir string) (written, reads uint64, err error) {
	files, err := list(disk, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, formatVersion, nil
	}
	if err != nil {
		return 0, 0, err
	}
	for _, id := range files.segments {
		found, err := formatOf(disk, disk.PathJoin(dir, segmentName(id)))
		if err != nil {
			return 0, 0, err
		}
		written = max(written, found)
	}
	return written, formatVersion, nil
}

// formatOf returns a segment's format version, or 0 if the file is not a segment. Open reports such
// a file.
func formatOf(disk vfs.FS, path string) (uint64, error) {
	f, err := disk.Open(path)
	if errors.Is(err, damage.ErrBadBlock) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("log: opening %s: %w", path, err)
	}
	defer f.Close()
	var b [headerFixedBytes]byte
	if _, err := io.ReadFull(damage.Reader(f, headerFixedBytes), b[:]); err != nil || string(b[8:16]) != headerMagic {
		return 0, nil
	}
	version := binary.LittleEndian.Uint32(b[4:])
	if version != formatVersion && onlyVersionDiffers(f, b[:]) {
		return 0, nil
	}
	return uint64(version), nil
}

// onlyVersionDiffers reports whether a header that begins with start would be intact with this version's
// number. The number is then damaged, and not that of a newer format.
func onlyVersionDiffers(f io.ReaderAt, start []byte) bool {
	binary.LittleEndian.PutUint32(start[4:], formatVersion)
	size, err := headerSize(start, headerBytesMax)
	if err != nil {
		return false
	}
	b := make([]byte, size)
	_, _ = damage.ReadAt(f, b, 0) // the checksum decides
	copy(b, start)
	_, err = parseHeader(b)
	return err == nil
}

// Exists reports whether dir has a log, intact or not.
func Exists(disk vfs.FS, dir string) (bool, error) {
	files, err := list(disk, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return len(files.segments) > 0 || files.end != syncedEnd{}, err
}
