package salvage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// Each bad block is read again for retryTime, so that a burst of I/O errors does not count as damage.
const retryTime, retryPause = 2 * time.Second, 20 * time.Millisecond

var errNewlyBad = errors.New("input/output error in a file that was intact a moment ago")

// Disk is the file system of a recovery. It remembers the first failed read that is no damage, because many
// readers treat every error alike. Safe from any goroutine.
type Disk struct {
	vfs.FS

	mu        sync.Mutex
	failed    error
	damaged   map[string]bool // by path
	badBlocks map[block]bool
	inspected []string // the directories in which all damage is known
}

const blockBytes = 4096

// block names a part of a file.
type block struct {
	path   string
	number int64
}

// NewDisk watches the reads of fs, which is the real file system if it is nil.
func NewDisk(fs vfs.FS) *Disk {
	return &Disk{FS: cmp.Or(fs, vfs.Default), damaged: map[string]bool{}, badBlocks: map[block]bool{}}
}

// Unwrap implements vfs.FS.
func (d *Disk) Unwrap() vfs.FS { return d.FS }

// Watched returns the file system on which datadir takes its lock. Another kind of lock would not exclude a running node.
func (d *Disk) Watched() vfs.FS { return d.FS }

// Open implements vfs.FS.
func (d *Disk) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, options...)
	if err != nil {
		return nil, d.note(err)
	}
	return watchedFile{f, d, name}, nil
}

// failure must be nil before anything is given up as unreadable. Otherwise that data may be intact.
func (d *Disk) failure() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed
}

func (d *Disk) note(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed == nil && damage.Classify(err) != damage.Damaged {
		d.failed = fmt.Errorf("%w. Check the disk and its mount, and run understudy recover again", err)
	}
	return err
}

// expectIntact records that the files in some directories have been read completely, except for the damaged ones.
func (d *Disk) expectIntact(damaged []string, dirs ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inspected = append(d.inspected, dirs...)
	for _, path := range damaged {
		d.damaged[path] = true
	}
}

func (d *Disk) mayRetry(bad []block) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed == nil && (bad == nil || slices.ContainsFunc(bad, func(b block) bool { return !d.badBlocks[b] }))
}

// acceptBadBlock records a lasting I/O error, and reports whether it counts as damage.
func (d *Disk) acceptBadBlock(path string, bad []block) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed != nil || bad == nil || (!d.damaged[path] && slices.Contains(d.inspected, filepath.Dir(path)) && !d.badBlocks[bad[0]]) {
		return false
	}
	for _, b := range bad {
		d.badBlocks[b] = true
	}
	return true
}

type watchedFile struct {
	vfs.File
	disk *Disk
	path string
}

// ReadAt implements io.ReaderAt.
func (f watchedFile) ReadAt(b []byte, offset int64) (int, error) {
	for began := time.Now(); ; time.Sleep(retryPause) {
		n, err := damage.ReadAt(f.File, b, offset)
		switch {
		case err == nil || errors.Is(err, io.EOF):
			return n, err
		case !errors.Is(err, damage.ErrBadBlock):
			return n, f.disk.note(err)
		}
		switch bad := f.failingBlocks(b, offset); {
		case f.disk.mayRetry(bad) && time.Since(began) < retryTime:
		case f.disk.acceptBadBlock(f.path, bad):
			return 0, err
		default:
			return 0, f.disk.note(&os.PathError{Op: "read", Path: f.path, Err: errNewlyBad})
		}
	}
}

// failingBlocks reads a range block by block, and returns those that fail.
func (f watchedFile) failingBlocks(b []byte, offset int64) (bad []block) {
	for len(b) > 0 {
		n := min(int64(len(b)), blockBytes-offset%blockBytes)
		if _, err := f.File.ReadAt(b[:n], offset); err != nil && !errors.Is(err, io.EOF) {
			bad = append(bad, block{f.path, offset / blockBytes})
		}
		b = b[n:]
		offset += n
	}
	return bad
}
