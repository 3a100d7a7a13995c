package backup

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// format is the newest form of a backup that this code reads. It writes that only with encryption.
const (
	format          = formatEncrypted
	formatPlain     = 1
	formatEncrypted = 2
)

// Bounds of what is read into memory.
const (
	manifestBytesMax = 4 << 20
	pieceBytesMax    = pieceBytes + 2*wire.FrameBytesMax
)

// manifest says what a backup begins with. It is written last: without one there is no backup.
type manifest struct {
	Format  int    `json:"format"`
	Version string `json:"version"` // of the program that wrote it
	Began   int64  `json:"began"`   // Unix ms, by the clock of the machine that wrote it
	// Former is the cluster in whose place the source was promoted.
	Former string    `json:"former,omitempty"`
	Seed   wire.Seed `json:"seed"` // as the source told of it
	// Encryption is nil in a plain backup.
	Encryption *encryption `json:"encryption,omitempty"`
}

// pieceHead begins a piece of log, in a line of JSON. The groups' entries follow, each group's as
// an answer of the link (wire.Writer).
type pieceHead struct {
	At      []wire.Position `json:"at"`      // every group's place after the piece
	Lengths []int           `json:"lengths"` // of the groups' entries, in bytes
}

const (
	idTime    = "20060102T150405Z"
	pieceTime = "20060102T150405.000Z"
)

// newID names a backup: names are in the order of their beginnings.
func newID(now time.Time) string {
	var b [4]byte
	_, _ = rand.Read(b[:]) // it never fails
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

// sealed is the name of a small file: it ends with the SHA-256 of what is in it.
func sealed(name, end string, b []byte) string { return name + seal(b) + end }

func seal(b []byte) string {
	sum := sha256.Sum256(b)
	return "-" + hex.EncodeToString(sum[:])
}

// unseal reads a file with such a name. Errors: damaged.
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

// damaged is a file that is not what was written, or is missing.
type damaged struct{ Name, What string }

func (d damaged) Error() string { return d.Name + ": " + d.What }

// pieceFile is a piece of log by its name.
type pieceFile struct {
	File
	number int
	until  time.Time // everything up to then is in the backup
}

func pieceName(id string, number int, until time.Time, b []byte) string {
	return sealed(fmt.Sprintf("%s/%08d-%s", id, number, until.UTC().Format(pieceTime)), pieceEnd, b)
}

// asPiece reads a name without the backup's id.
func asPiece(f File, name string) (p pieceFile, ok bool) {
	number, rest, _ := strings.Cut(name, "-")
	if len(rest) < len(pieceTime) || !strings.HasSuffix(name, pieceEnd) {
		return p, false
	}
	n, err1 := strconv.Atoi(number)
	until, err2 := time.Parse(pieceTime, rest[:len(pieceTime)])
	return pieceFile{f, n, until}, err1 == nil && err2 == nil && n > 0
}

// piece is what has been read and is not written yet.
type piece struct {
	items map[uint64][]wire.Item
	bytes int
	stamp int64     // of the newest entry
	since time.Time // when the first one came
}

func (p *piece) add(group uint64, item wire.Item, now time.Time) {
	if p.items == nil {
		p.items = map[uint64][]wire.Item{}
		p.since = now
	}
	p.items[group] = append(p.items[group], item)
	p.bytes += len(item.Data) + itemBytes
	p.stamp = max(p.stamp, entry.Stamp(item.Data))
}

// itemBytes is about what an entry takes beside its data.
const itemBytes = 64

// encode writes a piece down. at are all groups' places after it, in order.
func (p *piece) encode(m *manifest, at []wire.Position) ([]byte, error) {
	var body bytes.Buffer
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
	return append(append(head, '\n'), body.Bytes()...), nil
}

// errHead is a piece whose head does not fit it.
var errHead = errors.New("its header does not match its content")

// decodePiece hands on a piece's entries, the groups' in turn.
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
