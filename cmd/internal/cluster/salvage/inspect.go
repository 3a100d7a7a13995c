package salvage

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/log"
)

// Inspect reads all of a stopped node's log, store and streams, and returns the damaged or incomplete ones. It changes nothing.
func Inspect(ctx context.Context, o Options) ([]string, error) {
	if has, err := o.Dir.Has(datadir.LogDir); !has {
		return nil, err
	}
	r := newRun(o)
	r.readOnly = true
	old, err := r.open(func(log.Loss) error {
		r.noteDamaged(r.Dir.Path(datadir.LogDir))
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = errors.Join(r.listDamaged(ctx, old), old.Close(), r.log.Close())
	return r.Files, err
}

func (r *run) listDamaged(ctx context.Context, old *store.Salvage) error {
	for _, s := range r.log.Segments() {
		if err := r.log.Check(s, func(int) error { return ctx.Err() }); err != nil {
			return err
		}
	}
	if files := r.found.Status().Unreadable; len(files) > 0 { // their messages may be intact
		return errors.New(files[0].Cause)
	}
	for _, f := range r.found.Status().Files {
		r.noteDamaged(f.Path)
	}
	// An older copy may have messages whose bodies the log has dropped since. They would block their queues.
	older := errors.Is(r.Dir.Companions().CheckStore(r.Dir.FS(), r.Dir.Path(datadir.LogDir)), damage.ErrUnusable)
	if old.Damage != nil || older || RequireFinished(r.Dir) != nil {
		r.noteDamaged(r.Dir.Path(datadir.StoreDir))
	}
	for _, id := range r.all {
		if !r.changes(id) {
			continue
		}
		intact, err := old.StreamsIntact(r.Dir.FS(), r.Dir.Path(datadir.StreamsDir), id)
		if err != nil {
			return err
		}
		if !intact {
			r.noteDamaged(r.Dir.Path(datadir.StreamsDir))
		}
	}
	return nil
}
