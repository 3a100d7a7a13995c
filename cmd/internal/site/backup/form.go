package backup

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// Versions of the backup format. format is the newest that this code reads. Unencrypted backups are
// still written as formatPlain.
const (
	format          = formatEncrypted
	formatPlain     = 1
	formatEncrypted = 2
)

// Size limits of the files that are read into memory.
const (
	manifestBytesMax = 4 << 20
	pieceBytesMax    = pieceBytes + 2*wire.FrameBytesMax
)

// manifest describes a backup's snapshots. It is written after them and after the first file of log
// entries; a backup without a manifest is unfinished.
type manifest struct {
	Format  int    `json:"format"`
	Version string `json:"version"` // version of the program that wrote the backup
	Began   int64  `json:"began"`   // Unix ms, by the cluster's clock; older releases used their host's
	// Former is the ID of the previous primary, if the backed-up cluster is a promoted standby.
	Former string    `json:"former,omitempty"`
	Seed   wire.Seed `json:"seed"` // the cluster's description of the snapshots
	// Continuous is set if the backup began as a continuous one. Older releases do not record that.
	Continuous bool `json:"continuous,omitempty"`
	// Encryption is nil in a plain backup.
	Encryption *encryption `json:"encryption,omitempty"`
}

// pieceHead is the first line of a backup's log file, in JSON. Each Raft group's entries follow it,
// in the format of wire.Writer.
type pieceHead struct {
	At      []wire.Position `json:"at"`      // each group's log position at the end of the piece
	Lengths []int           `json:"lengths"` // size of each group's entries, in bytes
}

const (
	idTime    = "20060102T150405Z"
	pieceTime = "20060102T150405.000Z"
)

// newID returns a unique backup ID. IDs sort by start time, to the second.
func newID(now time.Time) string {
	var b [4]byte
	_, _ = rand.Read(b[:]) // rand.Read never fails
	return now.UTC().Format(idTime) + "-" + hex.EncodeToString(b[:])
}

func isID(name string) bool {
	at, tail, ok := strings.Cut(name, "-")
	_, err := time.Parse(idTime, at)
	return ok && err == nil && len(tail) == 8
}

const (
	manifestName = "manifest"
	manifestEnd  = ".json"
	pieceEnd     = ".log"
)

func snapshotName(id string, i int) string { return fmt.Sprintf("%s/snapshot-%d", id, i) }

// sealed returns a file name that consists of name, the SHA-256 of the content b, and the extension
// end.
func sealed(name, end string, b []byte) string { return name + seal(b) + end }

func seal(b []byte) string {
	sum := sha256.Sum256(b)
	return "-" + hex.EncodeToString(sum[:])
}

// unseal reads a file whose name contains its SHA-256. It returns a damaged error if the checksum
// differs or the file exceeds bytesMax.
func unseal(name string, from io.Reader, bytesMax int64) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(from, bytesMax+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > bytesMax || !strings.HasSuffix(strings.TrimSuffix(name, path.Ext(name)), seal(b)) {
		return nil, damaged{name, "the file is corrupt"}
	}
	return b, nil
}

// damaged is the error for a file of a backup that is corrupt or missing.
type damaged struct{ Name, What string }

func (d damaged) Error() string { return d.Name + ": " + d.What }

// pieceFile is a stored file of log entries, with the values parsed from its name.
type pieceFile struct {
	File
	number int
	until  time.Time // the recovery point: the backup has everything committed up to this time
}

func pieceName(id string, number int, until time.Time, b []byte) string {
	return sealed(fmt.Sprintf("%s/%08d-%s", id, number, until.UTC().Format(pieceTime)), pieceEnd, b)
}

// asPiece parses a file name without its directory, and reports whether it names a file of log
// entries.
func asPiece(f File, name string) (p pieceFile, ok bool) {
	number, rest, _ := strings.Cut(name, "-")
	if len(rest) < len(pieceTime) || !strings.HasSuffix(name, pieceEnd) {
		return p, false
	}
	n, err1 := strconv.Atoi(number)
	until, err2 := time.Parse(pieceTime, rest[:len(pieceTime)])
	return pieceFile{f, n, until}, err1 == nil && err2 == nil && n > 0
}

// piece buffers the entries that have been read from the cluster but not stored yet.
type piece struct {
	items map[uint64][]wire.Item
	bytes int
	since time.Time // when the first entry arrived

	oldest, stamp int64 // timestamps of the oldest and the newest entry, in Unix ms; 0 if none has one
}

func (p *piece) add(group uint64, item wire.Item, now time.Time) {
	if p.items == nil {
		p.items = map[uint64][]wire.Item{}
		p.since = now
	}
	p.items[group] = append(p.items[group], item)
	p.bytes += len(item.Data) + itemBytes
	if stamp := entry.Stamp(item.Data); stamp > 0 {
		p.oldest = min(cmp.Or(p.oldest, stamp), stamp)
		p.stamp = max(p.stamp, stamp)
	}
}

// itemBytes estimates the size of an entry apart from its data.
const itemBytes = 64

// encode returns the buffered entries as the content of a log file. at has every group's log
// position at the end of the file, in group order.
func (p *piece) encode(m *manifest, at []wire.Position) ([]byte, error) {
	const groupBytes = 1024 // for the heads; more only costs a copy
	var body bytes.Buffer
	body.Grow(p.bytes + len(at)*groupBytes)
	h := pieceHead{At: at, Lengths: make([]int, len(at))}
	for i, x := range at {
		from := body.Len()
		if len(p.items[x.Group]) == 0 {
			continue
		}
		w := wire.NewWriter(&body, wire.Head{Status: wire.Entries, Cluster: m.Seed.Cluster, Generation: m.Seed.Generation})
		for _, item := range p.items[x.Group] {
			if err := w.Item(item); err != nil {
				return nil, err
			}
		}
		if err := w.End(); err != nil {
			return nil, err
		}
		h.Lengths[i] = body.Len() - from
	}
	head, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	return slices.Insert(body.Bytes(), 0, append(head, '\n')...), nil
}

// errHead means that the header line of a backup's log file is invalid or does not match the rest.
var errHead = errors.New("its header does not match its content")

// decodePiece returns the header of a backup's log file. Unless each is nil, it also calls each for
// every entry, one group after the other.
func decodePiece(b []byte, each func(group uint64, item wire.Item) error) (h pieceHead, err error) {
	line, rest, ok := bytes.Cut(b, []byte("\n"))
	if !ok || json.Unmarshal(line, &h) != nil || len(h.At) != len(h.Lengths) {
		return h, errHead
	}
	for i, x := range h.At {
		n := h.Lengths[i]
		if n < 0 || n > len(rest) {
			return h, errHead
		}
		if n == 0 || each == nil {
			continue
		}
		in, err := wire.NewReader(bytes.NewReader(rest[:n]))
		for err == nil {
			var item wire.Item
			if item, err = in.Next(); err == nil {
				err = each(x.Group, item)
			}
		}
		if !errors.Is(err, io.EOF) {
			return h, err
		}
		rest = rest[n:]
	}
	return h, nil
}
