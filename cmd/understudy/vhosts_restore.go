package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/vhostrestore"
	"github.com/understudy-mq/understudy/internal/atrest"
)

// vhostRestore is the command "vhosts restore" with its flags.
type vhostRestore struct {
	cmd                          *cobra.Command
	o                            vhostrestore.Options
	at, id, scratch, bridgesFile string
	from                         func(context.Context) (backup.Place, []*backup.Backup, error)
	identities                   func() (backup.Identities, error)
}

func restoreVhost() *cobra.Command {
	x := &vhostRestore{}
	x.cmd = verb("restore NAME --as NEW --from PLACE", "Restore a virtual host from a backup into the running cluster, under a new name",
		cobra.ExactArgs(1), x.run)
	x.cmd.Long = `Restore one vhost, as it was at the time --at, under a name that does not exist yet. The cluster and its
standby keep running. The new vhost refuses clients until it is complete, and then only you have
permissions in it. Restored messages do not expire unless you add --expire. Sessions, shovels and
federation upstreams are left out.

This command reads the backup, not the nodes. It replays the entire backup in a temporary directory,
so it needs the memory and disk of a node: prefer a host that runs none.`
	x.from = fromFlag(x.cmd)
	x.identities = identityFlag(x.cmd)
	f := x.cmd.Flags()
	f.StringVar(&x.o.As, "as", "", "name of the new vhost")
	f.StringVar(&x.at, "at", "", `point in time to restore, such as 2027-03-01T11:59:59Z or "10m ago" (default: the latest)`)
	f.StringVar(&x.id, "backup", "", "ID of the backup to restore from (default: the newest that covers --at)")
	f.StringVar(&x.scratch, "scratch", "", "directory for the temporary replay of the backup (default: the system's temporary directory)")
	f.StringVar(&x.bridgesFile, "bridges-to", "", "new file that gets the vhost's shovels and federation upstreams, as definitions")
	f.BoolVar(&x.o.Expire, "expire", false, "keep the times at which messages expire, even if they have passed")
	f.BoolVar(&x.o.DryRun, "dry-run", false, "describe the restore, and leave the cluster unchanged")
	return x.cmd
}

func (x *vhostRestore) run(c *client, args []string) (err error) {
	x.o.Vhost = args[0]
	if x.o.As == "" {
		return console.Usagef("--as must name the new vhost")
	}
	if _, err := os.Lstat(x.bridgesFile); err == nil {
		return console.Usagef("--bridges-to: %s already exists", x.bridgesFile)
	}
	ctx, stop := console.Interruptible(x.cmd.Context())
	defer stop()
	if err := x.chooseBackup(ctx); err != nil {
		return err
	}
	if x.o.Scratch.Config.Data, err = os.MkdirTemp(x.scratch, "understudy-restore-"); err != nil {
		return fmt.Errorf("--scratch: %w", err)
	}
	plan, err := x.restore(ctx, c)
	if err := errors.Join(err, os.RemoveAll(x.o.Scratch.Config.Data)); err != nil {
		return err
	}
	if x.o.DryRun {
		return c.result(plan, "The cluster is unchanged.")
	}
	return c.result(plan, "Vhost '%s' is restored, and serves clients.", console.Cell(plan.As))
}

// chooseBackup finds the backup, and prepares its replay. The replay of an encrypted backup is
// encrypted too, with a key that is never stored.
func (x *vhostRestore) chooseBackup(ctx context.Context) (err error) {
	var when time.Time
	if x.at != "" {
		if when, err = parseTime(x.cmd, "--at", x.at); err != nil {
			return err
		}
	}
	ids, err := x.identities()
	if err != nil {
		return err
	}
	place, list, err := x.from(ctx)
	if err != nil {
		return err
	}
	past, b, err := backup.Choose(list, x.id, when, console.Progress(os.Stderr, "reading the backup"))
	if err != nil {
		return fmt.Errorf("%s: %w", place, err)
	}
	if when.IsZero() && x.id == "" {
		warn(x.cmd.ErrOrStderr(), skippedBackups(x.cmd.Context(), list, b))
	}
	x.o.Past = past
	x.o.At = cmp.Or(when, b.Until)
	x.o.Scratch = nodeOptions(config.Default(), stderrLogger("warn"))
	if len(b.EncryptedTo) > 0 {
		x.o.Scratch.FS = atrest.New(vfs.Default, atrest.NewKey())
	}
	return console.Usage(b.Unlock(ids))
}

func (x *vhostRestore) restore(ctx context.Context, c *client) (*vhostrestore.Plan, error) {
	var activity atomic.Pointer[string]
	activity.Store(new("waiting for " + c.URL))
	defer c.Status.Start(func() string { return *activity.Load() })()
	x.o.Activity = func(text string) { activity.Store(&text) }
	x.o.Planned = func(p *vhostrestore.Plan) error { return x.announce(c, p) }
	x.o.Post = func(ctx context.Context, path string, request, response any) error {
		text, err := c.Ask(ctx, http.MethodPost, path, request)
		if err != nil || response == nil {
			return err
		}
		return c.Decode(text, response)
	}
	return vhostrestore.Run(ctx, x.o)
}

// announce prints the plan, and saves the bridges.
func (x *vhostRestore) announce(c *client, p *vhostrestore.Plan) error {
	out := c.out
	if c.json {
		out = c.Progress
	}
	fmt.Fprintf(out, "Vhost '%s' as of %s has %s.\n", console.Cell(p.Vhost), instant(p.At), p.Summary())
	for _, note := range p.Notes {
		fmt.Fprintln(out, note)
	}
	if x.bridgesFile == "" {
		return nil
	}
	text, err := p.Bridges()
	if err != nil {
		return err
	}
	return writeNewFile("--bridges-to", x.bridgesFile, append(text, '\n'))
}
