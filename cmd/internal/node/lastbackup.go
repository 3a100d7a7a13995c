package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	lastBackupFile = "last-backup.json"
	wantLastBackup = "last-backup"
	// lastBackupShare is how often nodes compare their records without a change, and
	// lastBackupTimeout how long one may take to answer.
	lastBackupShare   = 10 * time.Second
	lastBackupTimeout = 2 * time.Second
)

// lastBackup is the newest moment that a backup of this cluster is known to contain. A backup
// reports it to the nodes that it reads from; each node saves it and shares it with the others. It
// is not in the log, because a backup's token may only read.
type lastBackup struct {
	groups  *groups.Set
	dir     *datadir.Dir
	log     *slog.Logger
	until   atomic.Int64  // Unix ms, 0 for no backup
	changed chan struct{} // wakes Run
}

// backupRecord is the content of the file, and the question and answer between nodes.
type backupRecord struct {
	Want  string `json:"want,omitempty"`
	Until int64  `json:"until"`
}

// note records a moment unless a later one is known. The future counts as now.
func (l *lastBackup) note(until int64) {
	until = min(until, time.Now().UnixMilli())
	for was := l.until.Load(); until > was; was = l.until.Load() {
		if l.until.CompareAndSwap(was, until) {
			select {
			case l.changed <- struct{}{}:
			default:
			}
		}
	}
}

// age returns the age of the last good backup in seconds, or nil if none is known.
func (l *lastBackup) age() *float64 {
	until := l.until.Load()
	if until == 0 {
		return nil
	}
	return new(max(0, time.Since(time.UnixMilli(until)).Seconds()))
}

// answer exchanges records with another node, and reports whether it asked for that.
func (l *lastBackup) answer(question []byte) (answer []byte, about bool) {
	var theirs backupRecord
	if json.Unmarshal(question, &theirs) != nil || theirs.Want != wantLastBackup {
		return nil, false
	}
	l.note(theirs.Until)
	return l.record(), true
}

func (l *lastBackup) record() []byte {
	b, _ := json.Marshal(backupRecord{wantLastBackup, l.until.Load()}) // it cannot fail
	return b
}

// load reads the saved record. A damaged file does not stop the node.
func (l *lastBackup) load() {
	var saved backupRecord
	b, err := durable.Read(l.dir.FS(), l.dir.Path(lastBackupFile), 1<<10)
	if err == nil {
		err = json.Unmarshal(b, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn("the time of the last backup cannot be read", "file", lastBackupFile, "error", jsontext.Explain(err))
	}
	l.until.Store(saved.Until)
}

// Run saves the record and exchanges it with the other nodes until ctx ends.
func (l *lastBackup) Run(ctx context.Context) {
	saved := l.until.Load()
	for ctx.Err() == nil {
		select {
		case <-l.changed:
		case <-time.After(lastBackupShare):
		case <-ctx.Done():
		}
		if until := l.until.Load(); until != saved {
			if err := durable.Replace(l.dir.FS(), l.dir.Path(lastBackupFile), l.record()); err != nil {
				l.log.Warn("the time of the last backup cannot be saved", "error", err)
			} else {
				saved = until
			}
		}
		for _, peer := range l.groups.Members() {
			if peer != l.groups.Self() && saved != 0 && ctx.Err() == nil {
				l.tell(ctx, peer)
			}
		}
	}
}

// tell sends the record to a node. One that does not answer gets it in the next round.
func (l *lastBackup) tell(ctx context.Context, peer uint64) {
	ctx, cancel := context.WithTimeout(ctx, lastBackupTimeout)
	defer cancel()
	if answer, err := l.groups.Node().Ask(ctx, peer, l.record()); err == nil {
		l.answer(answer)
	}
}
