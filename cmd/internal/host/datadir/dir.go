package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication/durable"
)

// The layouts that this version reads and writes. Older versions refuse FormatEncrypted.
const (
	Format          = 1
	FormatEncrypted = 2
)

// FileBytesMax limits ReadFile. No file that a node writes with Replace is longer.
const FileBytesMax = 64 << 20

// The layout of a data directory.
const (
	lockFile     = "lock"
	IdentityFile = "node.json"
	LogDir       = "log"
	StoreDir     = "store"
	ImagesDir    = "images"  // earlier states, for a rewind
	HistoryDir   = "history" // earlier states, for searches of the message history
	StreamsDir   = "streams" // made with the first stream
	DamagedDir   = "damaged" // data that could not be repaired, until the node has copied it from the others
	LeftDir      = "left"    // the data of clusters that the node has left to join another
	DrillDir     = "drill"   // the copy on which a drill runs
	// LostTailPrefix begins the name of a file with a former primary's unreplicated messages.
	LostTailPrefix = "lost-tail-"
)

// Identity records which node and cluster a data directory belongs to.
type Identity struct {
	Format    int    `json:"format"`
	NodeID    uint64 `json:"node_id"`
	Groups    int    `json:"groups"`     // data groups
	ClusterID string `json:"cluster_id"` // "" while the cluster forms
	Joined    bool   `json:"joined"`     // joined a running cluster, and learns the members from it
	// Version is the last version that started here, "" for 0.1.0. Level is the feature level that
	// may be needed to read the directory.
	Version string `json:"version,omitempty"`
	Level   uint64 `json:"level,omitempty"`
	// Made is the version that created the directory. It is "" if version 0.1.0, which does not know
	// this field, has written the identity file.
	Made string `json:"made,omitempty"`
	// AddedGroups is how many of the Groups were added after the directory was created.
	AddedGroups int `json:"added_groups,omitempty"`
	// Balance is set on the founding nodes of a cluster that is created with automatic balancing
	// enabled.
	Balance bool `json:"balance,omitempty"`
	// JoinedBefore is set if the node had joined a cluster before a recovery made it the only member.
	// Its settings may not have the id and the number of groups that it got from that cluster.
	JoinedBefore bool `json:"joined_before,omitempty"`
	// ReadsCookie is set if the directory was created by a version that reads the Erlang cookie, and no
	// older version has written the identity file since.
	ReadsCookie bool `json:"reads_cookie,omitempty"`
	// GuardsPeers is set if the directory was created by a version that refuses an unprotected peer port, and no older
	// version has written the identity file since.
	GuardsPeers bool `json:"guards_peers,omitempty"`
	// Provisional is set on a node that founded a cluster for several nodes by itself. It serves no
	// clients until another node has joined.
	Provisional bool `json:"provisional,omitempty"`
}

// Program is the process that opens a directory: its version, the feature level that it reads, and
// its master keys.
type Program struct {
	Version string
	Level   uint64
	Keys    keyring.Source
}

// Dir is a locked data directory.
type Dir struct {
	fs        vfs.FS     // crypt if that is set, otherwise raw
	raw       vfs.FS     // without encryption
	crypt     *atrest.FS // nil unless keys are configured
	path      string
	lock      io.Closer
	program   Program
	fresh     bool // there was no identity
	listening bool // it has a socket

	copying  sync.Mutex // held while a file with a copy is changed or checked; guards restored
	restored []string   // the files that were repaired from their copies, until CheckCopies reports them

	changing      sync.Mutex // guards the following fields
	identity      Identity
	masters       keyring.Masters
	ring          keyring.Ring
	ringUncertain bool // the file may differ from ring, after a failed write
	staleKeyring  bool // the file cannot be opened, and nothing needs it
}

func orDefault(fs vfs.FS) vfs.FS {
	if fs == nil {
		return vfs.Default
	}
	return fs
}

func newDir(fs vfs.FS, path string, by Program) *Dir {
	fs = orDefault(fs)
	return &Dir{fs: fs, raw: fs, path: path, program: by}
}

// ErrNoData is returned for a directory that no node has used.
var ErrNoData = errors.New("not the data directory of a node")

// OpenUsed opens an existing data directory, for tools that work on a stopped node. For a
// misspelled path it creates nothing and returns ErrNoData.
func OpenUsed(fs vfs.FS, path string, by Program) (*Dir, error) {
	fs = orDefault(fs)
	for _, name := range []string{IdentityFile, LogDir, StoreDir} {
		if _, err := fs.Stat(filepath.Join(path, name)); err == nil {
			return Open(fs, path, by)
		}
	}
	return nil, fmt.Errorf("%s is %w", path, ErrNoData)
}

// Open creates the directory if necessary, locks it and reads its identity. A fresh directory has
// no identity until Claim. A nil fs is the operating system's. Errors: in use by another process;
// written by a newer version; damaged; keyring.Error.
func Open(fs vfs.FS, path string, by Program) (*Dir, error) {
	d := newDir(fs, path, by)
	if err := d.loadMasters(); err != nil {
		return nil, err
	}
	return d.open(d.unlock)
}

