package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
)

func backupCommand() *cobra.Command {
	cmd := group("backup", "Show, list, verify and take backups",
		backupShowCommand(), backupRunCommand(), backupListCommand(), backupVerifyCommand(), backupRemoveCommand())
	return withByHand(cmd, "backup-to and backup-encrypt-to", backupSetCommand(), backupDeleteCommand(), backupKeyCommand())
}

func backupKeyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "generate-key", Short: "Print a new age key pair for encrypted backups", Args: arguments(cobra.NoArgs),
		Long: `Print a private key for --identity-file, after a comment with its public key for --encrypt-to. Keys
from age-keygen work too. Keep the private key away from the cluster and from its backups.`,
	}
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		public, private, err := backup.GenerateKey()
		if err != nil {
			return err
		}
		return printResult(cmd.OutOrStdout(), *asJSON, map[string]string{"public_key": public, "private_key": private},
			"# public key: %s\n%s", public, private)
	}
	return cmd
}

// identityFlag declares --identity-file, and returns the function that reads it.
func identityFlag(cmd *cobra.Command) func() (backup.Identities, error) {
	path := cmd.Flags().String("identity-file", "", "file with the age private key of an encrypted backup")
	return func() (backup.Identities, error) {
		ids, err := backup.ReadIdentities(*path)
		if err != nil {
			err = console.Usagef("--identity-file: %w", err)
		}
		return ids, err
	}
}

func backupRunCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run --to PLACE",
		Short: "Take a backup of a running cluster",
		Long: `Take a backup of a running cluster: a snapshot, and the log committed while the snapshot was
transferred. The cluster keeps serving clients. The command needs only an administrator's login, and
writes to --to from this host. For regular backups, use the setting backup-to.

With --source it reads through the link port instead, and --link-token-file must match the cluster's
--link-serve-token-file. List several nodes; one reachable node is enough. With --source and --follow
the backup is continuous and runs until it is stopped. A commit is in the backup within ten seconds,
and any point in time since the backup began can be restored. After a restart it resumes if the
cluster still has the log (its --link-hold-seconds). Otherwise, and once a week, it starts a new
backup.

S3 is configured by the --s3 flags, or by this host's standard AWS variables, profile or role.

The files hold messages and password hashes. They are unencrypted unless --encrypt-to is given. Without
--source, a cluster that encrypts its own files requires --encrypt-to or --unencrypted.`,
		Args: arguments(cobra.NoArgs),
	}
	x := &backupRun{options: backup.RunOptions{Version: version()}}
	x.client.flags(cmd)
	x.encryption.declare(cmd)
	f := cmd.Flags()
	f.StringVar(&x.sources, "source", "", "link addresses of the cluster's nodes")
	f.StringVar(&x.options.TokenFile, "link-token-file", "", "file with the token to present to the cluster")
	f.StringVar(&x.to, "to", "", "destination directory, or s3://BUCKET/PATH")
	f.BoolVar(&x.options.Follow, "follow", false, "back up continuously, until stopped")
	f.IntVar(&x.options.Keep, "keep", 0, "number of the cluster's intact backups to keep; 0 keeps all")
	linkTLSFlags(cmd, &x.tls)
	x.open = placeFlags(cmd)
	cmd.RunE = x.run
	return cmd
}

// backupRun holds the flags of "backup run".
type backupRun struct {
	client     client
	options    backup.RunOptions
	encryption encryptionFlags
	tls        certs.Files
	sources    string
	to         string
	open       func(ctx context.Context, where string) (backup.Place, error)
}

// byLink reports whether the flags select the link port instead of the admin API.
func (x *backupRun) byLink(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("source") || x.options.TokenFile+x.tls.CA+x.tls.Cert+x.tls.Key != ""
}

