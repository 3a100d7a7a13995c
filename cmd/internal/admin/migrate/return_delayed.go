package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
)

// This file moves delayed messages to RabbitMQ. Without its plugin, they wait in a queue that dead-letters
// them. Only a queue's first message expires, so each batch is sorted, and gets queues of its own.

const (
	batchMessages = 10_000
	batchBytes    = 64 << 20
	// dueSoon is the remaining delay below which a message stays. It might otherwise become due at both brokers.
	dueSoon = 30 * time.Second
	// pluginDelayMax is the longest delay of RabbitMQ's plugin.
	pluginDelayMax = math.MaxUint32 * time.Millisecond
)

// DelayedReturn moves the delayed messages of this cluster to a RabbitMQ that has its definitions.
type DelayedReturn struct {
	Here   Admin
	There  Get
	To     bridge.Broker
	Vhosts []string // all if empty

	counts    DelayedCounts
	there     *broker
	exchanges map[named]api.DefinedExchange // RabbitMQ's
}

// DelayedCounts is the result of a DelayedReturn.
type DelayedCounts struct {
	Moved   int `json:"moved"`
	DueSoon int `json:"due_soon"` // left for the migration to forward
	// Twice counts the moved messages that were released or cancelled here during their move.
	Twice int `json:"twice"`
}

// Run deletes each message here once RabbitMQ has confirmed it. It returns the counts also with an error, and
// can be repeated. Ending ctx duplicates nothing.
func (d *DelayedReturn) Run(ctx context.Context) (_ DelayedCounts, err error) {
	if d.there, err = readBroker(d.There); err != nil {
		return d.counts, fmt.Errorf("RabbitMQ: %w", err)
	}
	d.exchanges = map[named]api.DefinedExchange{}
	for _, x := range d.there.definitions.Exchanges {
		d.exchanges[named{x.Vhost, x.Name}] = x
	}
	if len(d.Vhosts) == 0 {
		var all []named
		if err := into(d.Here.get, "/api/vhosts?columns=name", &all); err != nil {
			return d.counts, err
		}
		for _, v := range all {
			d.Vhosts = append(d.Vhosts, v.Name)
		}
	}
	for _, vhost := range d.Vhosts {
		if err := d.moveVhost(ctx, vhost); err != nil {
			return d.counts, fmt.Errorf("vhost '%s': %w", vhost, err)
		}
	}
	return d.counts, nil
}

func delayedPath(vhost string) string { return "/api/delayed-messages/" + url.PathEscape(vhost) }

func (d *DelayedReturn) moveVhost(ctx context.Context, vhost string) error {
	for after := ""; ; {
		batch, next, err := d.readBatch(vhost, after)
		if err == nil && len(batch) > 0 {
			err = d.moveBatch(ctx, vhost, batch)
		}
		if err != nil || next == "" {
			return err
		}
		after = next
	}
}

func (d *DelayedReturn) readBatch(vhost, after string) (batch []api.DelayedMessage, next string, err error) {
	for bytes := 0; len(batch) < batchMessages && bytes < batchBytes; {
		var page api.DelayedPage
		path := fmt.Sprintf("%s?encoded=true&count=%d&after=%s", delayedPath(vhost), api.RepairsMax, url.QueryEscape(after))
		if err := into(d.Here.get, path, &page); err != nil {
			return nil, "", err
		}
		for _, m := range page.Messages {
			if m.Encoded == nil {
				return nil, "", errors.New("the response lacks the encoded form of a message")
			}
			bytes += len(m.Encoded.Properties) + len(m.Encoded.Body)
		}
		batch = append(batch, page.Messages...)
		if after = page.Next; after == "" {
			break
		}
	}
	return batch, after, nil
}

