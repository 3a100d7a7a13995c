package simulation

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/vhostrestore"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// vhostRestore is the command "vhosts restore", on the operator's machine.
type vhostRestore struct {
	from      backup.Place // nil for the cluster's own backups
	vhost, as string
	replace   bool
	planned   func(*vhostrestore.Plan) error // may be nil
	at        time.Time                      // zero for the latest
	// via returns the node that gets the next request. An error ends the command, as a kill would.
	via func(path string) (*Node, error)
}

// viaNode sends every request of a restore to one node.
func viaNode(n *Node) func(string) (*Node, error) {
	return func(string) (*Node, error) { return n, nil }
}

// before returns the same restore, with a fault before each request of a step, such as "parts" or "replace".
func (x vhostRestore) before(step string, fault func()) vhostRestore {
	via := x.via
	x.via = func(path string) (*Node, error) {
		if strings.HasSuffix(path, "/restore/"+step) {
			fault()
		}
		return via(path)
	}
	return x
}

// run returns when the command ends. It may be called from any goroutine.
func (x vhostRestore) run(ctx context.Context, w *World) (*vhostrestore.Plan, error) {
	if x.from == nil {
		x.from = backup.Offered{Node: offerer{x.via}}
	}
	list, err := backup.List(ctx, x.from)
	if err != nil {
		return nil, err
	}
	past, _, err := backup.Choose(list, "", x.at, func(_, _ int64) {})
	if err != nil {
		return nil, err
	}
	scratch := node.Options{
		Config: config.Default(), FS: pagecache.New(1), Network: w.Network.Host("operator"), Logger: slog.New(slog.DiscardHandler),
		Fatal: func(err error) { w.Errorf("the restore has a fatal error: %v", err) },
	}
	scratch.Config.Data = "/scratch"
	return vhostrestore.Run(ctx, vhostrestore.Options{
		Vhost: x.vhost, As: x.as, Past: past, At: x.at, Scratch: scratch, Replace: x.replace, Planned: x.planned,
		Call: func(_ context.Context, method, path string, request, response any) error {
			n, err := x.via(path)
			if err != nil {
				return err
			}
			err = w.Operator.Call(n, method, path, request, response)
			if err != nil && strings.Contains(err.Error(), "503 Service Unavailable") {
				return api.Unavailable{Err: err}
			}
			if err != nil && strings.Contains(err.Error(), "404 Not Found") {
				return api.NotFound{Err: err}
			}
			return err
		},
	})
}

// offerer reads the cluster's own backups through its nodes.
type offerer struct {
	via func(path string) (*Node, error)
}

func (o offerer) BackupFiles(context.Context) (files []api.BackupFile, err error) {
	n, err := o.via(backupPath)
	if err == nil {
		err = n.world.Operator.Get(n, backupPath+"/files", &files)
	}
	return files, err
}

func (o offerer) OpenBackupFile(_ context.Context, name string) (io.ReadCloser, error) {
	n, err := o.via(backupPath)
	var content []byte
	if err == nil {
		err = n.world.Operator.Get(n, backupPath+"/files/"+name, &content)
	}
	return io.NopCloser(bytes.NewReader(content)), err
}

// mustRun restores a vhost, and returns the notes of the plan as one text.
func (x vhostRestore) mustRun(w *World) string {
	w.t.Helper()
	plan, err := x.run(context.Background(), w)
	w.Must("restore vhost "+x.vhost+" as "+x.as, err)
	return strings.Join(plan.Notes, "\n")
}

// mustFail fails the run unless the restore ends with an error that has a text.
func (x vhostRestore) mustFail(w *World, reason string) {
	w.t.Helper()
	if _, err := x.run(context.Background(), w); err == nil || !strings.Contains(err.Error(), reason) {
		w.Errorf("the restore of %s as %s returns %v, want %q", x.vhost, x.as, err, reason)
	}
}