// parse checks the flags, and adds the link addresses and the encryption keys to the options.
func (x *backupRun) parse(cmd *cobra.Command) (err error) {
	o := &x.options
	o.Sources, err = config.ParseAddresses(x.sources)
	switch {
	case err != nil:
		return console.Usagef("--source: %w", err)
	case x.byLink(cmd) && len(o.Sources) == 0:
		return console.Usagef("--source: it must name the cluster's link addresses, such as 10.0.0.1:7500")
	case x.to == "":
		return console.Usagef("--to must name the destination directory, or s3://BUCKET/PATH")
	case o.Keep < 0:
		return console.Usagef("--keep: expected a number of backups, or 0 to keep all")
	case o.Follow && !x.byLink(cmd):
		return console.Usagef("--follow needs --source: for a continuous backup without a token, use understudy backup set")
	}
	o.EncryptTo, err = x.encryption.read(cmd)
	return err
}

func (x *backupRun) run(cmd *cobra.Command, _ []string) (err error) {
	x.client.attach(cmd)
	if err := x.parse(cmd); err != nil {
		return err
	}
	ctx, stop := console.Interruptible(cmd.Context())
	defer stop()
	o := x.options
	if o.To, err = x.open(ctx, x.to); err != nil {
		return console.Usagef("--to: %w", err)
	}
	level := "warn"
	if o.Follow {
		level = "info"
	}
	o.Logger = stderrLogger(level)
	if o.TLS, err = standby.ClientTLS(x.tls, o.Logger); err != nil {
		return console.Usage(err)
	}
	o.Progress = console.Progress(os.Stderr, "snapshots")
	var b *backup.Backup
	if x.byLink(cmd) {
		b, err = backup.Run(ctx, o)
	} else {
		b, err = downloadBackup(ctx, &x.client, o, x.encryption.unencrypted)
	}
	if err != nil || b == nil {
		return err
	}
	return x.client.result(b,
		"Backup %s of cluster %s is in %s: %s, recovery point %s.",
		b.ID, b.Cluster, o.To, console.Bytes(b.Bytes), instant(b.Until))
}