func (d *DelayedReturn) moveBatch(ctx context.Context, vhost string, batch []api.DelayedMessage) error {
	slices.SortStableFunc(batch, func(a, b api.DelayedMessage) int { return cmp.Compare(a.Due, b.Due) })
	messages, err := d.address(vhost, batch)
	if err != nil {
		return err
	}
	to, err := d.To.In(vhost).Postponer(context.WithoutCancel(ctx), messages[len(messages)-1].Due)
	if err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	defer to.Close()
	if to.Cluster() != d.there.Cluster {
		return fmt.Errorf("--to leads to the cluster '%s', but the URL to '%s': name the same RabbitMQ", to.Cluster(), d.there.Cluster)
	}
	for part := range slices.Chunk(messages, bridge.PostponedMax) {
		later := slices.DeleteFunc(part, func(m bridge.Postponed) bool { return time.Until(m.Due) < dueSoon })
		d.counts.DueSoon += len(part) - len(later)
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := d.mayCancel(vhost, later); err != nil {
			return err
		}
		confirmed, err := to.Send(later)
		if err := errors.Join(err, d.cancel(vhost, confirmed)); err != nil {
			return err
		}
	}
	return nil
}

// address decides where each message waits at RabbitMQ.
func (d *DelayedReturn) address(vhost string, batch []api.DelayedMessage) (list []bridge.Postponed, err error) {
	waiting := map[[2]string]string{}
	for _, m := range batch {
		p := bridge.Postponed{EncodedMessage: m.Encoded, ID: m.Handle, Due: time.UnixMilli(m.Due), ToExchange: m.Exchange, ToQueue: m.Queue}
		x, exists := d.exchanges[named{vhost, m.Exchange}]
		if !exists && m.Queue == "" {
			return nil, fmt.Errorf("RabbitMQ has no exchange '%s': import the file of understudy migrate return export", m.Exchange)
		}
		if x.Type != typeDelayed || bool(x.Internal) || time.Until(p.Due) > pluginDelayMax {
			target := [2]string{m.Exchange, m.Queue}
			if waiting[target] == "" {
				if waiting[target], err = d.newWaitingQueue(vhost); err != nil {
					return nil, err
				}
			}
			p.WaitIn = waiting[target]
		}
		list = append(list, p)
	}
	return list, nil
}

// newWaitingQueue returns a new name, unless a policy would release, divert or drop the queue's messages.
func (d *DelayedReturn) newWaitingQueue(vhost string) (string, error) {
	q := &queue{Vhost: vhost, Name: migration.DelayedPrefix + rand.Text(), Type: "classic"}
	for _, operator := range []bool{false, true} {
		p := d.there.policies.winner(q, operator)
		for _, key := range []string{"message-ttl", "expires", "max-length", "max-length-bytes", "dead-letter-routing-key"} {
			if p.Definition[key] != nil {
				return "", fmt.Errorf("RabbitMQ's policy '%s' would apply %s to the waiting messages: exclude the queues %s* from it",
					p.name, key, migration.DelayedPrefix)
			}
		}
	}
	return q.Name, nil
}

// mayCancel finds a missing permission before the messages exist twice.
func (d *DelayedReturn) mayCancel(vhost string, messages []bridge.Postponed) error {
	var handles []string
	for _, m := range messages {
		handles = append(handles, m.ID)
	}
	result, err := d.requestCancel(vhost, handles, true)
	for _, m := range result.Messages {
		if m.Outcome != api.OutcomeDone {
			return fmt.Errorf("message %s cannot be taken: %s", m.Handle, m.Why)
		}
	}
	return err
}

func (d *DelayedReturn) cancel(vhost string, handles []string) error {
	d.counts.Moved += len(handles)
	result, err := d.requestCancel(vhost, handles, false)
	if err != nil {
		return fmt.Errorf("both brokers may now have %s: %w", plural(uint64(len(handles)-result.Done), "message"), err)
	}
	d.counts.Twice += len(handles) - result.Done
	return nil
}

func (d *DelayedReturn) requestCancel(vhost string, handles []string, dry bool) (result api.Repaired, err error) {
	if len(handles) == 0 {
		return result, nil
	}
	path := fmt.Sprintf("%s/cancel?dry-run=%v", delayedPath(vhost), dry)
	text, err := d.Here(http.MethodPost, path, api.MessageSelection{Handles: handles})
	if err == nil {
		err = json.Unmarshal(text, &result)
	}
	if result.Error != "" {
		err = errors.New(result.Error)
	}
	return result, err
}