// open locks the directory and reads its identity file. It then calls unlock, which sets up the
// decryption of the files.
func (d *Dir) open(unlock func() error) (*Dir, error) {
	if err := d.lockDir(); err != nil {
		return nil, err
	}
	_ = d.restore(plainCopiedNames) // the reader of a file reports its damage
	err := d.read()
	if err == nil {
		err = unlock()
	}
	if err == nil && !d.fresh {
		err = d.readable()
	}
	if err != nil {
		_ = d.Close()
		return nil, err
	}
	_ = d.restore(copiedNames)
	return d, nil
}

// lockDir creates the directory if necessary and locks it.
func (d *Dir) lockDir() error {
	path := d.path
	if err := durable.MakeDir(d.raw, path, 0o755); err != nil {
		return unusable(path, err)
	}
	locking := vfs.Root(d.raw)
	if _, reads := d.raw.(readOnlyFS); reads {
		if has, _ := d.Has(lockFile); !has { // no process holds it, and a reader must not create it
			locking = d.raw
		}
	}
	lock, err := lockExclusively(locking, filepath.Join(path, lockFile))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("data directory %s is in use by another process: stop it, or give this process its own --data", path)
	}
	if err != nil {
		return unusable(path, err)
	}
	d.lock = lock
	return nil
}

// lockExclusively locks a file. On the operating system's file system it uses flock, as every
// release does: the fcntl lock of vfs.Default would not exclude them.
func lockExclusively(fs vfs.FS, name string) (io.Closer, error) {
	if watcher, ok := fs.(interface{ Watched() vfs.FS }); ok {
		fs = watcher.Watched()
	}
	if fs != vfs.Default {
		return fs.Lock(name)
	}
	lock, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close()
		return nil, &os.PathError{Op: "lock", Path: name, Err: err}
	}
	return lock, nil
}

// unusable adds the remedy to an error of the file system.
func unusable(path string, err error) error {
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("data directory %s: %w (user id %d needs write access: chown it, or choose another directory with --data)", path, err, os.Getuid())
	}
	return fmt.Errorf("data directory %s: %w (choose another with --data)", path, err)
}

func (d *Dir) read() error {
	if _, err := d.fs.Stat(filepath.Join(d.path, restoringFile)); err == nil {
		return fmt.Errorf("data directory %s is half restored: run understudy restore again, which starts over", d.path)
	}
	name := filepath.Join(d.path, IdentityFile)
	b, err := d.ReadFile(IdentityFile)
	if errors.Is(err, os.ErrNotExist) {
		d.fresh = true
		return d.refuseForeign()
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := json.Unmarshal(b, &d.identity); err != nil {
		return fmt.Errorf("%s is damaged: it is not valid JSON; restore it, or replace this member with an empty --data", name)
	}
	if d.identity.Format < 1 {
		return fmt.Errorf("%s is damaged: it names no format; restore it, or replace this member with an empty --data", name)
	}
	return d.identityReadable()
}

// refuseForeign refuses a directory that has a Raft log or a store but no identity file. They may
// be another node's, and two nodes must not vote with the same log. It also refuses the files of streams,
// which a new cluster would delete.
func (d *Dir) refuseForeign() error {
	for _, name := range []string{LogDir, StoreDir} {
		if _, err := d.fs.Stat(filepath.Join(d.path, name)); err == nil {
			return fmt.Errorf("data directory %s has a %s but no %s: restore that file, or use an empty --data", d.path, name, IdentityFile)
		}
	}
	if has, err := d.HasStreams(); !has {
		return err
	}
	return fmt.Errorf("data directory %s has files of streams but no %s: mount or restore the rest of the data, or empty %s to give them up",
		d.path, IdentityFile, d.Path(StreamsDir))
}

// Identity returns the record of which node and cluster the directory belongs to.
func (d *Dir) Identity() Identity {
	d.changing.Lock()
	defer d.changing.Unlock()
	return d.identity
}

// Groups returns the ids of the system group and of all data groups.
func (d *Dir) Groups() (ids []uint64) {
	for id := range uint64(d.Identity().Groups + 1) {
		ids = append(ids, id)
	}
	return ids
}

// Fresh reports whether no node has claimed the directory yet.
func (d *Dir) Fresh() bool {
	d.changing.Lock()
	defer d.changing.Unlock()
	return d.fresh
}

// Claim records that an unused directory belongs to the node that want describes. For a used one it
// checks that the node id and the number of groups match. Afterwards this version may write to the
// directory.
func (d *Dir) Claim(want Identity) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.fresh {
		want.Format, want.Version, want.Made = Format, d.program.Version, d.program.Version
		want.ReadsCookie = true
		want.GuardsPeers = true
		if !d.ring.IsZero() {
			want.Format = FormatEncrypted
		}
		return d.write(want)
	}
	if d.identity.NodeID != want.NodeID {
		return fmt.Errorf("data directory %s belongs to node %d, not to node %d: start with --node-id %d or with another --data",
			d.path, d.identity.NodeID, want.NodeID, d.identity.NodeID)
	}
	if first := d.identity.Groups - d.identity.AddedGroups; want.Groups < first || want.Groups > d.identity.Groups {
		return fmt.Errorf("data directory %s was created with --groups %d, which cannot be changed: start with that value, not with %d; "+
			"\"understudy groups add\" adds groups to a running cluster", d.path, first, want.Groups)
	}
	if d.identity.Version == d.program.Version {
		return nil
	}
	next := d.identity
	next.Version = d.program.Version
	return d.write(next)
}