// downloadBackup takes a single backup through the admin API.
func downloadBackup(ctx context.Context, c *client, o backup.RunOptions, unencrypted bool) (b *backup.Backup, err error) {
	encryption := api.BackupEncryption{EncryptTo: o.EncryptTo.PublicKeys(), Unencrypted: unencrypted}
	err = c.DownloadBackup(ctx, encryption, func(archive io.Reader) (err error) {
		b, err = backup.Receive(ctx, o, archive)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := c.Post("/api/backup/download/receipt", api.BackupReceipt{Cluster: b.Cluster, Until: b.Until}); err != nil {
		warn(c.Progress, []string{"the backup is stored, but the cluster has not recorded its age: " + err.Error()})
	}
	return b, nil
}

func linkTLSFlags(cmd *cobra.Command, files *certs.Files) {
	f := cmd.Flags()
	f.StringVar(&files.CA, "link-tls-ca", "", "CA that verifies the cluster's link certificate (PEM)")
	f.StringVar(&files.Cert, "link-tls-cert", "", "client certificate (PEM)")
	f.StringVar(&files.Key, "link-tls-key", "", "private key of --link-tls-cert (PEM)")
}

// placeFlags adds the flags for S3 stores, and returns the function that opens a backup location
// with them.
func placeFlags(cmd *cobra.Command) func(ctx context.Context, where string) (backup.Place, error) {
	var o backup.PlaceOptions
	var flags s3Flags
	flags.declare(cmd)
	cmd.Flags().BoolVar(&o.InstanceRole, "s3-instance-role", false,
		"get S3 credentials from the cloud's instance metadata service, if there are no others")
	cmd.Flags().DurationVar(&o.StallTimeout, "s3-stall-timeout", backup.DefaultStallTimeout,
		"retry an S3 request that transfers no data for this long")
	return func(ctx context.Context, where string) (backup.Place, error) {
		if o.StallTimeout <= 0 || o.StallTimeout > stallTimeoutMax {
			return nil, fmt.Errorf("--s3-stall-timeout must be above 0 and at most %v", stallTimeoutMax)
		}
		store, err := flags.read()
		if err != nil {
			return nil, err
		}
		o.Endpoint = store.Endpoint
		o.Region = store.Region
		o.CA = store.CA
		o.AccessKey = store.AccessKey
		o.SecretKey = store.SecretKey
		o.Logger = stderrLogger("info")
		return o.Open(ctx, where)
	}
}

// stallTimeoutMax limits --s3-stall-timeout, so that all retries of an upload's part end before
// other backup runs consider the upload abandoned.
const stallTimeoutMax = 5 * time.Minute

// backupAge formats the age of the last good backup.
func backupAge(seconds *float64) string {
	if seconds == nil {
		return "none known"
	}
	return fmt.Sprintf("%v ago", time.Duration(*seconds)*time.Second)
}

// fromFlag declares --from, and returns a function that opens the backup location that it names and
// lists the backups there.
func fromFlag(cmd *cobra.Command) func(ctx context.Context) (backup.Place, []*backup.Backup, error) {
	from := cmd.Flags().String("from", "", "directory with the backups, or s3://BUCKET/PATH")
	open := placeFlags(cmd)
	return func(ctx context.Context) (backup.Place, []*backup.Backup, error) {
		if *from == "" {
			return nil, nil, console.Usagef("--from must name the directory with the backups, or s3://BUCKET/PATH")
		}
		p, err := open(ctx, *from)
		if err != nil {
			return nil, nil, console.Usagef("--from: %w", err)
		}
		list, err := backup.List(ctx, p)
		return p, list, err
	}
}

// skippedBackups returns a warning for each damaged backup that began after the chosen one, and for
// each earlier one with data that the chosen one lacks.
func skippedBackups(ctx context.Context, list []*backup.Backup, chosen *backup.Backup) (warnings []string) {
	for _, b := range chosen.Ahead(ctx, list) {
		warnings = append(warnings, "an earlier backup seems to have data that the cluster lost afterwards: to restore that one, add --backup "+b.ID)
	}
	for _, b := range backup.Related(list, chosen.Cluster) {
		if b.State == backup.Damaged && b.Began.After(chosen.Began) {
			warnings = append(warnings, fmt.Sprintf("the later backup %s is damaged and is not used: %s", b.ID, b.Fault))
		}
	}
	return warnings
}

func backupListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list --from PLACE", Short: "List backups and the time range that each can restore", Args: arguments(cobra.NoArgs),
	}
	from := fromFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := console.Interruptible(cmd.Context())
		defer stop()
		_, list, err := from(ctx)
		if err != nil {
			return err
		}
		if *asJSON {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(append([]*backup.Backup{}, list...))
		}
		rows := make([][]any, len(list))
		for i, b := range list {
			state := string(b.State)
			if len(b.EncryptedTo) > 0 {
				state += ",encrypted"
			}
			rows[i] = []any{b.ID, b.Cluster, instant(b.From), instant(b.Until), console.Bytes(b.Bytes), state, b.Fault}
		}
		return table(cmd.OutOrStdout(), []string{"BACKUP", "CLUSTER", "FROM", "UNTIL", "SIZE", "STATE", "WHY"}, rows)
	}
	return cmd
}

func backupRemoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "erase --from PLACE ID...", Short: "Remove stored backups", Args: arguments(cobra.MinimumNArgs(1)),
		Long: `Remove backups from their storage. The others stay restorable, but not to the times that only these cover.
The command first reads back a later backup of the same cluster, and removes nothing unless that is intact.
To stop taking backups, use "understudy backup delete" instead.`,
	}
	from := fromFlag(cmd)
	force := cmd.Flags().Bool("force", false, "also remove a backup that is unfinished, or that no later one replaces")
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		ctx, stop := console.Interruptible(cmd.Context())
		defer stop()
		p, list, err := from(ctx)
		if err != nil {
			return err
		}
		stopProgress := reporterFor(cmd).Start(func() string { return "checking the later backups, and removing" })
		removed, err := backup.Remove(ctx, list, ids, *force)
		stopProgress()
		if len(removed) == 0 {
			return err
		}
		count := console.Counted(len(removed), "backup")
		return errors.Join(err, printResult(cmd.OutOrStdout(), *asJSON, removed, "Removed %s from %s.", count, p))
	}
	return cmd
}

func backupVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify --from PLACE",
		Short: "Verify backups, and list the damaged or missing files",
		Long: `Read each backup completely, check every file against its SHA-256 and the log for gaps, and list the
faults. With --replay each backup is also restored to a temporary directory (under TMPDIR, which
needs the space) and its state is compared with the cluster's. The exit code is 1 if there are faults.
If the command may write to the backups, it notes a damaged file there, so that "backup list" shows it.

Without --identity-file only the ciphertext of an encrypted backup is checked. --replay needs that file.`,
		Args: arguments(cobra.NoArgs),
	}
	from, f := fromFlag(cmd), cmd.Flags()
	id := f.String("backup", "", "ID of the backup to verify (default: all)")
	replay := f.Bool("replay", false, "also restore each backup to a temporary directory")
	asJSON := f.Bool("json", false, "print JSON")
	identities := identityFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ids, err := identities()
		if err != nil {
			return err
		}
		ctx, stop := console.Interruptible(cmd.Context())
		defer stop()
		p, list, err := from(ctx)
		if err != nil {
			return err
		}
		if list = slices.DeleteFunc(list, func(b *backup.Backup) bool {
			return (*id != "" && b.ID != *id) || b.State == backup.Unfinished
		}); len(list) == 0 {
			return fmt.Errorf("%s has no such backup: understudy backup list shows the IDs", p)
		}
		for _, b := range list {
			if err := b.Unlock(ids); err != nil && (*replay || f.Changed("identity-file")) {
				return console.Usage(err)
			}
		}
		return verify(ctx, cmd.OutOrStdout(), list, *replay, *asJSON)
	}
	return cmd
}

// verified is a backup and the problems found in it, as backup verify --json prints it.
type verified struct {
	*backup.Backup
	Faults []backup.Fault `json:"faults"`
}

func verify(ctx context.Context, out io.Writer, list []*backup.Backup, replay, asJSON bool) error {
	wrong, all := 0, []verified{}
	for _, b := range list {
		faults, err := b.Check(ctx, console.Progress(os.Stderr, b.ID))
		if err == nil && len(faults) == 0 && replay {
			o := nodeOptions(config.Default(), stderrLogger("warn"))
			if err := offline.TryRestore(ctx, b, o, console.Progress(os.Stderr, "replaying "+b.ID)); err != nil {
				faults = append(faults, backup.Fault{Backup: b.ID, File: b.ID, What: err.Error()})
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			faults = append(faults, backup.Fault{Backup: b.ID, File: b.ID, What: backup.CannotRead + err.Error()})
		}
		wrong += len(faults)
		all = append(all, verified{b, append([]backup.Fault{}, faults...)})
		if asJSON {
			continue
		}
		for _, x := range faults {
			fmt.Fprintf(out, "%s: %s\n", console.Cell(x.File), console.Cell(x.What))
		}
		if len(faults) == 0 && b.Locked() {
			fmt.Fprintf(out, "%s has intact ciphertext: %s, %d files. It was not decrypted.\n", b.ID, console.Bytes(b.Bytes), b.Files)
		} else if len(faults) == 0 {
			fmt.Fprintf(out, "%s is intact: %s, %d files.\n", b.ID, console.Bytes(b.Bytes), b.Files)
		}
	}
	if asJSON {
		if err := json.NewEncoder(out).Encode(all); err != nil {
			return err
		}
	}
	if wrong > 0 {
		return fmt.Errorf("verification found %s: take a new backup", console.Counted(wrong, "fault"))
	}
	return nil
}
