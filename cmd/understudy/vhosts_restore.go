package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
	yes                          bool
	from                         func(context.Context) (backup.Place, []*backup.Backup, error)
	identities                   func() (backup.Identities, error)
}

func restoreVhost() *cobra.Command {
	x := &vhostRestore{}
	x.cmd = verb("restore NAME", "Restore a virtual host from a backup into the running cluster", cobra.ExactArgs(1), x.run)
	x.cmd.Long = `Restore one vhost as it was at the time --at, from the cluster's automatic backups or from those in --from.
The cluster and its standby keep running. The restored vhost refuses clients until it is complete. Its
messages do not expire unless you add --expire. Sessions, shovels and federation upstreams are left out.

A deleted vhost returns under its name, with its permissions. For one that exists, add --as or --replace.
With --as the restored vhost gets a new name, and only you have permissions in it. With --replace the
present vhost serves until the restored one is complete. It is then deleted with all its messages, and
the restored one takes its name and its permissions.

This command replays the entire backup in a temporary directory, so it needs the memory and disk of a
node: prefer a host that runs none.`
	x.from = fromFlag(x.cmd)
	x.identities = identityFlag(x.cmd)
	f := x.cmd.Flags()
	f.StringVar(&x.o.As, "as", "", "name of the new vhost (default: restore in place)")
	f.BoolVar(&x.o.Replace, "replace", false, "delete the present vhost with its messages, once the restored one is complete")
	f.BoolVar(&x.yes, "yes", false, "confirm --replace without a prompt")
	f.Lookup("from").Usage += " (default: the cluster's automatic backups)"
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
	switch {
	case x.o.As == "" && x.cmd.Flags().Changed("as"):
		return console.Usagef("--as must name the new vhost")
	case x.o.As != "" && x.o.Replace:
		return console.Usagef("--as and --replace contradict each other")
	case x.o.Replace && !x.o.DryRun && !x.yes && !c.asks(x.cmd, false):
		return console.Usagef("--replace deletes the present vhost with its messages: check with --dry-run, and confirm with --yes")
	}
	if _, err := os.Lstat(x.bridgesFile); err == nil {
		return console.Usagef("--bridges-to: %s already exists", x.bridgesFile)
	}
	ctx, stop := console.Interruptible(x.cmd.Context())
	defer stop()
	if err := x.chooseBackup(ctx, c); err != nil {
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
	if len(plan.NotAdmitted) > 0 {
		warn(c.Progress, []string{"these users had permissions in the backup, and have none now: " +
			console.Cell(strings.Join(plan.NotAdmitted, ", "))})
	}
	return c.result(plan, "Vhost '%s' is restored, and serves clients.", console.Cell(plan.As))
}

// chooseBackup finds the backup, and prepares its replay. The replay is encrypted with a key that is
// never stored, so a killed command leaves nothing readable.
func (x *vhostRestore) chooseBackup(ctx context.Context, c *client) (err error) {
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
	place, list, err := x.list(ctx, c)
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
	x.o.Backup = b.ID
	x.o.At = cmp.Or(when, b.Until)
	x.o.Scratch = nodeOptions(config.Default(), stderrLogger("warn"))
	x.o.Scratch.FS = atrest.New(vfs.Default, atrest.NewKey())
	return console.Usage(b.Unlock(ids))
}

// list returns the backups in --from, or else the cluster's own, which a node reads for the command.
func (x *vhostRestore) list(ctx context.Context, c *client) (backup.Place, []*backup.Backup, error) {
	named := false
	x.cmd.Flags().Visit(func(f *pflag.Flag) { named = named || f.Name == "from" || strings.HasPrefix(f.Name, "s3-") })
	if named {
		return x.from(ctx)
	}
	place := backup.Offered{Node: c}
	list, err := backup.List(ctx, place)
	return place, list, err
}

func (x *vhostRestore) restore(ctx context.Context, c *client) (*vhostrestore.Plan, error) {
	var activity atomic.Pointer[string]
	activity.Store(new("waiting for " + c.URL))
	show := func() string { return *activity.Load() }
	hide := c.Status.Start(show)
	defer func() { hide() }()
	x.o.Activity = func(text string) { activity.Store(&text) }
	x.o.Planned = func(p *vhostrestore.Plan) error {
		hide()
		defer func() { hide = c.Status.Start(show) }()
		return x.announce(ctx, c, p)
	}
	x.o.Call = func(ctx context.Context, method, path string, request, response any) error {
		text, err := c.Ask(ctx, method, path, request)
		if err != nil || response == nil {
			return err
		}
		return c.Decode(text, response)
	}
	return vhostrestore.Run(ctx, x.o)
}

// confirmed asks whether to replace the present vhost. An interruption means no.
func (x *vhostRestore) confirmed(ctx context.Context, c *client, p *vhostrestore.Plan) bool {
	question := fmt.Sprintf("Replace the vhost %q, and delete its %s and all that arrive meanwhile?",
		p.As, console.Counted(int(p.Replaces.Messages), "message"))
	answer := make(chan bool, 1)
	go func() { answer <- c.agrees(x.cmd.InOrStdin(), question) }()
	select {
	case yes := <-answer:
		return yes
	case <-ctx.Done():
		return false
	}
}

// announce prints the plan, has a replacement confirmed, and saves the bridges.
func (x *vhostRestore) announce(ctx context.Context, c *client, p *vhostrestore.Plan) error {
	out := c.out
	if c.json {
		out = c.Progress
	}
	fmt.Fprintf(out, "Vhost '%s' as of %s has %s.\n", console.Cell(p.Vhost), instant(p.At), p.Summary())
	fmt.Fprintf(out, "It comes from backup %s of cluster %s.\n", p.Backup, console.Cell(p.Cluster))
	for _, note := range p.Notes {
		fmt.Fprintln(out, note)
	}
	if p.Replaces != nil && !x.o.DryRun && !x.yes && !x.confirmed(ctx, c, p) {
		return errors.New("nothing was changed: answer y, or add --yes")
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
