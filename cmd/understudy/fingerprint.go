package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication/log"
)

func fingerprintCommand() *cobra.Command {
	var data string
	var keys keyring.Source
	var at map[string]int64
	cmd := verb("fingerprint", "Print each Raft group's state fingerprint as JSON, to compare nodes", cobra.NoArgs,
		func(c *client, _ []string) error {
			c.json = false
			rows, err := []api.Fingerprint(nil), error(nil)
			switch {
			case data != "":
				defer c.status.start(func() string { return "replaying the log" })()
				rows, err = fingerprintsAt(data, keys, at)
			case len(at) > 0:
				err = usageError{errors.New("--at requires --data: a running node reports only its current fingerprints")}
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
	cmd.Flags().StringToInt64Var(&at, "at", nil, "with --data: the log entries, as GROUP=INDEX,...")
	keyFlags(cmd, &keys)
	return cmd
}

// fingerprints are a running node's.
func (c *client) fingerprints() ([]api.Fingerprint, error) {
	var groups []api.Group
	if _, err := c.get("/api/groups", &groups); err != nil {
		return nil, err
	}
	rows := make([]api.Fingerprint, len(groups))
	for i, g := range groups {
		rows[i] = api.Fingerprint{Group: g.Group, Applied: g.Applied, Term: g.Term, Fingerprint: g.Fingerprint}
	}
	return rows, nil
}

// fingerprintsAt are those of a stopped node's groups after an entry of each.
func fingerprintsAt(data string, keys keyring.Source, at map[string]int64) (rows []api.Fingerprint, err error) {
	if len(at) == 0 {
		return nil, usageError{errors.New("--data requires --at with the log entries, such as --at 0=120,1=4711")}
	}
	folder, err := datadir.OpenUsed(nil, data, opener(keys))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	x := past{at: map[uint64]uint64{}, groups: map[uint64]*study{}, rows: map[uint64]*api.Fingerprint{}}
	for name, index := range at {
		group, err := strconv.ParseUint(name, 10, 64)
		if err != nil || index <= 0 {
			return nil, usageError{fmt.Errorf("--at %s=%d: expected GROUP=INDEX, such as 1=4711", name, index)}
		}
		if err := x.begin(folder, group, uint64(index)); err != nil {
			return nil, err
		}
	}
	return x.fingerprints(folder)
}

// past are a stopped node's groups on their way to the entries that were asked for.
type past struct {
	at     map[uint64]uint64
	groups map[uint64]*study
	rows   map[uint64]*api.Fingerprint
}

// begin takes a group's newest checkpoint.
func (x *past) begin(dir *datadir.Dir, group, index uint64) error {
	m, applied, err := store.Study(dir.FS(), dir.Path(datadir.StoreDir), group)
	if err != nil {
		return err
	}
	if applied > index {
		return fmt.Errorf("group %d: the newest checkpoint in %s is at entry %d, after %d: earlier states cannot be computed",
			group, dir.Path(), applied, index)
	}
	x.at[group] = index
	x.groups[group] = &study{m, applied}
	x.rows[group] = &api.Fingerprint{Group: group, Applied: applied}
	return nil
}

// fingerprints applies the log behind the checkpoints.
func (x *past) fingerprints(dir *datadir.Dir) ([]api.Fingerprint, error) {
	from := map[uint64]uint64{}
	for group, s := range x.groups {
		from[group] = s.applied
	}
	t := tail{fs: dir.FS(), data: dir.Path()}
	err := t.each(from, func(r *log.Record) error {
		if r.Index > x.at[r.Group] {
			return nil
		}
		x.rows[r.Group].Applied = r.Index
		x.rows[r.Group].Term = r.Term
		return x.groups[r.Group].m.Apply(r.Index, r.Data, &core.Effects{})
	})
	if err != nil {
		return nil, err
	}
	rows := make([]api.Fingerprint, 0, len(x.rows))
	for group, row := range x.rows {
		row.Fingerprint = fmt.Sprintf("%016x", x.groups[group].m.Fingerprint())
		rows = append(rows, *row)
	}
	slices.SortFunc(rows, func(a, b api.Fingerprint) int { return cmp.Compare(a.Group, b.Group) })
	return rows, nil
}

// study is a stopped node's machine of a group, with the last entry that its checkpoint had.
type study struct {
	m       *core.Machine
	applied uint64
}
