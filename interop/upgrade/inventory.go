package upgrade

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// inventory reads all the test data in a broker, as clients would, and returns a line for each
// item.
func (r Release) inventory(ctx context.Context, n *harness.Node) (string, error) {
	var told strings.Builder
	tell := func(format string, arguments ...any) { fmt.Fprintf(&told, format+"\n", arguments...) }
	if err := servesAtTheFloor(ctx, n); err != nil {
		return "", err
	}
	if r.hasLevel7() { // first, because the lease of an exact session is short
		if err := errors.Join(useExactSessions(n, tell), tellReplicationMode(ctx, n, tell)); err != nil {
			return "", err
		}
	} else if r.hasLevel6() {
		if err := tellLeft(n, tell, exactClosed, exactExpired); err != nil {
			return "", err
		}
	}
	if r.hasLevel6() {
		err := errors.Join(useBookmark(n, tell), useLevel6(n, unmoved, tell), useLevel6(n, moved, tell))
		if err != nil {
			return "", err
		}
	}
	for _, s := range sessions {
		if err := s.resume(n.URL(), tell); err != nil {
			return "", fmt.Errorf("session %s: %w", s.id, err)
		}
	}
	if r.hasLevel3() {
		if err := errors.Join(resumeExternalSessions(n, tell), useLevel3(ctx, n, tell)); err != nil {
			return "", err
		}
	}
	if r.hasLevel4() {
		if err := useLevel4(ctx, n, tell); err != nil {
			return "", err
		}
	}
	if r.hasLevel5() {
		if err := useLevel5(n, tell); err != nil {
			return "", err
		}
	}
	clerk, err := amqp.Dial(strings.Replace(n.URL(), "guest:guest", "clerk:secret", 1))
	if err != nil {
		return "", fmt.Errorf("a user of the folder: %w", err)
	}
	if err := clerk.Close(); err != nil {
		return "", err
	}
	rows, err := n.Queues(ctx)
	if err != nil {
		return "", err
	}
	slices.SortFunc(rows, func(a, b harness.Queue) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
	})
	conn, err := amqp.Dial(n.URL())
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	if r.hasStreams() {
		if err := useStreamAndShovel(ctx, n, conn, tell); err != nil {
			return "", err
		}
	}
	for _, q := range rows {
		if q.Vhost != "/" || q.Name == stream || strings.HasPrefix(q.Name, "own-") {
			continue
		}
		if err := empty(conn, q.Name, tell); err != nil {
			return "", fmt.Errorf("queue %s: %w", q.Name, err)
		}
	}
	return told.String(), nil
}

// empty takes all messages of a queue.
func empty(conn *amqp.Connection, queue string, tell func(format string, arguments ...any)) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	for {
		d, ok, err := ch.Get(queue, true)
		if err != nil || !ok {
			return err
		}
		text, err := json.Marshal(properties(d))
		if err != nil {
			return err
		}
		tell("queue %s: %s", queue, text)
	}
}

// properties returns a message's non-empty fields. Times are in seconds, and a long body is
// replaced by its hash.
func properties(d amqp.Delivery) map[string]any {
	body := string(d.Body)
	if len(body) > 100 {
		body = fmt.Sprintf("%d bytes, SHA-256 %x", len(body), sha256.Sum256(d.Body))
	}
	all := map[string]any{
		"exchange":         d.Exchange,
		"key":              d.RoutingKey,
		"redelivered":      d.Redelivered,
		"headers":          plain(d.Headers),
		"content-type":     d.ContentType,
		"content-encoding": d.ContentEncoding,
		"mode":             d.DeliveryMode,
		"priority":         d.Priority,
		"correlation-id":   d.CorrelationId,
		"reply-to":         d.ReplyTo,
		"expiration":       d.Expiration,
		"message-id":       d.MessageId,
		"timestamp":        plain(d.Timestamp),
		"type":             d.Type,
		"user-id":          d.UserId,
		"app-id":           d.AppId,
		"body":             body,
	}
	maps.DeleteFunc(all, func(_ string, v any) bool { return slices.Contains([]string{"", "0", "false", "map[]"}, fmt.Sprint(v)) })
	return all
}

// plain normalises a header value, so that neither JSON encoding nor the time zone changes it.
func plain(v any) any {
	switch v := v.(type) {
	case time.Time:
		return max(0, v.Unix())
	case amqp.Table:
		out := map[string]any{}
		for k, x := range v {
			out[k] = plain(x)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, x := range v {
			out[i] = plain(x)
		}
		return out
	}
	return v
}
