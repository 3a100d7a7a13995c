package replication

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	// unheardFile, in the log's directory, stores an unheard.
	unheardFile     = "unheard"
	unheardBytesMax = 64 << 10
)

// unheard lists the learners that have sent no handshake since the only voter elected itself. Only that voter
// can send them entries. So their commit indexes have limits, which outlast its restarts and the growth of its log.
type unheard struct {
	fs   vfs.FS
	path string

	limits map[uint64]uint64 // by learner
	// term is the last term for which the file is valid. In a later one, an older release may have sent entries.
	term uint64
}

// loadUnheard ignores a file that is missing, damaged or from before term.
func loadUnheard(disk vfs.FS, dir string, term uint64) unheard {
	u := unheard{fs: disk, path: disk.PathJoin(dir, unheardFile), limits: map[uint64]uint64{}}
	text, err := durable.Read(disk, u.path, unheardBytesMax)
	r := reader{b: text}
	if sum := r.uvarint(); err != nil || sum != uint64(crc32.ChecksumIEEE(r.b)) {
		return u
	}
	for u.term = r.uvarint(); u.term >= term && len(r.b) > 0; {
		learner := r.uvarint()
		u.limits[learner] = r.uvarint()
	}
	return u
}

// forget must succeed before a learner gets entries. If the disk is full, it gives up the whole file.
func (u *unheard) forget(learner uint64) error {
	limit, listed := u.limits[learner]
	if !listed {
		return nil
	}
	delete(u.limits, learner)
	err := u.save()
	if err != nil {
		err = u.remove()
	}
	if err != nil {
		u.limits[learner] = limit
	}
	return err
}

func (u *unheard) save() error {
	if len(u.limits) == 0 {
		return u.remove()
	}
	body := binary.AppendUvarint(nil, u.term)
	for _, learner := range slices.Sorted(maps.Keys(u.limits)) {
		body = binary.AppendUvarint(binary.AppendUvarint(body, learner), u.limits[learner])
	}
	return durable.Replace(u.fs, u.path, append(binary.AppendUvarint(nil, uint64(crc32.ChecksumIEEE(body))), body...))
}

func (u *unheard) remove() error {
	if err := durable.Remove(u.fs, u.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
