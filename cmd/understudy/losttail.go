package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/losttail"
)

func lostTailCommand() *cobra.Command {
	var data string
	var broker *string
	var to losttail.Destination
	var keys keyring.Source
	cmd := verb("lost-tail", "List a former primary's unreplicated messages, or recover them into a quarantine vhost", cobra.NoArgs,
		func(c *client, _ []string) error {
			to.Broker = *broker
			return c.lostTail(data, keys, to)
		})
	cmd.Long = `Print, as JSON lines, the commands in a former primary's log that were not replicated before the
failover. --data is the data directory of a stopped node of the former primary; --admin-url is a node of
the new primary. A publish has its exchange, routing key, message ID, session and body (base64; for a
large message, the last piece). The end of the log may hold messages that were never confirmed. Check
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
	cmd.Flags().StringVar(&to.Vhost, "into", "", "publish the messages to this vhost instead of printing them")
	cmd.Flags().BoolVar(&to.All, "all", false, "with --into: include messages that were consumed or that the new primary has")
	broker = brokerFlags(cmd, &to.Vhost)
	keyFlags(cmd, &keys)
	return cmd
}

func (c *client) lostTail(data string, keys keyring.Source, to losttail.Destination) error {
	if to.All && to.Vhost == "" {
		return console.Usagef("--all requires --into: the listing always has every message")
	}
	if data == "" {
		return console.Usagef("--data must name the data directory of a node of the former primary")
	}
	folder, err := openToRead(data, keys)
	if err != nil {
		return err
	}
	defer folder.Close()
	t, err := losttail.Examine(&c.Client, folder, to.Vhost != "")
	if err != nil {
		return err
	}
	if to.Vhost != "" {
		err = c.reinject(t, to)
	} else {
		err = t.List(c.out)
	}
	return errors.Join(err, t.ReportUnexamined(os.Stderr))
}

func (c *client) reinject(t *losttail.Tail, to losttail.Destination) error {
	n, err := t.Reinject(&c.Client, to)
	if err != nil {
		return err
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(map[string]int{
			"published": n.Published, "already_there": n.AlreadyThere, "uncertain": n.Uncertain, "skipped": n.Skipped,
		})
	}
	report := fmt.Sprintf("published %d messages to vhost %s; %d were already there\n", n.Published, to.Vhost, n.AlreadyThere)
	if n.Uncertain > 0 {
		report += fmt.Sprintf("%d of them may not be missing: their x-lost-consumed or x-lost-surviving is unknown\n", n.Uncertain)
	}
	if n.Skipped > 0 {
		report += fmt.Sprintf("skipped %d messages that were consumed, that the new primary has or had, or that are duplicates; "+
			"--all with another vhost includes them\n", n.Skipped)
	}
	_, err = fmt.Fprint(c.out, report)
	return err
}
