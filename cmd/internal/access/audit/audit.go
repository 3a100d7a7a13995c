package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Name is the audit log's file name. Rotated files are Name.1, Name.2 and so on. The last one has
// only changes.
const Name = "audit.jsonl"

// Event is one line of the audit log. Fields that do not apply are omitted.
type Event struct {
	Time  time.Time `json:"time"`
	Event string    `json:"event"` // login, login_refused, denied, user_put, ...
	User  string    `json:"user,omitempty"`
	By    string    `json:"by,omitempty"` // the user who made the change
	Peer  string    `json:"peer,omitempty"`
	Vhost string    `json:"vhost,omitempty"`
	Text  string    `json:"text,omitempty"`
	// Principal identifies the party that acted: the user in the field By or, if that is empty, in
	// User. Take it from Caller.Did or auth.Identity.Principal. Lines of earlier releases have none.
	Principal string `json:"principal,omitempty"`
	// UserPrincipal is the principal of the user whom a change affects (the field User). It is set for
	// changes that can affect an OAuth 2 or LDAP user.
	UserPrincipal string `json:"user_principal,omitempty"`
	// Outcome is done, started, refused or unknown. Lines of earlier releases have none.
	Outcome string `json:"outcome,omitempty"`
	// An action on messages has their number, their destination queue, and the names of the first ones.
	Count    int      `json:"count,omitempty"`
	To       string   `json:"to,omitempty"`
	Messages []string `json:"messages,omitempty"`
}

const (
	textBytesMax    = 1024    // limits each text that a client supplies
	waitingBytesMax = 1 << 20 // limits the noted changes, and the other noted lines, that wait to be written
	// pause is the minimum time between two syncs, unless a caller is waiting. It keeps a flood of
	// denied requests from slowing down the Raft log's disk.
	pause = 100 * time.Millisecond
)

// truncationMark is appended to a text that was truncated to textBytesMax.
const truncationMark = " [cut at 1024 bytes]"

// The outcomes of an event. Without one, a line gets Refused if its name says so, and otherwise Done.
const (
	Done      = "done"
	Started   = "started" // the work continues after this line
	Refused   = "refused"
	Uncertain = "unknown" // the request has failed, and may have taken effect
)

// Requested is the event that precedes a failover or a similar step, in case the node does not survive it.
const Requested = "requested"

// MessagesMax is the most messages that a line names.
const MessagesMax = 20

// Options configure a Log.
type Options struct {
	FS           vfs.FS // nil for the operating system's
	FileBytesMax int64  // the size at which the file is rotated; 8 MiB by default
	Files        int    // how many files have all lines, including the current one; 4 by default
	Now          func() time.Time
	Logger       *slog.Logger
}

// Log is an open audit log.
type Log struct {
	o     Options
	dir   string
	wake  task.Signal   // signals pending lines; closed by Close
	hurry task.Signal   // signals that a caller waits for the pending lines
	done  chan struct{} // closed when run has ended

	mu       sync.Mutex
	next     *batch
	closed   bool
	denials  denials
	follower func(Event) // gets each change; may be nil

	// Only the goroutine that writes the file (Log.run) uses these fields.
	file vfs.File
	size int64
}

// batch are lines that are written and synced together.
type batch struct {
	lines                     []byte
	notedChanges, notedOthers int           // bytes of the lines that no caller waits for
	lost                      int           // lines for which there was no room
	over                      chan struct{} // closed once the lines are on disk, or lost
}

// admit counts a noted line, or returns false if there is no room for it. Changes have their own
// room, which other lines cannot take.
func (b *batch) admit(e *Event, bytes int) bool {
	waiting := &b.notedOthers
	if e.IsChange() {
		waiting = &b.notedChanges
	}
	if *waiting+bytes > waitingBytesMax {
		return false
	}
	*waiting += bytes
	return true
}

func newBatch() *batch { return &batch{over: make(chan struct{})} }

