package lastbackup

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	// File is the name of the file in the data directory that has the time.
	File = "last-backup.json"
	// lastBackupShare is how often nodes compare their times of the last backup while those do not
	// change.
	lastBackupShare = 10 * time.Second
)

// Time is the newest moment that a backup of this cluster is known to contain. A backup
// reports it to the nodes that it reads from; each node saves it and shares it with the others. It
// is not in the log, because a backup's token may only read.
type Time struct {
	groups  *groups.Set
	dir     *datadir.Dir
	log     *slog.Logger
	until   atomic.Int64 // Unix ms, 0 for no backup
	changed task.Signal
	saved   savedRecord // the content of the file
	// unfinished is the last time that a running backup has reported to this node, or 0 once that backup has finished.
	unfinished atomic.Int64
}

// Open reads the saved time of the last backup, and registers the handler for the other nodes.
func Open(set *groups.Set, dir *datadir.Dir, log *slog.Logger) *Time {
	l := &Time{groups: set, dir: dir, log: log, changed: task.NewSignal()}
	l.load()
	lastBackupMethod.Serve(set.Peers(), l.exchange)
	return l
}

// savedRecord is the time of the last backup, as saved on disk and as returned to another node.
type savedRecord struct {
	Until      int64 `json:"until"`
	Unfinished int64 `json:"unfinished,omitempty"`
}

// backupRecord is the request that sends the time of the last backup to another node.
type backupRecord struct {
	Until int64 `json:"until"`
}

// Note records the time of a backup, unless a later one is known. A time in the future counts as
// now.
func (l *Time) Note(until int64) {
	until = min(until, time.Now().UnixMilli())
	for was := l.until.Load(); until > was; was = l.until.Load() {
		if l.until.CompareAndSwap(was, until) {
			l.changed.Wake()
		}
	}
}

// SetRunning records whether the backup that has reported last is still running.
func (l *Time) SetRunning(running bool) {
	var until int64
	if running {
		until = l.until.Load()
	}
	if l.unfinished.Swap(until) != until {
		l.changed.Wake()
	}
}

// Continuous reports whether the last good backup was meant to continue.
func (l *Time) Continuous() bool { return l.until.Load() > 0 && l.unfinished.Load() == l.until.Load() }

// Until returns the time of the last good backup in Unix ms, or 0 if none is known.
func (l *Time) Until() int64 { return l.until.Load() }

// Age returns the age of the last good backup in seconds, or nil if none is known.
func (l *Time) Age() *float64 {
	until := l.until.Load()
	if until == 0 {
		return nil
	}
	return new(max(0, time.Since(time.UnixMilli(until)).Seconds()))
}

var lastBackupMethod = peer.Method[backupRecord, savedRecord]{Name: "last-backup"}

// exchange takes another node's time of the last backup, and returns that of this node.
func (l *Time) exchange(theirs backupRecord) savedRecord {
	l.Note(theirs.Until)
	return l.record()
}

func (l *Time) record() savedRecord {
	return savedRecord{l.until.Load(), l.unfinished.Load()}
}

// load reads the saved time of the last backup. A damaged file does not stop the node.
func (l *Time) load() {
	var saved savedRecord
	b, err := durable.Read(l.dir.FS(), l.dir.Path(File), 1<<10)
	if err == nil {
		err = json.Unmarshal(b, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn("the time of the last backup cannot be read", "file", File, "error", jsontext.Explain(err))
	}
	l.until.Store(saved.Until)
	l.unfinished.Store(saved.Unfinished)
	l.saved = l.record()
}

// Task returns the task that saves the time of the last backup and exchanges it with the other
// nodes.
func (l *Time) Task() task.Task {
	return task.Task{Name: "time of the last backup", Interval: lastBackupShare, Wake: l.changed, Step: l.share, Close: l.save}
}

func (l *Time) share(ctx context.Context) error {
	l.save()
	if l.saved.Until != 0 {
		records, _ := lastBackupMethod.CallAll(ctx, l.groups.Peers(), l.groups.Members(), backupRecord{l.until.Load()})
		for _, theirs := range records {
			l.Note(theirs.Until)
		}
	}
	return nil
}

func (l *Time) save() {
	record := l.record()
	if record == l.saved {
		return
	}
	text, _ := json.Marshal(record) // a string and a number cannot fail
	if err := durable.Replace(l.dir.FS(), l.dir.Path(File), text); err != nil {
		l.log.Warn("the time of the last backup cannot be saved", "error", err)
		return
	}
	l.saved = record
}
