package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
)

// offlineRejoinFlags are the flags that make standby rejoin work on a stopped node's data
// directory, instead of on a running cluster.
var offlineRejoinFlags = []string{"data", "source", "seed", "link-token-file", "link-tls-ca", "link-tls-cert", "link-tls-key"}

func rejoinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rejoin [--data DIR --source HOST:LINKPORT,... --link-token-file FILE]",
		Short: "Make a former primary the standby of the new primary",
		Long: `Make a former primary the standby of the new primary, after a switchover or failover.

Without --data and --source, send it to the new primary (--admin-url) while both clusters run. The nodes
of the former primary rejoin inside their processes, and the command returns when all are voters of the
new standby. Each node exports its unreplicated messages to lost-tail-ID.jsonl in its data directory, and
keeps its old data in former/ID for 7 days. Sites that are neither declared nor paired need --link-fence-token-file.

With --data and --source, it prepares one stopped node instead, as follows.

If possible, the node is rewound: its state at the promotion is rebuilt from its own disk and verified
against the new primary, so that only later changes are replicated. This requires that the node's log
reaches the promotion, and that the new primary still has its log since then (--link-hold-seconds).
Otherwise the reason is printed and the node starts from a new copy of the data, as with --seed. A node
that was lagging when its cluster failed is left unchanged: use another one.

Nothing is deleted. The old data is moved to a sibling directory, for "understudy standby lost-tail". Run
the command on one node; the others join that node with empty data directories. The commands for this
are printed. If it is interrupted, run it again.`,
		Args: arguments(cobra.NoArgs),
	}
	j := &offline.Rejoin{Program: opener(keyring.Source{}), Logger: stderrLogger("warn")}
	data := dataFlag(cmd)
	f := cmd.Flags()
	sources := f.String("source", "", "link addresses of the new primary")
	f.StringVar(&j.Token, "link-token-file", "", "file with the token to present to the new primary")
	f.StringVar(&j.TLS.CA, "link-tls-ca", "", "CA that verifies the new primary (PEM)")
	f.StringVar(&j.TLS.Cert, "link-tls-cert", "", "client certificate (PEM)")
	f.StringVar(&j.TLS.Key, "link-tls-key", "", "private key of --link-tls-cert (PEM)")
	f.BoolVar(&j.Seed, "seed", false, "start from a snapshot of the new primary instead of rolling back the node's data")
	keyFlags(cmd, &j.Program.Keys)
	c := &client{}
	c.flags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !slices.ContainsFunc(offlineRejoinFlags, f.Changed) {
			c.attach(cmd)
			return c.rejoinRunning(cmd.Context())
		}
		j.Data = filepath.Clean(*data)
		if err := checkRejoin(j, *sources); err != nil {
			return console.Usage(err)
		}
		defer working(cmd, "rewinding the node")()
		r, err := j.Run(cmd.Context())
		if err != nil {
			return err
		}
		r.Commands = commandsAfterRejoin(j, r.NodeID, r.Former)
		return printRejoined(cmd.OutOrStdout(), r, c.json)
	}
	return cmd
}

// checkRejoin parses --source into j, and rejects inconsistent flags before any data is changed. A
// mistake could otherwise cost the transfer of an initial snapshot.
func checkRejoin(j *offline.Rejoin, sources string) (err error) {
	if j.Sources, err = config.ParseAddresses(sources); err != nil {
		return fmt.Errorf("--source: %w", err)
	}
	switch t := j.TLS; {
	case len(j.Sources) == 0:
		return errors.New("--source must name the new primary's link addresses")
	case (t.Cert == "") != (t.Key == "") || (t.Cert != "" && t.CA == ""):
		return errors.New("--link-tls-cert must be set together with --link-tls-key and --link-tls-ca")
	case !j.Seed && j.Token == "" && t.Cert == "" && !offline.HasLinkKeys(j.Data):
		return errors.New("a rewind must query the new primary: set --link-token-file or a client certificate, or use --seed")
	}
	return nil
}

// commandsAfterRejoin returns the command lines that start this node, join and promote a further
// node, and list the unreplicated messages.
func commandsAfterRejoin(j *offline.Rejoin, id uint64, former string) []string {
	linkArguments := "--link-source " + safetext.ShellWord(strings.Join(j.Sources, ","))
	if j.Token != "" || !offline.HasLinkKeys(j.Data) {
		linkArguments += " --link-token-file FILE"
	}
	linkArguments += keyArguments(j.Program.Keys)
	return []string{
		fmt.Sprintf("understudy serve --data %s --node-id %d --link-seed %d %s", safetext.ShellWord(j.Data), id, id, linkArguments),
		fmt.Sprintf("understudy serve --data DIR --node-id N --join http://ADMIN-ADDRESS --peer ADDRESS %s", linkArguments),
		"understudy nodes promote N --admin-url http://ADMIN-ADDRESS",
		fmt.Sprintf("understudy standby lost-tail --data %s --admin-url URL-OF-THE-NEW-PRIMARY%s",
			safetext.ShellWord(former), keyArguments(j.Program.Keys)),
	}
}

func printRejoined(out io.Writer, r *offline.Rejoined, asJSON bool) error {
	how := "The node will start from a new copy of the new primary's data: " + r.Reason + "."
	if r.Way == "rewind" {
		how = fmt.Sprintf("The node was rewound to the promotion: %d bytes of state from this disk, %d bytes from the primary, %.1f s.",
			r.Bytes, r.LinkBytes, r.Seconds)
	}
	return printResult(out, asJSON, r, `The old data is in %s.
%s
Start the node:

  %s

with its previous addresses and certificates, but without --cluster. Join each further node with an empty data directory:

  %s
  %s

To list the unreplicated messages: %s`, r.Former, how, r.Commands[0], r.Commands[1], r.Commands[2], r.Commands[3])
}

func (c *client) rejoinRunning(ctx context.Context) error {
	r, err := c.Rejoin(ctx)
	if err != nil {
		return err
	}
	if r.Reason != "" && !c.json {
		fmt.Fprintln(c.Progress, r.Reason)
	}
	return c.result(r, "the former primary is now standby %s", c.site(r.Standby))
}
