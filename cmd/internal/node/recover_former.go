package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/log"
)

// RecoveryPlan is the result of PlanRecovery.
type RecoveryPlan struct {
	standby.Copy
	SetAside []string // the former clusters whose data the node has kept
	Damaged  []string // the damaged or incomplete files, whose messages may be lost whatever their age
}

// PlanRecovery states what ForceNewCluster would keep of a stopped node's data, and changes no byte of
// it. If former is not "", it describes the data of that former cluster instead, which UndoRejoin puts
// back.
func PlanRecovery(ctx context.Context, o Options, former string) (p RecoveryPlan, err error) {
	o.FS = datadir.ReadOnly(o.FS)
	dir, err := openUsedOrFormer(o)
	if err != nil {
		return p, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if err := rejoin.RequireNoUndo(dir); err != nil {
		return p, err
	}
	p.SetAside = rejoin.SetAside(dir)
	if former == "" || (former == dir.Identity().ClusterID && !rejoin.Unfinished(dir)) {
		if err := requireOwnLog(ctx, o, dir); err != nil {
			return p, err
		}
		if p.Copy, err = surveyPresent(ctx, o, dir); err == nil {
			p.Damaged, err = salvage.Inspect(ctx, salvage.Options{Dir: dir, Fatal: o.Fatal})
		}
		return p, err
	}
	aside, err := rejoin.OpenSetAside(dir, former)
	if err != nil {
		return p, err
	}
	if p.Copy, err = standby.Survey(ctx, aside, o.Logger); err == nil {
		p.Damaged, err = salvage.Inspect(ctx, salvage.Options{Dir: aside, Fatal: o.Fatal})
	}
	return p, errors.Join(err, aside.Close())
}

// UndoRejoin puts back the data of a former cluster that a stopped node has set aside, or was about
// to. The node is then a member of that fenced cluster again. Its present data is set aside in turn.
func UndoRejoin(_ context.Context, o Options, former string) error {
	dir, err := openStopped(o)
	if err != nil {
		return err
	}
	return errors.Join(rejoin.Undo(dir, former), dir.Close())
}

// FinishUndo completes an interrupted UndoRejoin, if there is one. PlanRecovery fails until then.
func FinishUndo(o Options) error {
	dir, err := openStopped(o)
	if err != nil {
		return err
	}
	return dir.Close()
}

// openUsedOrFormer opens the data directory of a stopped node, which has no identity during some steps of a
// rejoin.
func openUsedOrFormer(o Options) (*datadir.Dir, error) {
	open := datadir.OpenUsed
	if _, err := o.host().Stat(filepath.Join(o.Config.Data, datadir.FormerDir)); err == nil {
		open = datadir.Open
	}
	return open(o.FS, o.Config.Data, o.program())
}

// openStopped opens the data directory of a stopped node for changes.
func openStopped(o Options) (*datadir.Dir, error) {
	dir, err := openUsedOrFormer(o)
	if err != nil {
		return nil, err
	}
	if err := dir.PrepareToWrite(); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if err := rejoin.FinishUndo(dir); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// surveyPresent describes a stopped node's present data. If there is none, the error wraps
// standby.ErrNoCopy, and names the data that a rejoin has set aside.
func surveyPresent(ctx context.Context, o Options, dir *datadir.Dir) (c standby.Copy, err error) {
	err = standby.ErrNoCopy
	if !rejoin.Unfinished(dir) {
		if aside, _ := dir.DamagedDirs(); aside != nil {
			return c, fmt.Errorf("the node has set damaged data aside in %s. A recovery keeps the newest copy of each group, "+
				"and lists the losses", dir.Path(aside[0]))
		}
		if err = requireLogAndStore(dir); err == nil {
			c, err = standby.Survey(ctx, dir, o.Logger)
		}
	}
	if store.IsDamage(err) || errors.Is(err, damage.ErrUnusable) || errors.As(err, new(*log.DamageError)) {
		err = fmt.Errorf("%w. A recovery keeps the usable data and the original files, and lists the losses", err)
	}
	if way := rejoin.WayBack(dir); way != "" && errors.Is(err, standby.ErrNoCopy) {
		err = unfinishedRejoin(fmt.Sprintf("the node in %s has not finished its rejoin, and has no data of its new cluster. %s", dir.Path(), way))
	}
	return c, err
}

// requireOwnLog refuses the empty cluster that nodes found when all of them start without their logs and stores.
// A recovery would report that it keeps everything, and delete the real cluster's streams.
func requireOwnLog(ctx context.Context, o Options, dir *datadir.Dir) error {
	// Another cluster id alone proves nothing, because an interrupted recovery also leaves one.
	if several, err := dir.Companions().StreamsKnowSeveralLogs(dir.FS()); !several {
		return damage.Explain(err)
	}
	if c, _ := standby.Survey(ctx, dir, o.Logger); !c.Foreign { // the recovery reports any error
		return nil
	}
	return fmt.Errorf("%s and %s were created after the loss of the real ones, and have no data of cluster %s. "+
		"Put the real ones back, choose another survivor, or restore a backup. To continue with these, first move %s away",
		dir.Path(datadir.LogDir), dir.Path(datadir.StoreDir), dir.Identity().ClusterID, dir.Path(datadir.StreamsDir))
}

// unfinishedRejoin is a standby.ErrNoCopy with a remedy of its own.
type unfinishedRejoin string

func (e unfinishedRejoin) Error() string { return string(e) }

func (unfinishedRejoin) Unwrap() error { return standby.ErrNoCopy }
