package damage

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// ErrNoCopy is wrapped by the error of a read that found damage, and got no intact copy from another node.
var ErrNoCopy = errors.New("no reachable node has an intact copy")

// ErrUnusable is wrapped by the error for damage that cannot be repaired in place. The node must then get
// all its data from the other nodes.
var ErrUnusable = errors.New("the damage cannot be repaired in place")

// File is a damaged file.
type File struct {
	Path  string
	Cause string
	Since time.Time
	// Obstacle is the reason why the last repair failed, or "".
	Obstacle string
}

// Registry has the damaged files of one node.
type Registry struct {
	log   *slog.Logger
	found task.Signal

	mu         sync.Mutex // guards the fields below
	files      []File     // in the order of their discovery
	unreadable []File     // likewise
	repaired   uint64
	repairedAt time.Time
}

// NewRegistry returns an empty Registry.
func NewRegistry(log *slog.Logger) *Registry { return &Registry{log: log, found: task.NewSignal()} }

// Signal is woken when a file is added.
func (r *Registry) Signal() task.Signal { return r.found }

// with calls change under the lock, with the position of a file or -1.
func (r *Registry) with(path string, change func(at int)) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	change(slices.IndexFunc(r.files, func(f File) bool { return f.Path == path }))
}

// Found adds a damaged file, unless it is listed.
func (r *Registry) Found(path string, cause error) {
	r.with(path, func(at int) {
		if at < 0 {
			r.files = append(r.files, File{Path: path, Cause: cause.Error(), Since: time.Now()})
			r.log.Error("a file is damaged: check the disk", "file", path, "error", cause.Error())
			r.found.Wake()
		}
	})
}

// Report lists a file whose read has failed as damaged or as unreadable, and reports whether it is damaged.
func (r *Registry) Report(path string, err error) (damaged bool) {
	switch Classify(err) {
	case Intact:
	case Damaged:
		r.Found(path, err)
		return true
	default:
		r.addUnreadable(File{Path: path, Cause: Explain(err).Error(), Since: time.Now()})
	}
	return false
}

func (r *Registry) addUnreadable(file File) {
	r.with("", func(int) {
		if !slices.ContainsFunc(r.unreadable, func(f File) bool { return f.Path == file.Path }) {
			r.unreadable = append(r.unreadable, file)
			r.log.Warn("a file cannot be read at present", "file", file.Path, "error", file.Cause)
			r.found.Wake()
		}
	})
}

// Readable removes a file from the unreadable ones.
func (r *Registry) Readable(path string) {
	r.with("", func(int) { r.unreadable = slices.DeleteFunc(r.unreadable, func(f File) bool { return f.Path == path }) })
}

// Disproved removes a damaged file that another check has found intact.
func (r *Registry) Disproved(path string) {
	r.with(path, func(at int) {
		if at >= 0 {
			r.files = slices.Delete(r.files, at, at+1)
			r.log.Warn("a file that seemed damaged is intact, and needs no repair", "file", path)
		}
	})
}

// Failed records why a listed file cannot be repaired at present.
func (r *Registry) Failed(path string, obstacle error) {
	r.with(path, func(at int) {
		if at >= 0 && r.files[at].Obstacle != obstacle.Error() {
			r.files[at].Obstacle = obstacle.Error()
			r.log.Warn("cannot repair a damaged file yet", "file", path, "error", obstacle.Error())
		}
	})
}

// Repaired removes a file that is intact again or no longer needed, if it is listed.
func (r *Registry) Repaired(path string) {
	r.with(path, func(at int) {
		if at >= 0 {
			r.files = slices.Delete(r.files, at, at+1)
			r.repaired++
			r.repairedAt = time.Now()
			r.log.Warn("a damaged file was repaired", "file", path)
		}
	})
}

// Lost removes a file whose damaged part exists nowhere else, which its owner then reports.
func (r *Registry) Lost(path string) {
	r.with(path, func(at int) {
		if at >= 0 {
			r.files = slices.Delete(r.files, at, at+1)
		}
	})
}

// Fixed records damage that was repaired as soon as it was found.
func (r *Registry) Fixed(path string, cause error) {
	r.Found(path, cause)
	r.Repaired(path)
}

// Status describes the damage that a node has found since its start.
type Status struct {
	Files      []File // not yet repaired
	Unreadable []File // not known to be damaged
	Repaired   uint64
	RepairedAt time.Time // of the last repair
}

// Status returns a copy of the registry's content.
func (r *Registry) Status() (s Status) {
	r.with("", func(int) { s = Status{slices.Clone(r.files), slices.Clone(r.unreadable), r.repaired, r.repairedAt} })
	return s
}
