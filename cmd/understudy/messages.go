package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/url"
	"regexp"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/amqpclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// amqpFlags declares --amqp-url, --amqp-ca and --vhost. When the command runs, the returned URL
// includes all three.
func amqpFlags(cmd *cobra.Command) *string {
	return brokerFlags(cmd, cmd.Flags().String("vhost", "", "name of the vhost (default: the one in --amqp-url, or /)"))
}

// brokerFlags declares --amqp-url and --amqp-ca. When the command runs, the returned URL includes
// the CA and the vhost, unless they are empty.
func brokerFlags(cmd *cobra.Command, vhost *string) *string {
	broker := cmd.Flags().String("amqp-url", "amqp://guest:guest@127.0.0.1:5672/",
		"AMQP URL with user, password and vhost (or UNDERSTUDY_AMQP_URL, which other users of this host cannot see)")
	ca := cmd.Flags().String("amqp-ca", "",
		"CA that verifies an amqps:// URL (PEM; or ?cacertfile=FILE in the URL; default: the system's CAs)")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if err := findBroker(cmd); err != nil || (*ca == "" && *vhost == "") {
			return err
		}
		u, err := url.Parse(*broker)
		switch {
		case err != nil:
			return console.Usagef("--amqp-url: expected amqp://USER:PASSWORD@HOST:PORT, with special characters percent-encoded")
		case *ca != "" && u.Scheme != "amqps":
			return console.Usagef("--amqp-ca needs an --amqp-url that begins with amqps://")
		case *ca != "":
			query := u.Query()
			query.Set("cacertfile", *ca)
			u.RawQuery = query.Encode()
		}
		if *vhost != "" {
			u.Path = "/" + *vhost
			u.RawPath = "/" + url.PathEscape(*vhost)
		}
		*broker = u.String()
		return nil
	}
	return broker
}

func publishCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "publish ROUTING-KEY [BODY]",
		Short: "Publish a message and wait for its confirm",
		Long: `Publish a message (BODY, or standard input if BODY is omitted) and wait for the broker to confirm it.
The command fails if the message is not routed to any queue, or is not confirmed within 30 seconds.`,
		Args: arguments(cobra.RangeArgs(1, 2)),
	}
	broker := amqpFlags(cmd)
	exchange := cmd.Flags().String("exchange", "", "exchange to publish to (default: the default exchange, which routes by queue name)")
	contentType := cmd.Flags().String("content-type", "", "content type of the body")
	transient := cmd.Flags().Bool("transient", false, "publish with delivery mode 1 instead of 2")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		m := amqp.Publishing{ContentType: *contentType, DeliveryMode: amqp.Persistent}
		if *transient {
			m.DeliveryMode = amqp.Transient
		}
		if len(args) == 2 {
			m.Body = []byte(args[1])
		} else {
			var err error
			if m.Body, err = io.ReadAll(cmd.InOrStdin()); err != nil {
				return fmt.Errorf("read the body: %w", err)
			}
		}
		defer working(cmd, "waiting for the broker's confirm, which an alarm delays")()
		return amqpclient.WithChannel(*broker, func(ch *amqp.Channel) error { return amqpclient.Publish(ch, *exchange, args[0], m) })
	}
	return cmd
}

// received is a message as get and consume print it.
type received struct {
	Exchange    string         `json:"exchange"`
	RoutingKey  string         `json:"routing_key"`
	Redelivered bool           `json:"redelivered"`
	Properties  map[string]any `json:"properties,omitempty"`
	Headers     amqp.Table     `json:"headers,omitempty"`
	Body        []byte         `json:"payload_base64"`
	Text        string         `json:"payload"`
}

// printer returns a handler that prints each message to the command's output.
func printer(cmd *cobra.Command, asJSON bool) amqpclient.Handler {
	return func(d *amqp.Delivery) error { return show(cmd.OutOrStdout(), asJSON, d) }
}