// Open opens the audit log in dir for appending.
func Open(dir string, o Options) (*Log, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	o.FileBytesMax = cmp.Or(o.FileBytesMax, 8<<20)
	o.Files = cmp.Or(o.Files, 4)
	if o.Now == nil {
		o.Now = time.Now
	}
	l := &Log{
		o: o, dir: dir, next: newBatch(),
		wake: task.NewSignal(), hurry: task.NewSignal(), done: make(chan struct{}),
	}
	if err := l.open(); err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	go l.run()
	return l, nil
}

// renew rewrites the current file without any lines that a power cut left incomplete. Rewriting
// also repairs a failed sync, after which lines are readable but not on disk, and later appends to
// the same file may be lost too.
func (l *Log) renew() error {
	b, err := durable.Read(l.o.FS, l.numbered(0), 2*l.o.FileBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if errors.Is(err, damage.ErrBadBlock) {
		kept, failure := discard.Keep(l.o.FS, l.numbered(0))
		l.o.Logger.Error("audit log: the file is damaged, and a new one begins", "kept", kept, "error", err)
		return failure
	}
	if err != nil {
		return fmt.Errorf("%w; move the file away", err)
	}
	var whole []byte
	torn := 0
	for line := range bytes.Lines(b) {
		if bytes.HasSuffix(line, []byte("\n")) && json.Valid(line) {
			whole = append(whole, line...)
		} else {
			torn++
		}
	}
	if torn > 0 {
		l.o.Logger.Warn("audit log: discarded lines that a power failure left incomplete", "lines", torn)
	}
	return durable.Replace(l.o.FS, l.numbered(0), whole)
}

// open opens the current file, and makes its directory entry durable.
func (l *Log) open() error {
	if err := l.renew(); err != nil {
		return err
	}
	file, err := l.o.FS.OpenReadWrite(l.numbered(0), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err = errors.Join(err, durable.SyncDir(l.o.FS, l.dir)); err != nil {
		return errors.Join(err, file.Close())
	}
	l.file, l.size = file, info.Size()
	return nil
}

// Note appends a line with the current time, without waiting for the disk.
func (l *Log) Note(e Event) {
	if e.Event != denied || l.denials.admit(&e) {
		l.add(e, false)
	}
}

// Keep appends a line, and returns once it is on disk, with all before it.
func (l *Log) Keep(e Event) {
	over := l.add(e, true)
	l.hurry.Wake()
	<-over
}

// Follow makes the log pass each further change to follower, which must not block or call the log.
func (l *Log) Follow(follower func(Event)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follower = follower
}

// add puts a line into the next batch. It returns a channel that is closed once that batch is
// written or lost. An awaited line needs no room, because each has a caller that waits.
func (l *Log) add(e Event, awaited bool) (over <-chan struct{}) {
	e.Time = l.o.Now().UTC()
	e.Principal = e.principal() // not redacted: an issuer's URL and an address look like credentials
	if e.Event == denied || strings.HasSuffix(e.Event, "_refused") {
		e.Outcome = Refused
	}
	e.Outcome = cmp.Or(e.Outcome, Done)
	e.Messages = slices.Clone(e.Messages[:min(len(e.Messages), MessagesMax)])
	texts := []*string{&e.User, &e.By, &e.Vhost, &e.Text, &e.To}
	for i := range e.Messages {
		texts = append(texts, &e.Messages[i])
	}
	for _, text := range texts {
		if *text = safetext.Redact(*text); len(*text) > textBytesMax {
			*text = (*text)[:textBytesMax-len(truncationMark)] + truncationMark
		}
	}
	line, err := json.Marshal(e)
	line = []byte(safetext.Escape(string(line)))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.follower != nil && e.IsChange() && json.Unmarshal(line, &e) == nil { // as Last will return it
		l.follower(e)
	}
	b := l.next
	if err != nil || (!awaited && !b.admit(&e, len(line)+1)) {
		b.lost++
	} else {
		b.lines = append(append(b.lines, line...), '\n')
	}
	if l.closed {
		l.settle(b, errors.New("the log is closed"))
		l.next = newBatch()
	} else {
		l.wake.Wake()
	}
	return b.over
}

// run writes batches until Close.
func (l *Log) run() {
	defer close(l.done)
	for range l.wake {
		l.flush()
		select {
		case <-l.hurry:
		case <-time.After(pause):
		}
	}
}

// flush writes the pending lines.
func (l *Log) flush() {
	l.mu.Lock()
	b := l.next
	l.next = newBatch()
	l.mu.Unlock()
	l.settle(b, panics.Try(l.o.Logger, panics.Exporter, func() error { return l.write(b.lines) }))
}

// settle wakes the callers that wait for a batch. If err is not nil, its lines count as lost.
func (l *Log) settle(b *batch, err error) {
	defer close(b.over)
	if err != nil {
		b.lost += bytes.Count(b.lines, []byte("\n"))
	}
	if b.lost > 0 {
		l.o.Logger.Error("audit log lost lines", "lines", b.lost, "error", err)
	}
}

// write appends lines and syncs them.
func (l *Log) write(lines []byte) error {
	if len(lines) == 0 {
		return nil
	}
	if l.file == nil { // a write, a sync or a rotation has failed
		if err := l.open(); err != nil {
			return err
		}
	}
	for len(lines) > 0 {
		n := l.fitting(lines)
		if n == 0 {
			if err := l.rotate(); err != nil {
				return err
			}
			continue
		}
		if _, err := l.file.WriteAt(lines[:n], l.size); err != nil {
			return l.abandon(err) // an encrypted file cannot be written at the same offset again
		}
		l.size += int64(n)
		lines = lines[n:]
	}
	if err := l.file.Sync(); err != nil {
		return l.abandon(err)
	}
	return nil
}

// abandon closes the file after an error, so that the next write first repairs it by rewriting it.
func (l *Log) abandon(err error) error {
	err = errors.Join(err, l.file.Close())
	l.file = nil
	return err
}

// fitting is how many bytes of whole lines the current file has room for; an empty one takes a line
// of any length.
func (l *Log) fitting(lines []byte) int {
	room := min(max(l.o.FileBytesMax-l.size, 0), int64(len(lines)))
	n := bytes.LastIndexByte(lines[:room], '\n') + 1
	if n == 0 && l.size == 0 {
		n = bytes.IndexByte(lines, '\n') + 1
	}
	return n
}

// rotate renames each file to the next higher number, which drops the oldest but for its changes.
func (l *Log) rotate() error {
	err := errors.Join(l.file.Sync(), l.file.Close())
	l.file = nil
	if err != nil {
		return err
	}
	err = l.preserveChanges()
	if err != nil { // an unreadable old file must not keep new lines out
		l.o.Logger.Error("audit log lost the changes of its oldest file", "error", err)
	}
	for n := l.o.Files - 1; n > 0; n-- {
		if err := l.o.FS.Rename(l.numbered(n-1), l.numbered(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if l.o.Files == 1 {
		if err := l.o.FS.Remove(l.numbered(0)); err != nil {
			return err
		}
	}
	return l.open()
}

func (l *Log) numbered(n int) string {
	name := l.o.FS.PathJoin(l.dir, Name)
	if n == 0 {
		return name
	}
	return fmt.Sprintf("%s.%d", name, n)
}

// Close writes the pending lines and closes the file. Lines added later are lost. Further calls do
// nothing.
func (l *Log) Close() error {
	l.mu.Lock()
	was := l.closed
	l.closed = true
	l.mu.Unlock()
	if was {
		return nil
	}
	close(l.wake) // add no longer sends once closed is set
	l.hurry.Wake()
	<-l.done
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}
