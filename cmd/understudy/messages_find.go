package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
)

func messagesCommand() *cobra.Command {
	return group("messages", "Find out where a message went, publish lost ones again, and remove or move single ones",
		findCommand(), removeChosenMessages(), moveChosenMessages())
}

// finder has the flags of "messages find".
type finder struct {
	api.MessageSearch
	cmd                           *cobra.Command
	since, until, backup, toQueue string
	republish, yes, again         bool
	inBackup                      func(context.Context, timeline.Request) (timeline.Result, error)
	backedUp                      timeline.Result // of the last search of a backup
}

// recoveredBytes is how much of a backup's messages one command holds in memory to republish them.
const recoveredBytes = 256 << 20

func findCommand() *cobra.Command {
	x := &finder{}
	x.cmd = vhostVerb("find", "Show the timeline of messages, from the publish to the end", cobra.NoArgs,
		func(c *client, vhost string, _ []string) error {
			if err := x.check(); err != nil {
				return console.Usage(err)
			}
			found, err := x.search(c, vhost)
			if err != nil {
				return err
			}
			return x.finish(c, found)
		})
	x.cmd.Long = `Show when messages were published, routed, delivered and acknowledged, or why they were lost. A message
must meet all the given conditions. The node replays its log, so nothing has to be turned on beforehand.
The settings history-hours and history-bytes say how far back that reaches. --from searches backups instead.`
	x.cmd.Example = `  understudy messages find --id order-4711 --since 2h
  understudy messages find --outcome unroutable,expired,dropped --since "yesterday 18:00"
  understudy messages find --topic 'plant/+/door' --client-id alarm
  understudy messages find --queue orders --outcome purged --republish`
	x.declare()
	from := fromFlag(x.cmd)
	identities := identityFlag(x.cmd)
	x.inBackup = func(ctx context.Context, r timeline.Request) (timeline.Result, error) {
		keys, err := identities()
		if err != nil {
			return timeline.Result{}, err
		}
		_, list, err := from(ctx)
		if err != nil {
			return timeline.Result{}, err
		}
		return offline.FindMessages(ctx, list, x.backup, keys, r)
	}
	return x.cmd
}

func (x *finder) declare() {
	f := x.cmd.Flags()
	f.StringVar(&x.ID, "id", "", "message id")
	f.StringVar(&x.CorrelationID, "correlation-id", "", "correlation id")
	f.StringVar(&x.DedupID, "dedup-id", "", "deduplication id: x-dedup-id or x-deduplication-header")
	f.StringVar(&x.TraceID, "trace-id", "", "OpenTelemetry trace id")
	f.StringVar(&x.Header, "header", "", "one header, as NAME=VALUE")
	f.StringVar(&x.RoutingKey, "routing-key", "", "routing key with which the message was published")
	f.StringVar(&x.Exchange, "exchange", "", "exchange to which the message was published; amq.default for the default one")
	f.StringVar(&x.Topic, "topic", "", "MQTT topic or filter, such as plant/+/door")
	f.StringVar(&x.Address, "address", "", "STOMP destination or AMQP 1.0 address, such as /queue/orders")
	f.StringVar(&x.Publisher, "publisher", "", "user, client id, session id or connection that published the message")
	f.StringVar(&x.ClientID, "client-id", "", "MQTT or JMS client id of the publisher or of a recipient")
	f.StringVar(&x.Queue, "queue", "", "queue that held the message, or in which it had the outcome")
	f.StringVar(&x.Outcome, "outcome", "", "one or more of: "+timeline.Outcomes)
	f.StringVar(&x.since, "since", "", `start of the search, such as 2h or "2027-03-01 11:59" (default: the whole history)`)
	f.StringVar(&x.until, "until", "", "end of the search (default: now)")
	f.IntVar(&x.Limit, "limit", timeline.MessagesDefault, "maximum number of messages; --republish takes all unless this is given")
	f.StringVar(&x.After, "after", "", "continue a search that has reached its limit")
	f.BoolVar(&x.Bodies, "bodies", false, "show the properties and bodies too")
	f.BoolVar(&x.republish, "republish", false, "publish the found messages again, after showing them and asking")
	f.StringVar(&x.toQueue, "to-queue", "", "queue that gets all messages of --republish (default: the queues that have lost each)")
	f.BoolVar(&x.again, "again", false, "with --republish, also publish the messages that were republished before")
	f.BoolVar(&x.yes, "yes", false, "republish without asking")
	f.StringVar(&x.backup, "backup", "", "with --from, ID of the only backup to search")
}

// check validates the flags, and parses the times.
func (x *finder) check() (err error) {
	f := x.cmd.Flags()
	for _, name := range append(slices.Collect(maps.Keys(x.Texts())), "since", "until", "to-queue") {
		if flag := f.Lookup(strings.ReplaceAll(name, "_", "-")); flag.Changed && flag.Value.String() == "" {
			return fmt.Errorf("--%s is empty: give it a value, or leave it out", flag.Name)
		}
	}
	switch {
	case x.Limit < 1:
		return fmt.Errorf("--limit: %d is out of range: expected 1 to %d", x.Limit, timeline.MessagesMax)
	case x.toQueue != "" && !x.republish:
		return errors.New("--to-queue needs --republish")
	case x.again && !x.republish:
		return errors.New("--again needs --republish")
	case x.backup != "" && !f.Changed("from"):
		return errors.New("--backup needs --from")
	}
	if x.republishesAll() {
		x.Limit = timeline.MessagesMax
	}
	x.Destinations = x.republish
	if x.Since, err = pastMillis("--since", x.since); err != nil {
		return err
	}
	x.Until, err = pastMillis("--until", x.until)
	if err != nil {
		return err
	}
	return timeline.Validate(x.MessageSearch)
}

func pastMillis(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	t, err := units.PastTime(text, time.Now())
	if err != nil {
		return 0, fmt.Errorf("%s: %w", flag, err)
	}
	return t.UnixMilli(), nil
}

func (x *finder) search(c *client, vhost string) (found *api.MessageHistory, err error) {
	ctx, stop := console.Interruptible(context.Background())
	defer stop()
	var activity atomic.Pointer[string]
	progress := func(text string) { activity.Store(&text) }
	progress("searching")
	defer c.Status.Start(func() string { return *activity.Load() })()
	if x.cmd.Flags().Changed("from") {
		var result timeline.Result
		r := timeline.Request{MessageSearch: x.MessageSearch, Vhost: vhost, Progress: progress}
		if x.republish {
			r.Bodies = true
			r.BodyBytes = recoveredBytes
		}
		result, err = x.inBackup(ctx, r)
		x.backedUp = result
		if !x.Bodies {
			result.Records = nil
		}
		found = new(management.WithBodies(result))
	} else {
		found, err = c.FindMessages(ctx, vhost, x.MessageSearch, progress)
	}
	if ctx.Err() != nil {
		return nil, errors.New("the search was cancelled")
	}
	return found, err
}

// finish prints the result, and republishes its messages if that was asked for.
func (x *finder) finish(c *client, found *api.MessageHistory) (err error) {
	r := &republication{finder: x, c: c}
	if !c.json {
		r.show(found)
	}
	if x.republish {
		err = r.run(found)
	}
	if c.json {
		return errors.Join(err, json.NewEncoder(c.out).Encode(struct {
			*api.MessageHistory
			Republished int `json:"republished"`
			Missing     int `json:"missing,omitempty"`
			Repeated    int `json:"repeated,omitempty"`
			NotLost     int `json:"not_lost,omitempty"`
		}{found, r.published(), r.Missing, r.Repeated, r.notLost}))
	}
	r.printCounts()
	return err
}