// SetClusterID records the cluster's id once it is known. It refuses to change it.
func (d *Dir) SetClusterID(id string) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.identity.ClusterID == id {
		return nil
	}
	if d.identity.ClusterID != "" {
		return fmt.Errorf("data directory %s belongs to cluster %s, not to cluster %s", d.path, d.identity.ClusterID, id)
	}
	next := d.identity
	next.ClusterID = id
	return d.write(next)
}

// RaiseLevel records the feature level that may be needed to read the directory. It never lowers
// it.
func (d *Dir) RaiseLevel(level uint64) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.identity.Level >= level {
		return nil
	}
	next := d.identity
	next.Level = level
	return d.write(next)
}

// SetGroups records that the cluster has grown to a number of data groups. It never lowers it.
func (d *Dir) SetGroups(total int) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.identity.Groups >= total {
		return nil
	}
	next := d.identity
	next.Groups, next.AddedGroups = total, next.AddedGroups+total-next.Groups
	return d.write(next)
}

// Join records that a node without a log takes its members from a running cluster.
func (d *Dir) Join(node uint64, cluster string, groups int) error {
	if d.Fresh() {
		return d.Claim(Identity{NodeID: node, Groups: groups, ClusterID: cluster, Joined: true})
	}
	if err := d.SetGroups(groups); err != nil {
		return err
	}
	d.changing.Lock()
	defer d.changing.Unlock()
	next := d.identity
	next.Joined = true
	next.Balance = false
	return d.write(next)
}

// EndProvisional records that the node may serve clients alone.
func (d *Dir) EndProvisional() error {
	d.changing.Lock()
	defer d.changing.Unlock()
	next := d.identity
	next.Provisional = false
	return d.write(next)
}

// ReplaceClusterID records that the node is a new cluster of its own from now on.
func (d *Dir) ReplaceClusterID(id string) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	next := d.identity
	next.ClusterID = id
	next.JoinedBefore = next.JoinedBefore || next.Joined
	next.Joined = false
	return d.write(next)
}

// write replaces the identity on disk atomically.
func (d *Dir) write(next Identity) error {
	b, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := d.Replace(IdentityFile, append(b, '\n')); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	d.identity = next
	d.fresh = false
	return nil
}

// ReadFile reads a file of the directory.
func (d *Dir) ReadFile(name string) ([]byte, error) {
	return durable.Read(d.fs, filepath.Join(d.path, name), FileBytesMax)
}

// Replace writes a file of the directory, atomically and durably.
func (d *Dir) Replace(name string, b []byte) error {
	if hasCopy(name) {
		d.copying.Lock()
		defer d.copying.Unlock()
		if name == IdentityFile {
			if err := d.removeStaleCopies(); err != nil {
				return err
			}
		}
		return durable.ReplaceWithCopy(d.fsOf(name), d.Path(name), b)
	}
	return durable.Replace(d.fs, filepath.Join(d.path, name), b)
}

// Remove removes a file of the directory durably.
func (d *Dir) Remove(name string) error {
	return d.withoutCopy(name, func() error { return durable.Remove(d.fs, d.Path(name)) })
}

// Close removes the socket and releases the lock.
func (d *Dir) Close() error {
	if d.listening {
		d.listening = false
		_ = vfs.Root(d.raw).Remove(d.Path(SocketFile)) // the next Listen replaces it otherwise
	}
	return d.lock.Close()
}

// FS returns the file system. Everything in the directory is read and written through it.
func (d *Dir) FS() vfs.FS { return d.fs }

// Path returns the path of a name in the directory, or without a name that of the directory.
func (d *Dir) Path(name ...string) string { return filepath.Join(d.path, filepath.Join(name...)) }

// At returns another directory on the same file system, without a lock or an identity.
func (d *Dir) At(path string) *Dir { return &Dir{fs: d.fs, raw: d.raw, path: path} }

// Stores returns the directory of the state machine's store, and those of its copies that are kept
// for rewinding.
func (d *Dir) Stores() []string {
	list := []string{d.Path(StoreDir)}
	images, _ := d.fs.List(d.Path(ImagesDir)) // there may be none
	slices.Sort(images)
	for _, name := range images {
		if s, err := d.fs.Stat(d.Path(ImagesDir, name)); err == nil && s.IsDir() {
			list = append(list, d.Path(ImagesDir, name))
		}
	}
	return list
}
