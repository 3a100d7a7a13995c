package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/replication/log"
)

func lostTailCommand() *cobra.Command {
	var data, into string
	var broker *string
	var all bool
	var keys keyring.Source
	cmd := verb("lost-tail", "List a former primary's unreplicated messages, or recover them into a quarantine vhost", cobra.NoArgs,
		func(c *client, _ []string) error { return c.lostTail(data, keys, replay{into, *broker, all}) })
	cmd.Long = `Print, as JSON lines, the commands in a former primary's log that were not replicated before the
failover. --data is the data directory of a stopped node of the former primary; --admin-url is a node of
the new primary. A publish has its exchange, routing key, message ID, session and body (base64; for a
large message, the last fragment). The end of the log may hold messages that were never confirmed. Check
every node's directory: the logs are identical but end at different entries. If the node has no
replica of some groups, the command names them and fails after printing the others.

Each publish says whether it was "consumed" on the former primary (per queue in "queues") and whether
the "surviving" cluster has or had it: yes, no or unknown. "repeats" marks a duplicate with the same
dedup ID or sequence. "missing" is true unless one of these shows that no replay is needed. Rejected
messages and those of uncommitted transactions count as missing. In a fragmented vhost, a message that
was pulled to another fragment is also listed there, as a PullAccept.

With --into VHOST, the missing messages (with --all, all messages) are published to that vhost of the
new primary (--amqp-url) instead. The vhost is created if necessary, and must not be used for anything
else. Each message goes to durable queues named like its original ones, or to lost-tail.unplaced if
those are unknown. It keeps its properties and body, and gets the headers x-lost-vhost, x-lost-exchange,
x-lost-routing-key, x-lost-consumed, x-lost-surviving and x-lost-entry (its position in the log).
Expiration, user-id, CC, BCC and dedup IDs are moved to headers with the prefix x-lost-, so that they
have no effect. Running the command again resumes without duplicates, as long as the cluster keeps its
session (--session-expiry-max: a day by default, and a week at most).`
	cmd.Flags().StringVar(&data, "data", "", "data directory of a stopped node of the former primary")
	cmd.Flags().StringVar(&into, "into", "", "publish the messages to this vhost instead of printing them")
	cmd.Flags().BoolVar(&all, "all", false, "with --into: include messages that were consumed or that the new primary has")
	broker = amqpFlags(cmd)
	keyFlags(cmd, &keys)
	return cmd
}

// lostCommand is a line of lost-tail.
type lostCommand struct {
	Group      uint64        `json:"group"`
	Index      uint64        `json:"index"`
	Term       uint64        `json:"term"`
	Stamp      int64         `json:"stamp"` // Unix ms
	Node       uint64        `json:"node"`
	Command    string        `json:"command"`
	Session    uint64        `json:"session,omitempty"`
	Exchange   *string       `json:"exchange,omitempty"`
	RoutingKey string        `json:"routing_key,omitempty"`
	MessageID  string        `json:"message_id,omitempty"`
	Body       []byte        `json:"body,omitempty"`
	Fields     entry.Command `json:"fields,omitempty"`
	*lostVerdict
}

// lostVerdict is the part of a line that says what became of a publish.
type lostVerdict struct {
	Vhost     string   `json:"vhost,omitempty"`
	Queues    []queued `json:"queues"`
	Consumed  string   `json:"consumed"`
	Surviving string   `json:"surviving"`
	Repeats   bool     `json:"repeats,omitempty"`
	Missing   bool     `json:"missing"`
}

func (c *client) lostTail(data string, keys keyring.Source, to replay) error {
	if to.all && to.vhost == "" {
		return usageError{errors.New("--all requires --into: the listing always has every message")}
	}
	if data == "" {
		return usageError{errors.New("--data must name the data directory of a node of the former primary")}
	}
	folder, err := datadir.OpenUsed(nil, data, opener(keys))
	if err != nil {
		return err
	}
	defer folder.Close()
	var p api.Promotion
	if err := c.fetch("/api/link/promotion", &p); err != nil {
		return fmt.Errorf("cannot read the promotion report: %w (--admin-url must name a node of the new primary)", err)
	}
	if id := folder.Identity().ClusterID; id != p.Source {
		return fmt.Errorf("%s belongs to cluster %q, but the former primary was %s: check --data", data, id, p.Source)
	}
	cuts := map[uint64]uint64{}
	for _, g := range p.Groups {
		cuts[g.Group] = g.Position.Index
	}
	t, err := newTail(folder, cuts)
	if err != nil {
		return err
	}
	done := c.status.start(func() string { return "replaying the log" })
	outcomes, err := t.outcomes()
	done()
	if err != nil && to.vhost != "" {
		return err
	}
	if err != nil { // the log alone is still worth printing
		fmt.Fprintf(os.Stderr, "cannot determine which messages were consumed: %v\n", err)
	}
	if err := c.askSurvivor(outcomes); err != nil {
		fmt.Fprintf(os.Stderr, "cannot determine which messages the new primary has (its version may be too old): %v\n", err)
	}
	if to.vhost != "" {
		err = c.reinject(t, outcomes, p.Source, to)
	} else {
		out := json.NewEncoder(c.out)
		err = t.each(t.cuts, func(r *log.Record) error { return tellLost(out, r, outcomes) })
	}
	return errors.Join(err, t.reportUnexamined(os.Stderr))
}

