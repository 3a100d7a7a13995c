package management

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// DeclareQueue declares a queue, and reports whether it is new.
func (c *Cluster) DeclareQueue(ctx context.Context, user, vhost, name string, q api.NewQueue) (created bool, err error) {
	name = session.CleanName(name) // look up the name as the session will store it
	cmd := &entry.QueueDeclare{
		Ref:        adminRef(),
		Name:       name,
		Durable:    q.Durable == nil || bool(*q.Durable),
		AutoDelete: bool(q.AutoDelete),
	}
	if cmd.Arguments, err = jsontable.Encode(q.Arguments); err != nil {
		return false, fmt.Errorf("arguments: %w", err)
	}
	err = c.run(ctx, user, vhost, func() (entry.Addressed, error) {
		created = !c.hasQueue(vhost, name)
		return cmd, nil
	})
	return created, err
}

// DeleteQueue deletes a queue.
func (c *Cluster) DeleteQueue(ctx context.Context, user, vhost, name string, ifUnused, ifEmpty bool) error {
	name = session.CleanName(name) // look up the name as it is stored
	cmd := &entry.QueueDelete{Ref: adminRef(), Name: name, IfUnused: ifUnused, IfEmpty: ifEmpty}
	return c.run(ctx, user, vhost, func() (entry.Addressed, error) { return cmd, c.needQueue(vhost, name) })
}

// PurgeQueue drops a queue's ready messages.
func (c *Cluster) PurgeQueue(ctx context.Context, user, vhost, name string) error {
	cmd := &entry.QueuePurge{Ref: adminRef(), Name: name}
	return c.run(ctx, user, vhost, func() (entry.Addressed, error) { return cmd, c.needQueue(vhost, name) })
}

// needQueue returns api.NotFound if a queue does not exist. The state machine accepts the deletion
// of a missing queue, but RabbitMQ's HTTP API returns 404.
func (c *Cluster) needQueue(vhost, name string) error {
	if c.hasQueue(vhost, name) {
		return nil
	}
	return api.NotFound{Err: fmt.Errorf("no queue '%s' in vhost '%s'", name, vhost)}
}

func (c *Cluster) queue(vhost, name string) (core.QueueInfo, bool) {
	x := ask(c, vhost, groups.Queue, groups.Object{Vhost: vhost, Name: name})
	return x.Value, x.OK
}

func (c *Cluster) hasQueue(vhost, name string) bool {
	_, ok := c.queue(vhost, name)
	return ok
}

func (c *Cluster) exchangeType(vhost, name string) (string, bool) {
	x := ask(c, vhost, groups.ExchangeType, groups.Object{Vhost: vhost, Name: name})
	return x.Value, x.OK
}

func (c *Cluster) hasExchange(vhost, name string) bool {
	_, ok := c.exchangeType(vhost, name)
	return ok || (name == "" && c.HasVhost(vhost))
}

// DeclareExchange declares an exchange, and reports whether it is new.
func (c *Cluster) DeclareExchange(ctx context.Context, user, vhost, name string, x api.NewExchange) (created bool, err error) {
	name = session.CleanName(name) // look up the name as the session will store it
	cmd := &entry.ExchangeDeclare{
		Ref:        adminRef(),
		Name:       name,
		Type:       cmp.Or(x.Type, "direct"),
		Durable:    x.Durable == nil || bool(*x.Durable),
		AutoDelete: bool(x.AutoDelete),
		Internal:   bool(x.Internal),
	}
	if cmd.Arguments, err = jsontable.Encode(x.Arguments); err != nil {
		return false, fmt.Errorf("arguments: %w", err)
	}
	err = c.run(ctx, user, vhost, func() (entry.Addressed, error) {
		created = !c.hasExchange(vhost, name)
		return cmd, nil
	})
	return created, err
}

// DeleteExchange deletes an exchange.
func (c *Cluster) DeleteExchange(ctx context.Context, user, vhost, name string, ifUnused bool) error {
	name = session.CleanName(name) // look up the name as it is stored
	cmd := &entry.ExchangeDelete{Ref: adminRef(), Name: name, IfUnused: ifUnused}
	return c.run(ctx, user, vhost, func() (entry.Addressed, error) {
		if c.hasExchange(vhost, name) {
			return cmd, nil
		}
		return nil, api.NotFound{Err: fmt.Errorf("no exchange '%s' in vhost '%s'", name, vhost)}
	})
}

