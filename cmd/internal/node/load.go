package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// At a cluster's first start, the definitions of --load-definitions are validated before anything
// else, and copied into the data directory until they are loaded, so that a crash does not lose
// them. Later starts load them if they are new or have changed. Errors are then logged, and do not
// stop the node.

const (
	pendingFile    = "definitions.pending"
	loadedFile     = "definitions.loaded" // a hash of what was loaded last
	pendingBytes   = datadir.FileBytesMax // limits the total size of the definitions files
	loadedBy       = identity.NodeOwner
	loadAgainAfter = time.Second
)

// toLoad are definitions that are to be loaded before clients are served.
type toLoad struct {
	sources []definitions.Source
	first   bool // this is the cluster's first start
	hash    string
}

// loader loads the definitions that a node is started with.
type loader struct {
	cfg     *config.Config
	plan    *startup.Plan
	dir     *datadir.Dir
	log     *slog.Logger
	pending atomic.Pointer[toLoad] // nil if nothing is left to load
}

// takeDefinitions reads the configured files, or the copy left by an unfinished first start. At a
// first start the error lists every fault.
func (l *loader) takeDefinitions() error {
	text, err := l.dir.ReadFile(pendingFile)
	if err == nil {
		l.pending.Store(&toLoad{sources: []definitions.Source{{Text: text}}, first: true})
		return nil
	}
	if !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("data directory: %w", err)
	}
	sources := l.translatedParameters()
	once := append(l.translatedVhosts(), l.translatedPermissions()...)
	if (l.cfg.LoadDefinitions == "" && sources == nil && once == nil && !l.replacesSingleRabbitMQ()) || l.plan.Join != nil {
		return nil
	}
	files, err := readSources(l.cfg.LoadDefinitions)
	sources = append(sources, files...)
	load := toLoad{sources: append(once, sources...), first: l.dir.Fresh(), hash: hashOf(sources)}
	switch {
	case err != nil && load.first:
		return fmt.Errorf("--load-definitions: %w", err)
	case err != nil:
		l.log.Warn("cannot check the definitions for changes", "error", err)
	case load.first:
		return l.validate(&load)
	default:
		l.takeChanged(&load)
	}
	return nil
}

// validate checks the definitions of a first start, and schedules them.
func (l *loader) validate(load *toLoad) error {
	d, err := definitions.Read("", load.sources...)
	if err == nil {
		if _, err = definitions.Check(d, l.firstState(), l.cfg.SkipRefused); err != nil {
			err = fmt.Errorf("%w\n(--skip-refused skips these and loads the rest)", err)
		}
	}
	if err != nil {
		return fmt.Errorf("--load-definitions: %s:\n%w", l.cfg.LoadDefinitions, err)
	}
	load.sources = append(l.firstClass(d), load.sources...)
	l.pending.Store(load)
	return nil
}

// takeChanged schedules the definitions of a later start if they have changed.
func (l *loader) takeChanged(load *toLoad) {
	last, err := l.dir.ReadFile(loadedFile)
	switch {
	case errors.Is(err, os.ErrNotExist) && l.dir.Identity().Version != "": // the setting is new
		l.pending.Store(load)
		return
	case errors.Is(err, os.ErrNotExist): // 0.1.0 ran here last, and kept no record of loading them
		l.log.Info("definitions are assumed to be loaded: they are loaded again when they change", "path", l.cfg.LoadDefinitions)
		err = l.dir.Replace(loadedFile, []byte(load.hash))
	case err == nil && string(last) == load.hash:
		l.log.Info("definitions have not changed since they were loaded", "path", l.cfg.LoadDefinitions)
	case err == nil:
		l.pending.Store(load)
	}
	if err != nil {
		l.log.Warn("cannot check the definitions for changes", "error", err)
	}
}

// readSources reads a file, or a directory's files in name order. Hidden files, such as the
// versions that Kubernetes keeps, are skipped.
func readSources(path string) ([]definitions.Source, error) {
	if path == "" {
		return nil, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	names := []string{path}
	if info.IsDir() {
		names = nil
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			name := filepath.Join(path, e.Name())
			if info, err := os.Stat(name); err == nil && !info.IsDir() && !strings.HasPrefix(e.Name(), ".") {
				names = append(names, name)
			}
		}
	}
	var sources []definitions.Source
	left := int64(pendingBytes)
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			return nil, err
		}
		left -= info.Size()
		if left < 0 {
			return nil, fmt.Errorf("%s: the definitions exceed the limit of %d bytes: start without them, and run understudy definitions import",
				name, pendingBytes)
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		s := definitions.Source{Text: text, Configured: true}
		if len(names) > 1 {
			s.Name = filepath.Base(name)
		}
		sources = append(sources, s)
	}
	return sources, nil
}