// tail is what a former source's log has beyond the cuts, by group.
type tail struct {
	advanced func() // called for each record that is read; may be nil

	fs     vfs.FS
	stores []string // datadir.Dir.Stores
	data   string
	cuts   map[uint64]uint64
	starts map[uint64]uint64 // the entry after which each group's log begins
	absent []uint64          // the groups of which the node has no replica
	from   map[uint64]uint64 // where fates has begun to read: large messages may begin before the cut
}

// each visits the entries with commands beyond an index of each group, in a group's order. Of
// entries that the log has of several terms the last counts.
func (t *tail) each(beyond map[uint64]uint64, visit func(*log.Record) error) error {
	type place struct {
		segment uint64
		offset  int64
	}
	standing := map[uint64]map[uint64]place{}
	entries := func(visit func(*log.Record) error) error {
		return log.DumpAfter(t.fs, filepath.Join(t.data, datadir.LogDir), beyond, func(r log.Record) error {
			if t.advanced != nil {
				t.advanced()
			}
			if _, known := beyond[r.Group]; r.Kind != log.KindEntry || !known {
				return nil
			}
			return visit(&r)
		})
	}
	err := entries(func(r *log.Record) error {
		g := standing[r.Group]
		if g == nil {
			g = map[uint64]place{}
			standing[r.Group] = g
		}
		g[r.Index] = place{r.Segment, r.Offset}
		for i := r.Index + 1; len(g) > 0 && g[i] != (place{}); i++ { // an entry supersedes all behind it
			delete(g, i)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return entries(func(r *log.Record) error {
		if r.Type != raftpb.EntryNormal || len(r.Data) == 0 || standing[r.Group][r.Index] != (place{r.Segment, r.Offset}) {
			return nil
		}
		return visit(r)
	})
}

// eachCommand visits the commands of an entry.
func eachCommand(r *log.Record, visit func(stamp int64, node uint64, cmd entry.Command) error) error {
	e, err := entry.Read(r.Data)
	if err != nil {
		return fmt.Errorf("group %d entry %d: %w", r.Group, r.Index, err)
	}
	for b, ok := e.Next(); ok; b, ok = e.Next() {
		for rest := b.Commands; len(rest) > 0; {
			var cmd entry.Command
			if cmd, rest, err = entry.Next(rest); err != nil {
				return fmt.Errorf("group %d entry %d: %w", r.Group, r.Index, err)
			}
			if err := visit(e.Stamp, b.Node, cmd); err != nil {
				return err
			}
		}
	}
	return e.Err()
}

// tellLost prints the commands of an entry.
func tellLost(out *json.Encoder, r *log.Record, outcomes map[tailKey]*tailOutcome) error {
	key := tailKey{group: r.Group, index: r.Index}
	return eachCommand(r, func(stamp int64, node uint64, cmd entry.Command) error {
		l := lostCommand{Group: r.Group, Index: r.Index, Term: r.Term, Stamp: stamp, Node: node}
		l.describe(cmd)
		if publishOf(cmd) != nil {
			l.lostVerdict = verdictOf(outcomes[key])
			key.number++
		}
		return out.Encode(l)
	})
}

// publishOf returns the publish that a command is, or nil. A message that arrives from another
// fragment counts as one: its origin may have released it before the failover.
func publishOf(cmd entry.Command) *entry.Publish {
	if x, ok := cmd.(*entry.PullAccept); ok {
		return &entry.Publish{Record: x.Record, Fragmented: x.Parts > 0}
	}
	x, _ := cmd.(*entry.Publish)
	return x
}

// verdictOf describes a fate; nil is one that could not be studied.
func verdictOf(f *tailOutcome) *lostVerdict {
	if f == nil {
		return &lostVerdict{Queues: []queued{}, Consumed: api.Unknown, Surviving: api.Unknown, Missing: true}
	}
	return &lostVerdict{f.vhost, f.copies, f.consumed(), f.surviving, f.repeats, slices.ContainsFunc(f.copies, f.missing)}
}

// describe fills in what a command says; a publish is taken apart.
func (l *lostCommand) describe(cmd entry.Command) {
	l.Command = strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*entry.")
	x := publishOf(cmd)
	var m message.Record
	if x == nil || message.ParseRecord(x.Record, &m) != nil {
		l.Fields = cmd
		return
	}
	exchange := string(m.Exchange)
	l.Session = x.Session
	l.Exchange = &exchange
	l.RoutingKey = string(m.RoutingKey)
	l.Body = m.Body
	if p, err := message.ParseProperties(m.Properties); err == nil {
		l.MessageID = p.MessageID
	}
}
