package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/migrate"
)

// calmFor is how long RabbitMQ must stay empty before it can be stopped. It is far longer than the
// age of RabbitMQ's statistics.
const calmFor = time.Minute

func followCommand() *cobra.Command {
	var (
		from, to, admin string
		prefetch        int
		finish          bool
	)
	cmd := verb("follow", "Move messages from RabbitMQ while its applications switch to this cluster", cobra.NoArgs,
		func(c *client, _ []string) error {
			brokers, err := bridge.NewFollower(from, to, prefetch)
			if err != nil {
				return console.Usage(err)
			}
			user, password := brokers.Login()
			there := &adminclient.Client{
				URL: cmp.Or(admin, "http://"+net.JoinHostPort(brokers.Host(), "15672")), User: user + ":" + password, CA: c.CA,
				Hint: rabbitMQHint,
			}
			return follow(c, &migrate.Follow{
				Brokers: brokers, Finish: finish, Poll: time.Second, Calm: calmFor,
				Here:  c.Get,
				There: there.Get,
				Put:   c.Put,
				Note:  func(text string) { fmt.Fprintln(os.Stderr, console.Cell(text)) },
			})
		})
	cmd.Long = `Move messages from RabbitMQ while its applications switch to this cluster, one at a time and
consumers first. Import RabbitMQ's definitions before you start.

A queue's messages move as soon as the queue has a consumer here. All vhosts are covered unless a URI
names one. A message is removed from RabbitMQ once it is confirmed here; order, properties, headers,
exchange and routing key are preserved. After an interruption, run the command again: nothing is
lost, but messages that were in flight may be duplicated.

With --finish, all remaining messages move. The command exits with 0 only after all of RabbitMQ's
queues have been empty, with no client connected, for a minute. RabbitMQ can then be stopped. To
migrate back, swap the addresses.`
	cmd.Example = `  understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com
  understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com --finish`
	cmd.Flags().StringVar(&from, "from", "", "AMQP URI of RabbitMQ; without a vhost, all vhosts are migrated")
	cmd.Flags().StringVar(&to, "to", "amqp://guest:guest@127.0.0.1", "AMQP URI of this cluster, with an administrator's credentials")
	cmd.Flags().StringVar(&admin, "from-admin", "", "URL of RabbitMQ's management API, which --finish queries for queues and clients (default: port 15672 on the host of --from)")
	cmd.Flags().IntVar(&prefetch, "prefetch", 1000, "messages in flight per queue; this many may be duplicated after a failure")
	cmd.Flags().BoolVar(&finish, "finish", false, "move all remaining messages, and exit once RabbitMQ can be stopped")
	_ = cmd.MarkFlagRequired("from")
	return cmd
}

// follow keeps moving messages from RabbitMQ until the migration has finished or is interrupted,
// and prints how many were moved.
func follow(c *client, f *migrate.Follow) error {
	ctx, stop := console.Interruptible(context.Background())
	defer stop()
	switch err := f.Run(ctx); {
	case ctx.Err() != nil && f.Finish:
		return fmt.Errorf("interrupted after %d messages, and RabbitMQ may hold more: run the command again", f.Moved())
	case ctx.Err() != nil:
		f.Note(fmt.Sprintf("%d messages moved. Run the command again to continue.", f.Moved()))
		return nil
	case err != nil:
		return err
	}
	return c.result(map[string]int64{"moved": f.Moved()},
		"%d messages moved. RabbitMQ is empty and has no clients: it can be stopped.", f.Moved())
}