func hashOf(sources []definitions.Source) string {
	h := sha256.New()
	for _, s := range sources {
		fmt.Fprintf(h, "%d ", len(s.Text))
		h.Write(s.Text)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// firstState returns the users and vhosts of a new cluster.
func (l *loader) firstState() definitions.State {
	state := management.DefinitionRules()
	state.HasUser = func(name string) bool { return name == l.cfg.DefaultUser }
	state.Vhost = func(name string) (definitions.Vhost, bool) { return definitions.Vhost{}, name == l.cfg.DefaultVhost }
	return state
}

// keepDefinitions copies the definitions of a first start into the data directory.
func (l *loader) keepDefinitions() error {
	load := l.pending.Load()
	if load == nil || !load.first || load.hash == "" {
		return nil
	}
	d, err := definitions.Read("", load.sources...)
	if err != nil {
		return err
	}
	return errors.Join(l.dir.Replace(pendingFile, d.Text()), l.dir.Replace(loadedFile, []byte(load.hash)))
}

// skipFirstLoad drops the definitions of a first start if the cluster turns out to exist, where they
// would undo later changes.
func (l *loader) skipFirstLoad(exists bool) error {
	if load := l.pending.Load(); !exists || load == nil || !load.first {
		return nil
	}
	l.pending.Store(nil)
	return l.dir.Remove(pendingFile)
}

// bringsAdministrator reports whether the definitions of a first start contain the default user or
// another administrator.
func (l *loader) bringsAdministrator() bool {
	load := l.pending.Load()
	if load == nil || !load.first {
		return false
	}
	d, err := definitions.Read("", load.sources...)
	if err != nil {
		return false // loading reports the error
	}
	itself, another := l.administratorIn(d)
	return itself || another
}

// administratorIn reports whether d contains the default user, and whether it contains another
// administrator.
func (l *loader) administratorIn(d *definitions.File) (itself, another bool) {
	for _, u := range d.Users {
		itself = itself || u.Name == l.cfg.DefaultUser
		another = another || (u.Tags != nil && slices.Contains(*u.Tags, api.TagAdministrator))
	}
	return itself, another
}

// loadDefinitions loads the scheduled definitions, and retries while the cluster is unavailable.
func (n *Node) loadDefinitions(ctx context.Context) {
	load := n.loader.pending.Load()
	if load == nil {
		return
	}
	for {
		leftOut, err := n.management.ImportDefinitions(ctx, loadedBy, "", n.cfg.SkipRefused, load.sources...)
		if err == nil {
			err = n.loaded(ctx, load)
		}
		switch {
		case err == nil:
			for _, what := range leftOut {
				n.log.Warn("definitions: skipped", "what", what)
			}
			n.log.Info("definitions are loaded", "path", n.cfg.LoadDefinitions)
			n.loader.pending.Store(nil)
			return
		case errors.As(err, new(api.Unavailable)):
			n.log.Warn("definitions are not loaded yet", "error", err)
		case load.first:
			n.o.Fatal(fmt.Errorf("load definitions: %w", err))
			return
		default:
			n.log.Error("definitions have changed, but cannot be loaded", "path", n.cfg.LoadDefinitions, "error", err)
			n.loader.pending.Store(nil)
			return
		}
		if !task.Sleep(ctx, loadAgainAfter) {
			return
		}
	}
}

// loaded records that the definitions are loaded.
func (n *Node) loaded(ctx context.Context, load *toLoad) error {
	if !load.first {
		return n.dir.Replace(loadedFile, []byte(load.hash))
	}
	err := n.dropFirstUser(ctx, load.sources)
	if err != nil { // another initial member may have dropped the user at the same moment
		err = n.dropFirstUser(ctx, load.sources)
	}
	if err != nil {
		return err
	}
	return n.dir.Remove(pendingFile)
}

// dropFirstUser deletes the default user if the definitions have their own administrator, as
// RabbitMQ does, so that no well-known password stays valid.
func (n *Node) dropFirstUser(ctx context.Context, sources []definitions.Source) error {
	d, err := definitions.Read("", sources...)
	if err != nil {
		return err
	}
	if n.loader.onlyDefinedUsers() {
		return n.keepToDefinitions(ctx, d)
	}
	if itself, another := n.loader.administratorIn(d); itself || !another || !hasUser(n.groups, n.cfg.DefaultUser) {
		return nil
	}
	return n.accounts.DeleteUser(ctx, loadedBy, n.cfg.DefaultUser)
}

func hasUser(set *groups.Set, name string) (has bool) {
	set.View(groups.System, func(m *core.View) {
		has = slices.ContainsFunc(m.Users(), func(u core.UserInfo) bool { return u.Name == name })
	})
	return has
}
