package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Rejoin prepares a stopped node of a former primary to start as a standby of the new primary.
type Rejoin struct {
	Host    platform.Host   // the zero value is the operating system
	Data    string          // the node's data directory
	Program datadir.Program // the version and the keys with which Data is opened
	Sources []string        // link addresses of the new primary
	Token   string          // file with the token to present to the new primary
	TLS     certs.Files
	Seed    bool // skip the rewind, so that the node starts from an initial snapshot
	Logger  *slog.Logger
}

// Rejoined is the result of Rejoin.Run.
type Rejoined struct {
	Way      string   `json:"way"`              // rewind or seed
	Reason   string   `json:"reason,omitempty"` // why the node was not rewound
	Former   string   `json:"former"`           // the directory to which the old data was moved
	Seconds  float64  `json:"seconds"`
	Commands []string `json:"commands"` // the operator's next command lines, which the caller fills in
	NodeID   uint64   `json:"-"`
	*standby.Rewound
}

// Run rewinds the node if that is possible, and moves its old data to a sibling directory.
func (j *Rejoin) Run(ctx context.Context) (*Rejoined, error) {
	began := time.Now()
	next := j.Data + ".rejoined"
	if err := j.undoPartialSwap(next); err != nil {
		return nil, err
	}
	dir, err := datadir.OpenUsed(j.Host.Disk(), j.Data, j.Program) // fails if the node is running
	if errors.Is(err, datadir.ErrNoData) {
		return nil, fmt.Errorf("%w (--data): a node without data needs no rejoin; start it with --link-seed", err)
	}
	if err != nil {
		return nil, err
	}
	r := &Rejoined{Way: "rewind", NodeID: dir.Identity().NodeID}
	if r.Rewound, err = j.rewind(ctx, dir, next); errors.Is(err, standby.ErrNoRewind) {
		r.Way = "seed"
		r.Reason = err.Error()
		err = nil
	}
	if err == nil && r.Way == "rewind" {
		err = dir.ShareKeys(next)
	}
	err = errors.Join(err, dir.Close())
	if errors.Is(err, standby.ErrNoPrimary) {
		return nil, fmt.Errorf("%w (nothing was changed)", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w (nothing was changed; --seed skips the rewind)", err)
	}
	if r.Former, err = j.swap(next, r.Way == "rewind"); err != nil {
		return nil, err
	}
	if err := j.keepKeys(dir, r.Former); err != nil {
		return nil, err
	}
	if r.Way == "seed" {
		if err := standby.ExpectStandby(j.Host.Disk(), j.Data); err != nil {
			return nil, fmt.Errorf("%w (the old data is in %s)", err, r.Former)
		}
	}
	r.Seconds = time.Since(began).Seconds()
	return r, nil
}

// rewind builds the node's state as of the promotion in the new directory next. It returns
// standby.ErrNoRewind if the node must start from an initial snapshot instead.
func (j *Rejoin) rewind(ctx context.Context, dir *datadir.Dir, next string) (*standby.Rewound, error) {
	keys, err := pairing.Open(dir)
	if err != nil {
		return nil, err
	}
	o := standby.RewindOptions{
		Host: j.Host, Dir: dir, Sources: j.Sources, Token: j.Token, TLS: j.TLS, Keys: keys, To: next, Logger: j.Logger,
	}
	if err := standby.CheckSources(ctx, o); err != nil {
		return nil, err
	}
	if j.Seed {
		return nil, fmt.Errorf("%w: --seed was given", standby.ErrNoRewind)
	}
	return standby.Rewind(ctx, o)
}

// swap renames the old data directory, and returns its new path. If the node was rewound, next
// becomes the data directory; otherwise next is removed.
func (j *Rejoin) swap(next string, rewound bool) (aside string, err error) {
	aside = fmt.Sprintf("%s.former-%s", j.Data, time.Now().UTC().Format("20060102T150405"))
	if err := durable.Rename(j.Host.Disk(), j.Data, aside); err != nil {
		return "", fmt.Errorf("move the old data directory: %w", err)
	}
	if !rewound {
		return aside, j.Host.Disk().RemoveAll(next)
	}
	if err := durable.Rename(j.Host.Disk(), next, j.Data); err != nil {
		return "", fmt.Errorf("move the rewound data into place (the old data is in %s): %w; run the command again", aside, err)
	}
	return aside, nil
}

// HasLinkKeys reports whether a data directory has the keys of a paired node.
func HasLinkKeys(data string) bool { return hasLinkKeys(platform.Host{}, data) }

func hasLinkKeys(host platform.Host, data string) bool {
	_, err := host.Stat(filepath.Join(data, pairing.Dir))
	return err == nil
}

// keepKeys copies a paired node's keys from its old data directory into the new one. The old one keeps
// them, so that it can be moved back.
func (j *Rejoin) keepKeys(dir *datadir.Dir, former string) error {
	if !hasLinkKeys(j.Host, former) {
		return nil
	}
	from := filepath.Join(former, pairing.Dir)
	if err := errors.Join(durable.MakeDir(j.Host.Disk(), j.Data, 0o700), dir.ShareKeys(j.Data),
		dir.At(former).Clone(pairing.Dir, dir.At(j.Data))); err != nil {
		return fmt.Errorf("keep the node's link keys: %w; copy %s into %s before you start the node", err, from, j.Data)
	}
	return nil
}

// undoPartialSwap moves the old data directory back if an earlier rejoin was interrupted after
// renaming it, and before putting the new one in its place.
func (j *Rejoin) undoPartialSwap(next string) error {
	if _, err := j.Host.Stat(j.Data); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if _, err := j.Host.Stat(next); err != nil {
		return nil
	}
	parent := filepath.Dir(j.Data)
	names, err := j.Host.Disk().List(parent)
	aside := slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, filepath.Base(j.Data)+".former-") })
	if err != nil || len(aside) == 0 {
		return err
	}
	if err := durable.Rename(j.Host.Disk(), filepath.Join(parent, slices.Max(aside)), j.Data); err != nil {
		return fmt.Errorf("resume an interrupted rejoin: %w", err)
	}
	return nil
}
