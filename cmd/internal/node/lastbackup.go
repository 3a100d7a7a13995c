package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"sync/atomic"
	"time"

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
	until   atomic.Int64  // Unix ms, 0 for no backup
	changed chan struct{} // wakes shareLastBackup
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

// lastBackupAge returns the age of the last good backup in seconds, or nil if none is known.
func (n *Node) lastBackupAge() *float64 {
	until := n.backedUp.until.Load()
	if until == 0 {
		return nil
	}
	return new(max(0, time.Since(time.UnixMilli(until)).Seconds()))
}

// answerAboutBackup exchanges records with another node, and reports whether it asked for that.
func (n *Node) answerAboutBackup(question []byte) (answer []byte, about bool) {
	var theirs backupRecord
	if json.Unmarshal(question, &theirs) != nil || theirs.Want != wantLastBackup {
		return nil, false
	}
	n.backedUp.note(theirs.Until)
	return n.backupRecord(), true
}

func (n *Node) backupRecord() []byte {
	b, _ := json.Marshal(backupRecord{wantLastBackup, n.backedUp.until.Load()}) // it cannot fail
	return b
}

// loadLastBackup reads the saved record. A damaged file does not stop the node.
func (n *Node) loadLastBackup() {
	n.backedUp.changed = make(chan struct{}, 1)
	var saved backupRecord
	b, err := durable.Read(n.dir.FS(), n.dir.Path(lastBackupFile), 1<<10)
	if err == nil {
		err = json.Unmarshal(b, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("the time of the last backup cannot be read", "file", lastBackupFile, "error", err)
	}
	n.backedUp.until.Store(saved.Until)
}

// shareLastBackup saves the record and exchanges it with the other nodes until ctx ends.
func (n *Node) shareLastBackup(ctx context.Context) {
	saved := n.backedUp.until.Load()
	for ctx.Err() == nil {
		select {
		case <-n.backedUp.changed:
		case <-time.After(lastBackupShare):
		case <-ctx.Done():
		}
		if until := n.backedUp.until.Load(); until != saved {
			if err := durable.Replace(n.dir.FS(), n.dir.Path(lastBackupFile), n.backupRecord()); err != nil {
				n.log.Warn("the time of the last backup cannot be saved", "error", err)
			} else {
				saved = until
			}
		}
		for _, peer := range n.groups.Members() {
			if peer != n.cfg.NodeID && saved != 0 && ctx.Err() == nil {
				n.tellLastBackup(ctx, peer)
			}
		}
	}
}

// tellLastBackup sends the record to a node. One that does not answer gets it in the next round.
func (n *Node) tellLastBackup(ctx context.Context, peer uint64) {
	ctx, cancel := context.WithTimeout(ctx, lastBackupTimeout)
	defer cancel()
	if answer, err := n.raft.Ask(ctx, peer, n.backupRecord()); err == nil {
		n.answerAboutBackup(answer)
	}
}
