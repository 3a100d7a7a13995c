package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/replication/durable"
)

// rejoin makes a former source's node a standby's.
type rejoin struct {
	data, token string
	sources     []string
	tls         certs.Files
	keys        keyring.Source
	seed, json  bool
}

// offlineRejoinFlags select the rejoin of a stopped node.
var offlineRejoinFlags = []string{"data", "source", "seed", "link-token-file", "link-tls-ca", "link-tls-cert", "link-tls-key"}

func rejoinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rejoin [--data DIR --source HOST:LINKPORT,... --link-token-file FILE]",
		Short: "Make a former primary the standby of the new primary",
		Long: `Make a former primary the standby of the new primary, after a switchover or failover.

Without --data and --source, send it to the new primary (--admin-url) while both clusters run. The nodes
of the former primary rejoin inside their processes, and the command returns when all are voters of the
new standby. Both sites must be paired or have --link-fence-token-file. Each node exports its unreplicated
messages to lost-tail-ID.jsonl in its data directory, and keeps its old data in former/ID for 7 days.

With --data and --source, it prepares one stopped node instead, as follows.

If possible, the node is rewound: its state at the promotion is rebuilt from its own disk and verified
against the new primary, so that only later changes are replicated. This requires that the node's log
reaches the promotion, and that the new primary still has its log since then (--link-hold-seconds).
Otherwise the reason is printed and the node starts from an initial snapshot, as with --seed. A node
that was lagging when its cluster failed is left unchanged: use another one.

Nothing is deleted. The old data is moved to a sibling directory, for "understudy link lost-tail". Run
the command on one node; the others join that node with empty data directories. The commands for this
are printed. If it is interrupted, run it again.`,
		Args: arguments(cobra.NoArgs),
	}
	j, data := &rejoin{}, dataFlag(cmd)
	f := cmd.Flags()
	sources := f.String("source", "", "link addresses of the new primary")
	f.StringVar(&j.token, "link-token-file", "", "file with the token to present to the new primary")
	f.StringVar(&j.tls.CA, "link-tls-ca", "", "CA that verifies the new primary (PEM)")
	f.StringVar(&j.tls.Cert, "link-tls-cert", "", "client certificate (PEM)")
	f.StringVar(&j.tls.Key, "link-tls-key", "", "private key of --link-tls-cert (PEM)")
	f.BoolVar(&j.seed, "seed", false, "do not rewind the node; start from an initial snapshot of the new primary")
	keyFlags(cmd, &j.keys)
	c := &client{}
	c.flags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !slices.ContainsFunc(offlineRejoinFlags, f.Changed) {
			c.out, c.progress, c.status = cmd.OutOrStdout(), cmd.ErrOrStderr(), reporterFor(cmd)
			return c.rejoinRunning(cmd.Context())
		}
		j.data = filepath.Clean(*data)
		j.json = c.json
		if err := j.check(*sources); err != nil {
			return usageError{err}
		}
		defer working(cmd, "rewinding the node")()
		return j.run(cmd.Context(), cmd.OutOrStdout())
	}
	return cmd
}

// check takes the addresses, and refuses what cannot be meant, before anything is changed: a seed
// is dear.
func (j *rejoin) check(sources string) (err error) {
	if j.sources, err = config.ParseAddresses(sources); err != nil {
		return fmt.Errorf("--source: %w", err)
	}
	switch t := j.tls; {
	case len(j.sources) == 0:
		return errors.New("--source must name the new primary's link addresses")
	case (t.Cert == "") != (t.Key == "") || t.Cert != "" && t.CA == "":
		return errors.New("--link-tls-cert must be set together with --link-tls-key and --link-tls-ca")
	case !j.seed && j.token == "" && t.Cert == "" && !hasKeys(j.data):
		return errors.New("a rewind must query the new primary: set --link-token-file or a client certificate, or use --seed")
	}
	return nil
}

// rejoined is what rejoin prints.
type rejoined struct {
	Way      string   `json:"way"`              // rewind or seed
	Reason   string   `json:"reason,omitempty"` // why it is a seed
	Former   string   `json:"former"`           // where the former data is
	Seconds  float64  `json:"seconds"`
	Commands []string `json:"commands"` // to go on with: the first on this node, the others for each further one
	*standby.Rewound
}

func (j *rejoin) run(ctx context.Context, out io.Writer) error {
	began := time.Now()
	next := j.data + ".rejoined"
	if err := j.complete(next); err != nil {
		return err
	}
	folder, err := datadir.OpenUsed(nil, j.data, opener(j.keys)) // nobody runs on it
	if errors.Is(err, datadir.ErrNoData) {
		return fmt.Errorf("%w (--data): a node without data needs no rejoin; start it with --link-seed", err)
	}
	if err != nil {
		return err
	}
	id := folder.Identity()
	r := &rejoined{Way: "rewind"}
	if r.Rewound, err = j.rewind(ctx, folder, next); errors.Is(err, standby.ErrNoRewind) {
		r.Way, r.Reason, err = "seed", err.Error(), nil
	}
	if err == nil && r.Way == "rewind" {
		err = folder.ShareKeys(next)
	}
	if err = errors.Join(err, folder.Close()); err != nil {
		return fmt.Errorf("%w (nothing was changed; --seed skips the rewind)", err)
	}
	if r.Former, err = j.exchange(next, r.Way == "rewind"); err != nil {
		return err
	}
	if err := j.keepKeys(folder, r.Former); err != nil {
		return err
	}
	r.Seconds = time.Since(began).Seconds()
	r.Commands = j.commands(id.NodeID, r.Former)
	return r.print(out, j.json)
}

