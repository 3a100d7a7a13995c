package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication/log"
)

func dataFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("data", config.Default().Data, "data directory of a stopped node")
}

// opener returns the version, feature level and keys with which subcommands open a data directory.
func opener(keys keyring.Source) datadir.Program {
	return datadir.Program{Version: version(), Level: entry.Level, Keys: keys}
}

// openToRead opens the data directory of a stopped node for a subcommand that changes nothing.
func openToRead(data string, keys keyring.Source) (*datadir.Dir, error) {
	return datadir.OpenUsed(datadir.ReadOnly(nil), data, opener(keys))
}

func dumpLogCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dump-log",
		Short: "Print a stopped node's Raft log, one record per line",
		Args:  arguments(cobra.NoArgs),
	}
	data, keys := dataFlag(cmd), keyring.Source{}
	keyFlags(cmd, &keys)
	asJSON := cmd.Flags().Bool("json", false, "print one JSON object per record, with the commands in full")
	sums := cmd.Flags().Bool("sums", false, "print one JSON object per record, with checksums instead of commands, to compare logs")
	only := cmd.Flags().Int64("group", -1, "print only this Raft group")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		folder, err := openToRead(*data, keys)
		if err != nil {
			return err
		}
		defer folder.Close()
		groups := folder.Identity().Groups
		if *only > int64(groups) {
			return console.Usagef("--group: %d is out of range: this node has the Raft groups 0 to %d", *only, groups)
		}
		return log.Dump(folder.FS(), folder.Path(datadir.LogDir), func(r log.Record) error {
			if *only >= 0 && r.Group != uint64(*only) {
				return nil
			}
			d := offline.Describe(&r, !*sums)
			if *asJSON || *sums {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(d)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), d.Line())
			return err
		})
	}
	return cmd
}

func fingerprintCommand() *cobra.Command {
	var data string
	var keys keyring.Source
	var at map[string]int64
	cmd := verb("fingerprint", "Print each Raft group's state fingerprint as JSON, to compare nodes", cobra.NoArgs,
		func(c *client, _ []string) (err error) {
			var rows []api.Fingerprint
			switch {
			case data != "":
				defer c.Status.Start(func() string { return "replaying the log" })()
				rows, err = fingerprintsAt(data, keys, at)
			case len(at) > 0:
				err = console.Usagef("--at requires --data: a running node reports only its current fingerprints")
			default:
				rows, err = c.fingerprints()
			}
			if err != nil {
				return err
			}
			return json.NewEncoder(c.out).Encode(rows)
		})
	cmd.Long = `Print each Raft group's state fingerprint as JSON, to compare nodes.

With --data and --at, print the fingerprints of a stopped node as of the given log entries. Use this to
compare a former primary with the positions and fingerprints in the promoted cluster's
GET /api/link/promotion.`
	cmd.Flags().StringVar(&data, "data", "", "data directory of a stopped node")
	cmd.Flags().StringToInt64Var(&at, "at", nil, "with --data: the log index at which to hash each group, as GROUP=INDEX,...")
	keyFlags(cmd, &keys)
	return cmd
}

// fingerprints returns the current state fingerprint of each Raft group of a running node.
func (c *client) fingerprints() ([]api.Fingerprint, error) {
	var groups []api.Group
	if err := c.Fetch("/api/groups", &groups); err != nil {
		return nil, err
	}
	rows := make([]api.Fingerprint, len(groups))
	for i, g := range groups {
		rows[i] = api.Fingerprint{Group: g.Group, Applied: g.Applied, Term: g.Term, Fingerprint: g.Fingerprint}
	}
	return rows, nil
}

// fingerprintsAt returns a stopped node's state fingerprints as of the log indexes in --at.
func fingerprintsAt(data string, keys keyring.Source, at map[string]int64) (rows []api.Fingerprint, err error) {
	if len(at) == 0 {
		return nil, console.Usagef("--data requires --at with the log entries, such as --at 0=120,1=4711")
	}
	folder, err := openToRead(data, keys)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	indexes := map[uint64]uint64{}
	for name, index := range at {
		group, err := strconv.ParseUint(name, 10, 64)
		if err != nil || index <= 0 {
			return nil, console.Usagef("--at %s=%d: expected GROUP=INDEX, such as 1=4711", name, index)
		}
		indexes[group] = uint64(index)
	}
	return offline.Fingerprints(folder, indexes)
}
