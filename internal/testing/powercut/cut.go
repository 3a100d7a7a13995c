package powercut

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// Loss counts the changes that a simulated power cut has undone.
type Loss struct {
	Names  int // changes of names that were undone
	Blocks int // file blocks that were reverted, counted once per write
}

// Cut undoes the unsynced changes below root. About keepPercent of them survive, chosen by the
// seed; with 0, none does. No process may be using root. Cut fails if root was never written
// through an FS, since it would have no effect.
func Cut(root string, seed uint64, keepPercent int) (Loss, error) {
	c := &cutter{home: homeOf(root), keep: keepPercent, rng: rand.New(rand.NewPCG(seed, 5))}
	if _, err := os.Stat(c.home.path); err != nil {
		return c.loss, fmt.Errorf("powercut: %s was not written through it: %w", root, err)
	}
	for _, step := range []func() error{
		func() error { return c.undoNames(root) }, func() error { return c.undoBytes(root) },
		func() error { return os.RemoveAll(c.home.path) }, c.home.make,
		func() error {
			return os.WriteFile(c.home.boot(), []byte(strconv.FormatInt(time.Now().UnixNano(), 10)), 0o644)
		},
	} {
		if err := step(); err != nil {
			return c.loss, fmt.Errorf("powercut: %w", err)
		}
	}
	return c.loss, nil
}

// Boot returns a text that changes with each Cut of root, like the boot id of a host.
func Boot(root string) string {
	id, _ := os.ReadFile(homeOf(root).boot()) // there is none before the first cut
	return string(id)
}

func (h home) boot() string { return filepath.Join(h.path, "boot") }

type cutter struct {
	home home
	keep int
	rng  *rand.Rand
	loss Loss
}

// survivors chooses at random how many of n changes survive. They are always the earliest ones.
func (c *cutter) survivors(n int) int {
	switch {
	case n == 0 || c.keep == 0:
		return 0
	case c.rng.IntN(100) < c.keep:
		return n
	}
	return c.rng.IntN(n)
}

// undoNames undoes the unsynced changes of a directory's entries, and then those of its
// subdirectories. In that order, a removed tree is restored with its contents.
func (c *cutter) undoNames(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	changes, _, err := c.home.changes(number(info))
	if err != nil {
		return err
	}
	kept := c.survivors(len(changes))
	for i := len(changes) - 1; i >= kept; i-- {
		if err := c.undo(dir, changes[i]); err != nil {
			return err
		}
	}
	c.loss.Names += len(changes) - kept
	return c.each(dir, func(path string, d os.DirEntry) error {
		if d.IsDir() {
			return c.undoNames(path)
		}
		return nil
	})
}

// undo undoes a change of a name, which may not have happened: the process may have died just
// before.
func (c *cutter) undo(dir string, g change) error {
	name := filepath.Join(dir, g.Name)
	switch {
	case g.Gone:
	case g.From == "":
		if err := os.RemoveAll(name); err != nil {
			return err
		}
	default:
		former := filepath.Join(dir, g.From)
		if _, err := os.Lstat(former); err == nil {
			break
		}
		if err := os.Rename(name, former); err != nil {
			return err
		}
	}
	if g.Trash == "" {
		return nil
	}
	if err := os.Rename(c.home.trash(g.Trash), name); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// each visits a directory's entries in order, except the directory of undo records.
func (c *cutter) each(dir string, visit func(path string, d os.DirEntry) error) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, d := range list {
		if path := filepath.Join(dir, d.Name()); path != c.home.path {
			if err := visit(path, d); err != nil {
				return err
			}
		}
	}
	return nil
}

// undoBytes undoes unsynced writes in the files below a directory.
func (c *cutter) undoBytes(dir string) error {
	return c.each(dir, func(path string, d os.DirEntry) error {
		if d.IsDir() {
			return c.undoBytes(path)
		}
		if !d.Type().IsRegular() { // such as the socket of a node
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		record, err := os.Open(c.home.dataOf(number(info)))
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		notes, _, err := readNotes(record)
		if err = errors.Join(err, record.Close()); err != nil || len(notes) == 0 {
			return err
		}
		if err := c.restore(path, info.Size(), notes); err != nil {
			return err
		}
		return os.Remove(c.home.dataOf(number(info))) // or a second hard link would be reverted again
	})
}

// blockSizes are the units that disks and kernels write atomically.
var blockSizes = []int64{512, 4096}

// restore reverts each block of a file to its content before some or all of the recorded writes.
func (c *cutter) restore(path string, size int64, notes []note) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	block := blockSizes[c.rng.IntN(len(blockSizes))]
	kept := map[int64]int{} // by block: how many of the earliest writes survive
	length := notes[0].size // the file's length before all these writes
	for i := len(notes) - 1; i >= 0; i-- {
		w := notes[i]
		for b := w.at / block; b*block < w.at+w.length; b++ {
			if _, drawn := kept[b]; !drawn {
				kept[b] = c.survivors(len(notes))
			}
			from := max(w.at, b*block)
			to := min(w.at+w.length, (b+1)*block)
			if i < kept[b] {
				length = max(length, min(to, size)) // the process may have died before it completed the write
				continue
			}
			if _, err := f.WriteAt(w.before(from, to), from); err != nil {
				return err
			}
			c.loss.Blocks++
		}
	}
	return f.Truncate(length)
}
