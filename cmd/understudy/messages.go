package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

const (
	dialTimeout    = 10 * time.Second
	confirmTimeout = 30 * time.Second
)

// amqpFlags declares --amqp-url.
func amqpFlags(cmd *cobra.Command) *string {
	return cmd.Flags().String("amqp-url", "amqp://guest:guest@127.0.0.1:5672/",
		"AMQP URL with user, password and vhost (or UNDERSTUDY_AMQP_URL, which other users of this host cannot see)")
}

// withChannel runs f on a channel of a new connection.
func withChannel(url string, f func(*amqp.Channel) error) error {
	if _, err := amqp.ParseURI(url); err != nil {
		return usageError{errors.New("--amqp-url: expected amqp://USER:PASSWORD@HOST:PORT/VHOST, with special characters percent-encoded")}
	}
	conn, err := amqp.DialConfig(url, amqp.Config{
		Dial: func(network, address string) (net.Conn, error) {
			return amqp.DefaultDial(dialTimeout)(network, address)
		},
		Properties: amqp.Table{"connection_name": "understudy command line"},
	})
	if err != nil {
		return fmt.Errorf("cannot connect: %w (check the host, user, password and vhost in --amqp-url)", err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("open a channel: %w", err)
	}
	return f(ch)
}

func publishCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "publish ROUTING-KEY [BODY]",
		Short: "Publish a message and wait for its confirm",
		Long: `Publish a message (BODY, or standard input if BODY is omitted) and wait for the broker to confirm it.
The command fails if the message is not routed to any queue.`,
		Args: arguments(cobra.RangeArgs(1, 2)),
	}
	url := amqpFlags(cmd)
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
		return withChannel(*url, func(ch *amqp.Channel) error { return publish(ch, *exchange, args[0], m) })
	}
	return cmd
}

// publish publishes with the mandatory flag and waits for the confirm. The broker returns an
// unroutable message before it confirms it.
func publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
	defer cancel()
	confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, exchange, key, true, false, m)
	if err != nil {
		return err
	}
	select {
	case <-confirm.Done():
	case err := <-closed:
		return fmt.Errorf("not confirmed: %w", err)
	case <-ctx.Done():
		return fmt.Errorf("the message was not confirmed within %v: run understudy problems for the cause", confirmTimeout)
	}
	select {
	case r := <-returned:
		return fmt.Errorf("the message was returned: %s (exchange %q, routing key %q): check the bindings",
			r.ReplyText, r.Exchange, r.RoutingKey)
	default:
	}
	if !confirm.Acked() {
		return errors.New("a queue rejected the message (nack): check its length limit")
	}
	return nil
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
	url := amqpFlags(cmd)
	count := cmd.Flags().Int("count", 1, "maximum number of messages")
	requeue := cmd.Flags().Bool("requeue", false, "requeue the messages instead of acknowledging them")
	asJSON := cmd.Flags().Bool("json", false, "print one JSON object per message")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *count < 1 {
			return usageError{fmt.Errorf("--count: %d is out of range: expected 1 or more", *count)}
		}
		return withChannel(*url, func(ch *amqp.Channel) error {
			return getMessages(cmd.OutOrStdout(), ch, args[0], *count, *requeue, *asJSON)
		})
	}
	return cmd
}

func getMessages(out io.Writer, ch *amqp.Channel, queue string, count int, requeue, asJSON bool) error {
	var last *amqp.Delivery
	for range count {
		d, ok, err := ch.Get(queue, false)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if err := show(out, asJSON, &d); err != nil {
			return err
		}
		last = &d
	}
	if last == nil {
		return nil
	}
	if requeue {
		if err := last.Nack(true, true); err != nil {
			return err
		}
	} else if err := last.Ack(true); err != nil {
		return err
	}
	return ch.Close() // the reply shows that the acknowledgements are committed
}

func consumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "consume QUEUE",
		Short: "Print and acknowledge a queue's messages as they arrive",
		Args:  arguments(cobra.ExactArgs(1)),
	}
	url := amqpFlags(cmd)
	count := cmd.Flags().Int("count", 0, "stop after this many messages (default: never)")
	prefetch := cmd.Flags().Int("prefetch", 100, "maximum number of unacknowledged messages")
	offset := cmd.Flags().String("offset", "", `where to start in a stream: first, last, next, an offset, -N for the last N, an age such as 2h, or a time such as "2027-03-01 11:59"`)
	asJSON := cmd.Flags().Bool("json", false, "print one JSON object per message")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *count < 0 {
			return usageError{fmt.Errorf("--count: %d is out of range: expected 0 or more", *count)}
		}
		if *prefetch < 0 || *prefetch > math.MaxUint16 {
			return usageError{fmt.Errorf("--prefetch: %d is out of range: expected 0 (no limit) to %d", *prefetch, math.MaxUint16)}
		}
		start, err := streamStart(cmd, *offset)
		if err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return withChannel(*url, func(ch *amqp.Channel) error {
			if err := ch.Qos(*prefetch, 0, false); err != nil {
				return err
			}
			return consume(ctx, cmd.OutOrStdout(), ch, args[0], start, *count, *asJSON)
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

// consume prints and acknowledges until count messages (0: no end), a signal, or the end of the
// consumer.
func consume(ctx context.Context, out io.Writer, ch *amqp.Channel, queue string, arguments amqp.Table, count int, asJSON bool) error {
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	deliveries, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, arguments)
	if err != nil {
		return err
	}
	for n := 0; count == 0 || n < count; n++ {
		d, ok := <-deliveries
		if !ok && ctx.Err() != nil {
			break
		}
		if !ok {
			return ended(closed)
		}
		if err := show(out, asJSON, &d); err != nil {
			return err
		}
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return ch.Close()
}

// ended returns the reason why deliveries stopped. The client library reports a closed channel
// before it ends the deliveries.
func ended(closed <-chan *amqp.Error) error {
	select {
	case err := <-closed:
		if err != nil {
			return err
		}
		return errors.New("the broker closed the channel")
	default:
		return errors.New("the broker cancelled the consumer: its queue was deleted")
	}
}