// rewind has the node's new folder made of what it holds. Errors: standby.ErrNoRewind where it is
// to begin with a seed.
func (j *rejoin) rewind(ctx context.Context, folder *datadir.Dir, next string) (*standby.Rewound, error) {
	if j.seed {
		return nil, fmt.Errorf("%w: --seed was given", standby.ErrNoRewind)
	}
	logger, err := telemetry.NewLogger(os.Stderr, "warn", "text")
	if err != nil {
		return nil, err
	}
	keys, err := pairing.Open(folder)
	if err != nil {
		return nil, err
	}
	return standby.Rewind(ctx, standby.RewindOptions{
		Dir: folder, Sources: j.sources, Token: j.token, TLS: j.tls, Keys: keys, To: next, Logger: logger,
	})
}

// exchange sets the former data aside and, if there is a new folder, puts it in its stead.
func (j *rejoin) exchange(next string, rewound bool) (aside string, err error) {
	aside = fmt.Sprintf("%s.former-%s", j.data, time.Now().UTC().Format("20060102T150405"))
	if err := durable.Rename(vfs.Default, j.data, aside); err != nil {
		return "", fmt.Errorf("move the old data directory: %w", err)
	}
	if !rewound {
		return aside, os.RemoveAll(next)
	}
	if err := durable.Rename(vfs.Default, next, j.data); err != nil {
		return "", fmt.Errorf("move the rewound data into place (the old data is in %s): %w; run the command again", aside, err)
	}
	return aside, nil
}

// hasKeys reports whether a data directory has the keys of a paired node.
func hasKeys(data string) bool {
	_, err := os.Stat(filepath.Join(data, pairing.Dir))
	return err == nil
}

// keepKeys moves a paired node's keys from its old data directory into the new one.
func (j *rejoin) keepKeys(folder *datadir.Dir, former string) error {
	if !hasKeys(former) {
		return nil
	}
	from := filepath.Join(former, pairing.Dir)
	if err := errors.Join(durable.MakeDir(vfs.Default, j.data, 0o700), folder.ShareKeys(j.data),
		durable.Rename(vfs.Default, from, filepath.Join(j.data, pairing.Dir))); err != nil {
		return fmt.Errorf("keep the node's link keys: %w; move %s into %s before you start the node", err, from, j.data)
	}
	return nil
}

// complete ends an exchange that broke off between its two steps, by undoing the first.
func (j *rejoin) complete(next string) error {
	if _, err := os.Stat(j.data); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(next); err != nil {
		return nil
	}
	aside, err := filepath.Glob(j.data + ".former-*")
	if err != nil || len(aside) == 0 {
		return err
	}
	if err := durable.Rename(vfs.Default, slices.Max(aside), j.data); err != nil {
		return fmt.Errorf("resume an interrupted rejoin: %w", err)
	}
	return nil
}

// commands are those to go on with.
func (j *rejoin) commands(id uint64, former string) []string {
	follow := "--link-source " + strings.Join(j.sources, ",")
	if j.token != "" || !hasKeys(j.data) {
		follow += " --link-token-file FILE"
	}
	follow += keyArguments(j.keys)
	return []string{
		fmt.Sprintf("understudy serve --data %s --node-id %d --link-seed %d %s", j.data, id, id, follow),
		fmt.Sprintf("understudy serve --data DIR --node-id N --join http://ADMIN-ADDRESS --peer ADDRESS %s", follow),
		"understudy members promote N --admin-url http://ADMIN-ADDRESS",
		fmt.Sprintf("understudy link lost-tail --data %s --admin-url URL-OF-THE-NEW-PRIMARY%s", former, keyArguments(j.keys)),
	}
}

func (r *rejoined) print(out io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	how := "The node will start from an initial snapshot of the new primary: " + r.Reason + "."
	if r.Way == "rewind" {
		how = fmt.Sprintf("The node was rewound to the promotion: %d bytes of state from this disk, %d bytes from the primary, %.1f s.",
			r.Bytes, r.LinkBytes, r.Seconds)
	}
	_, err := fmt.Fprintf(out, `The old data is in %s.
%s
Start the node:

  %s

with its previous addresses and certificates, but without --cluster. Join each further node with an empty data directory:

  %s
  %s

To list the unreplicated messages: %s
`, r.Former, how, r.Commands[0], r.Commands[1], r.Commands[2], r.Commands[3])
	return err
}