// show prints a message's body and a newline, or with --json one object per line.
func show(out io.Writer, asJSON bool, d *amqp.Delivery) error {
	if !asJSON {
		_, err := fmt.Fprintf(forBodies(out), "%s\n", d.Body)
		return err
	}
	r := received{
		Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered,
		Headers: d.Headers, Body: d.Body, Text: string(d.Body), Properties: map[string]any{},
	}
	for name, value := range map[string]string{
		"content_type": d.ContentType, "correlation_id": d.CorrelationId, "reply_to": d.ReplyTo,
		"message_id": d.MessageId, "type": d.Type, "app_id": d.AppId,
	} {
		if value != "" {
			r.Properties[name] = value
		}
	}
	return json.NewEncoder(out).Encode(r)
}

func getCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get QUEUE",
		Short: "Fetch messages from a queue, without waiting for more",
		Args:  arguments(cobra.ExactArgs(1)),
	}
	broker := amqpFlags(cmd)
	count := cmd.Flags().Int("count", 1, "maximum number of messages")
	requeue := cmd.Flags().Bool("requeue", false, "requeue the messages instead of acknowledging them")
	asJSON := cmd.Flags().Bool("json", false, "print one JSON object per message")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *count < 1 {
			return console.Usagef("--count: %d is out of range: expected 1 or more", *count)
		}
		return amqpclient.WithChannel(*broker, func(ch *amqp.Channel) error {
			empty := true
			err := amqpclient.Get(ch, args[0], *count, *requeue, func(d *amqp.Delivery) error {
				empty = false
				return show(cmd.OutOrStdout(), *asJSON, d)
			})
			if err == nil && empty && !*asJSON {
				fmt.Fprintf(cmd.ErrOrStderr(), "queue %q has no message to deliver\n", args[0])
			}
			return err
		})
	}
	return cmd
}

func consumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "consume QUEUE",
		Short: "Print and acknowledge a queue's messages as they arrive",
		Args:  arguments(cobra.ExactArgs(1)),
	}
	broker := amqpFlags(cmd)
	count := cmd.Flags().Int("count", 0, "stop after this many messages (default: never)")
	prefetch := cmd.Flags().Int("prefetch", 100, "maximum number of unacknowledged messages")
	offset := cmd.Flags().String("offset", "", `where to start in a stream: first, last, next, an offset, -N for the last N, an age such as 2h, or a time such as "2027-03-01 11:59"`)
	asJSON := cmd.Flags().Bool("json", false, "print one JSON object per message")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *count < 0 {
			return console.Usagef("--count: %d is out of range: expected 0 or more", *count)
		}
		if *prefetch < 0 || *prefetch > math.MaxUint16 {
			return console.Usagef("--prefetch: %d is out of range: expected 0 (no limit) to %d", *prefetch, math.MaxUint16)
		}
		start, err := streamStart(cmd, *offset)
		if err != nil {
			return err
		}
		ctx, stop := console.Interruptible(context.Background())
		defer stop()
		arrived := sync.OnceFunc(working(cmd, "waiting for a first message in "+args[0]))
		defer arrived()
		show := printer(cmd, *asJSON)
		return amqpclient.WithChannel(*broker, func(ch *amqp.Channel) error {
			if err := ch.Qos(*prefetch, 0, false); err != nil {
				return err
			}
			return amqpclient.Consume(ctx, ch, args[0], start, *count, func(d *amqp.Delivery) error {
				arrived()
				return show(d)
			})
		})
	}
	return cmd
}

// brokerOffset matches the keywords and ages that the broker itself takes as x-stream-offset.
var brokerOffset = regexp.MustCompile(`^(first|last|next|\d+[YMDhms])$`)

// streamStart returns the arguments of a consumer that starts at --offset.
func streamStart(cmd *cobra.Command, offset string) (amqp.Table, error) {
	const key = "x-stream-offset"
	if offset == "" {
		return nil, nil
	}
	if n, err := strconv.ParseInt(offset, 10, 64); err == nil {
		return amqp.Table{key: n}, nil
	}
	if brokerOffset.MatchString(offset) {
		return amqp.Table{key: offset}, nil
	}
	if _, bare := units.Number(offset); !bare {
		if age, ok := units.Duration(offset); ok {
			return amqp.Table{key: time.Now().Add(-age)}, nil
		}
	}
	at, err := parseTime(cmd, "--offset", offset)
	if err != nil {
		return nil, fmt.Errorf("%w; it also takes first, last, next, an offset, or an age such as 2h", err)
	}
	return amqp.Table{key: at}, nil
}
