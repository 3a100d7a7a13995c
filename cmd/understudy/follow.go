package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// followPoll is the time between two progress lines.
const followPoll = 5 * time.Second

// migrationFlags are the flags that define a migration.
type migrationFlags struct{ api.NewMigration }

func (x *migrationFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&x.From, "from", "", "AMQP URI of RabbitMQ; without a vhost, all vhosts are covered")
	cmd.Flags().StringVar(&x.FromAdmin, "from-admin", "", "URL of RabbitMQ's management API (default: port 15672 on the host of --from)")
	cmd.Flags().StringVar(&x.Queues, "queues", "", "cover only the queues whose names match this regular expression")
	cmd.Flags().IntVar(&x.Prefetch, "prefetch", migration.PrefetchDefault,
		"messages in flight per queue; this many may be duplicated after a failure")
	_ = cmd.MarkFlagRequired("from")
}

func (x *migrationFlags) addAccept(cmd *cobra.Command) {
	cmd.Flags().StringVar(&x.Accept, "accept-not-carried", "",
		"regular expression for the whole names of the queues and exchanges to migrate although 'migrate check' lists them as not carried")
}

// rabbitMQ checks the flags, and returns the broker that they name.
func (x *migrationFlags) rabbitMQ(c *client) (migrate.Peer, error) {
	broker, err := bridge.ParseBroker(x.From, nil)
	if err != nil {
		return migrate.Peer{}, console.Usagef("--from %v", err)
	}
	if _, err := namefilter.New(x.Queues); err != nil {
		return migrate.Peer{}, console.Usagef("--queues must be a regular expression: %v", err)
	}
	admin, err := broker.AdminURL(x.FromAdmin)
	if err != nil {
		return migrate.Peer{Broker: broker, Get: func(context.Context, string) ([]byte, error) { return nil, err }}, nil
	}
	user, password := broker.Login()
	return peerAt(broker, adminclient.Client{URL: admin, User: user + ":" + password, CA: c.CA, Hint: rabbitMQHint}), nil
}

// peerAt returns a broker whose API several goroutines can query. After a failure, it chooses again among
// several URLs.
func peerAt(broker bridge.Broker, admin adminclient.Client) migrate.Peer {
	var mu sync.Mutex
	urls := admin.URL
	return migrate.Peer{Broker: broker, Get: func(ctx context.Context, path string) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		text, err := admin.Ask(ctx, http.MethodGet, path, nil)
		if err != nil && strings.Contains(urls, ",") {
			admin.URL = urls
		}
		return text, err
	}}
}

func followCommand() *cobra.Command {
	var (
		x      migrationFlags
		to     string
		finish bool
	)
	cmd := verb("follow", "Run a migration in the foreground, instead of in the cluster", cobra.NoArgs, func(c *client, _ []string) error {
		here, err := bridge.ParseBroker(to, nil)
		if err != nil {
			return console.Usagef("--to %v", err)
		}
		if there, err := bridge.ParseBroker(x.From, nil); err == nil && finish {
			x.FromAdmin = cmp.Or(x.FromAdmin, there.PlainAdminURL()) // released versions use it with amqps too
		}
		there, err := x.rabbitMQ(c)
		if err != nil {
			return err
		}
		if there.Broker.Address() == here.Address() {
			return console.Usagef("--from and --to are the same broker")
		}
		return follow(c, &migrate.Follow{
			From: there, To: peerAt(here, c.Client), Put: c.Put,
			Queues: x.Queues, Accept: x.Accept, Prefetch: max(x.Prefetch, 1), Finish: finish, Poll: followPoll, Calm: migration.CalmFor,
			Note: func(text string) { fmt.Fprintln(os.Stderr, console.Cell(text)) },
		})
	})
	cmd.Long = `Forward messages between RabbitMQ and this cluster, like "migrate start", but only for as long as this
command runs. Use it if the nodes cannot reach RabbitMQ. Run "migrate import" first.

Messages move in both directions, to the broker that has their consumers. All vhosts are covered unless a
URI names one. The command reconnects to a broker that restarts. Ctrl-C settles the messages in flight.

With --finish, queues without consumers move too. The command exits with 0 only after all queues of the
broker in --from have been empty, with no client connected, for a minute.`
	cmd.Example = `  understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com
  understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com --finish`
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return findBroker(cmd) }
	x.add(cmd)
	x.addAccept(cmd)
	cmd.Flags().StringVar(&to, "to", "amqp://guest:guest@127.0.0.1", "AMQP URI of this cluster, with an administrator's credentials")
	cmd.Flags().BoolVar(&finish, "finish", false, "move all remaining messages, and exit once RabbitMQ can be stopped")
	return cmd
}

// follow keeps moving messages until the migration has finished or is interrupted, and prints how many
// were moved.
func follow(c *client, f *migrate.Follow) error {
	ctx, stop := console.Interruptible(context.Background())
	defer stop()
	switch err := f.Run(ctx); {
	case ctx.Err() != nil && f.Finish:
		return fmt.Errorf("interrupted after %d messages, and %s may hold more: run the command again", f.Moved(), f.Emptied())
	case ctx.Err() != nil:
		f.Note(fmt.Sprintf("%d messages moved. Run the command again to continue.", f.Moved()))
		return nil
	case err != nil:
		return err
	}
	return c.result(map[string]int64{"moved": f.Moved()},
		"%d messages moved. %s is empty and has no clients: it can be stopped.", f.Moved(), f.Emptied())
}