// Bind binds a queue or exchange to an exchange, unless that binding exists. It returns the
// properties key that identifies the binding in listings.
func (c *Cluster) Bind(ctx context.Context, user string, at api.BindingRef, b api.NewBinding) (propertiesKey string, err error) {
	arguments, err := jsontable.Encode(b.Arguments)
	if err != nil {
		return "", fmt.Errorf("arguments: %w", err)
	}
	body := bindingAt(at, b.RoutingKey, arguments)
	return propertiesKeyOf(b.RoutingKey, arguments), c.run(ctx, user, at.Vhost, func() (entry.Addressed, error) {
		if at.ToQueue {
			return &entry.QueueBind{Binding: body}, nil
		}
		return &entry.ExchangeBind{Binding: body}, nil
	})
}

// Unbind undoes the binding that listings show under a properties key.
func (c *Cluster) Unbind(ctx context.Context, user string, at api.BindingRef, propertiesKey string) error {
	at.Source, at.Destination = session.CleanName(at.Source), session.CleanName(at.Destination) // look up the stored names
	return c.run(ctx, user, at.Vhost, func() (entry.Addressed, error) {
		b, err := c.binding(at, propertiesKey)
		if err != nil {
			return nil, err
		}
		body := bindingAt(at, b.Key, b.Arguments)
		if at.ToQueue {
			return &entry.QueueUnbind{Binding: body}, nil
		}
		return &entry.ExchangeUnbind{Binding: body}, nil
	})
}

func bindingAt(at api.BindingRef, key string, arguments []byte) entry.Binding {
	return entry.Binding{Ref: adminRef(), Source: at.Source, Destination: at.Destination, Key: key, Arguments: arguments}
}

func (c *Cluster) binding(at api.BindingRef, propertiesKey string) (core.BindingInfo, error) {
	var list []core.BindingInfo
	each(c, newPace(), at.Vhost, listBindingsTo, destination{at.Vhost, at.Destination, at.ToQueue},
		rowsAtOnce, func(part []core.BindingInfo) {
			list = append(list, part...)
		})
	list = slices.DeleteFunc(list, func(b core.BindingInfo) bool {
		return b.Source != at.Source ||
			(propertiesKeyOf(b.Key, b.Arguments) != propertiesKey && uniqueKeyOf(b.Key, b.Arguments) != propertiesKey)
	})
	switch len(list) {
	case 0:
		return core.BindingInfo{}, api.NotFound{
			Err: fmt.Errorf("no binding '%s' from '%s' to '%s'", propertiesKey, at.Source, at.Destination),
		}
	case 1:
		return list[0], nil
	}
	return core.BindingInfo{}, api.Conflict{Err: fmt.Errorf("%d bindings have the key '%s': use a unique key instead, such as '%s' or '%s'",
		len(list), propertiesKey, uniqueKeyOf(list[0].Key, list[0].Arguments), uniqueKeyOf(list[1].Key, list[1].Arguments))}
}

// propertiesKeyOf returns the properties key that a binding has in RabbitMQ, which tools such as
// Terraform store. Its hash has 32 bits, so two bindings can share a key.
func propertiesKeyOf(key string, arguments []byte) string {
	if len(arguments) == 0 {
		return api.PropertiesKey(key, "")
	}
	table, _ := message.ParseTable(jsontable.Sorted(arguments)) // Sorted returns a valid table
	var hash termHash
	hash.table(table)
	return api.PropertiesKey(key, base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, uint32(hash))))
}

// uniqueKeyOf returns a properties key that no other binding shares. A request may use it in place
// of the listed key.
func uniqueKeyOf(key string, arguments []byte) string {
	if len(arguments) == 0 {
		return api.PropertiesKey(key, "")
	}
	sum := sha256.Sum256(arguments)
	return api.PropertiesKey(key, base64.RawURLEncoding.EncodeToString(sum[:16]))
}
