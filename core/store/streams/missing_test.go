package streams

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/internal/atrest"
)

const awayMessages, awayFileMessages = 90, 30

// fileFaults change the bytes of a file. Without any, it is missing.
var fileFaults = map[string]func(b []byte) []byte{
	"missing":       func([]byte) []byte { return nil },
	"ruined header": func(b []byte) []byte { return slices.Concat(make([]byte, 40), b[40:]) },
	"zeroed middle": func(b []byte) []byte { return slices.Concat(b[:3000], make([]byte, 40), b[3040:]) },
	"half copied":   func(b []byte) []byte { return b[:len(b)/2] },
}

// awayRig is a stream of three files, which can be changed and put back.
type awayRig struct {
	*rig
	key  atrest.Key
	next uint64
}

func newAwayRig(t *testing.T, key atrest.Key) *awayRig {
	r := &awayRig{rig: newRig(t), key: key}
	r.run(awayMessages)
	return r
}

// run starts the node, checks its files, appends messages, and makes checkpoints.
func (r *awayRig) run(messages uint64) {
	r.loadFrom(atrest.New(r.fs, r.key))
	r.must(r.set.Expect(1, [][2]uint64{{0, r.next}}))
	r.set.Advanced(5, 6)
	r.must(r.set.Check(unpaced))
	for range messages {
		r.add(1, r.next, int64(r.next/7), r.next%awayFileMessages == 0 && r.next < awayMessages)
		r.next++
	}
	r.save()
	r.save()
}

func (r *awayRig) content(path string) []byte {
	f, err := r.fs.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	r.must(err)
	return b
}

func (r *awayRig) setContent(path string, b []byte) {
	if b == nil {
		r.must(r.fs.Remove(path))
		_ = r.fs.Remove(r.fs.PathDir(path)) // the directory goes with its last file
		return
	}
	r.must(r.fs.MkdirAll(r.fs.PathDir(path), 0o700))
	f, err := r.fs.Create(path, category)
	r.must(err)
	_, err = f.Write(bytes.Clone(b))
	r.must(err)
	r.must(f.Close())
}

func (r *awayRig) wantNoLeftovers() {
	r.t.Helper()
	r.save()
	r.save()
	x := r.set.Stream(1)
	if names, _ := r.fs.List(x.dir); len(names) != len(x.files) || len(r.rows) != len(x.files) {
		r.t.Errorf("%d files are in use, but there are %d rows and %v", len(x.files), len(r.rows), names)
	}
}

func (r *awayRig) wantComplete() {
	r.t.Helper()
	if missing := r.set.Missing(); missing != nil {
		r.t.Fatalf("the stream lacks %v", missing)
	}
	r.readAll(nil, 0, r.next)
	r.wantNoLeftovers()
}

// eachFault runs a test after each fault in the first, the middle, the last and all files. It passes their former content.
func eachFault(t *testing.T, test func(r *awayRig, intact map[string][]byte)) {
	for name, fault := range fileFaults {
		for _, offsets := range [][]uint64{{0}, {30}, {60}, {0, 30, 60}} {
			for _, key := range []atrest.Key{{}, atrest.NewKey()} {
				t.Run(fmt.Sprint(name, offsets, key.IsZero()), func(t *testing.T) {
					r, intact := newAwayRig(t, key), map[string][]byte{}
					for _, offset := range offsets {
						path := r.path(offset)
						intact[path] = r.content(path)
						r.setContent(path, fault(intact[path]))
					}
					r.run(0)
					for path, b := range intact {
						if !bytes.Equal(r.content(path), fault(b)) {
							t.Fatalf("%s was changed or removed", path)
						}
					}
					test(r, intact)
				})
			}
		}
	}
}

func TestAStreamFileThatReturnsIsAdopted(t *testing.T) {
	from := newAwayRig(t, atrest.Key{})
	for _, meanwhile := range []func(r *awayRig){
		func(*awayRig) {},
		func(r *awayRig) {
			r.run(5)
			r.run(5)
		},
		func(r *awayRig) { r.fetch(from.rig, 1) },
		func(r *awayRig) { r.readAll(from.rig, 40, 45) },
	} {
		eachFault(t, func(r *awayRig, intact map[string][]byte) {
			meanwhile(r)
			r.save()
			for path, b := range intact {
				r.setContent(path, b)
			}
			for range 2 {
				r.run(5)
				r.wantComplete()
			}
		})
	}
}

func TestADamagedFileGoesOnceItsMessagesAreFetchedOrDropped(t *testing.T) {
	from := newAwayRig(t, atrest.Key{})
	for _, end := range []func(r *awayRig){
		func(r *awayRig) { r.readAll(from.rig, 0, r.next) },
		func(r *awayRig) { r.must(r.set.Stream(1).KeepFrom(r.next)) },
		func(r *awayRig) { r.set.End(1) },
	} {
		eachFault(t, func(r *awayRig, _ map[string][]byte) {
			end(r)
			r.wantNoLeftovers()
		})
	}
}

func TestAFileWithoutARowStaysWhileItMayBeTheOnlyCopy(t *testing.T) {
	r, from := newAwayRig(t, atrest.Key{}), newAwayRig(t, atrest.Key{})
	path := r.path(60)
	intact := r.content(path)
	clear(r.rows)
	r.loadFrom(r.fs) // with an empty store
	r.set.Advanced(0, 0)
	r.save()
	r.run(0) // with a snapshot, which has no files
	r.fetch(from.rig, 1)
	r.save()
	r.run(0)
	if !bytes.Equal(r.content(path+".kept-1"), intact) {
		t.Error("the file is gone, although only its first block was fetched")
	}
	r.readAll(from.rig, 0, r.next)
	r.wantComplete()
}

func TestNoFileWithoutARowIsRemovedDuringARepair(t *testing.T) {
	r := newAwayRig(t, atrest.Key{})
	path := r.set.Stream(1).path(&file{first: 7})
	r.setContent(path, []byte("the rest of a damaged file"))
	r.loadFrom(r.fs)
	r.set.Advanced(5, 6)
	r.set.repairing.Lock()
	r.save()
	r.set.repairing.Unlock()
	if r.content(path) == nil {
		t.Error("the file is gone")
	}
	r.wantNoLeftovers()
}

func TestMessagesAfterTheLastCheckpointAreNotAdopted(t *testing.T) {
	r := newAwayRig(t, atrest.Key{})
	r.add(1, r.next, 99, false)
	r.must(r.set.Flush())
	path := r.path(60)
	longer := r.content(path)
	r.setContent(path, nil)
	r.run(0)
	r.setContent(path, longer)
	r.run(0)
	if _, next := r.read(1, 0, 0, 100); next != r.next {
		t.Errorf("the stream ends at %d, want %d", next, r.next)
	}
}
