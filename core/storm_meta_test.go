package core_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// taken records an accepted publish, including one that waits for a commit or a delay.
type taken struct {
	special     bool             // routing it again may need more than its queue's name
	annotations core.Annotations // its routing data, without the headers
	headers     []byte
	ttl         int64     // -1 for none
	deadly      []uint32  // the queues that had a dead-letter exchange at publish time
	as          published // zero if it has no deduplication id
	stamp       int64
}

// note records the entry's publishes by log location, unless the entry also changed the topology.
func (c *calm) note() {
	if core.Topology(c.d.Machine) != c.topology {
		return
	}
	for _, cmd := range c.cmds {
		p, ok := cmd.(*entry.Publish)
		if !ok {
			continue
		}
		r, properties := read(p)
		vhost := core.VhostNumber(c.d.Machine, p.Session)
		x := taken{annotations: annotationsOf(&r, &properties), headers: properties.Headers, ttl: -1, stamp: c.d.Machine.Stamp()}
		if core.IsNamed(c.d.Machine, p.Session) && p.Marked() && !p.First {
			x.as = published{p.Session, fmt.Sprint(string(p.DedupID), " ", string(p.Publisher), p.Sequence)}
		}
		x.special = len(r.Exchange) > 0 || properties.Priority > 0 || x.annotations.Lowest ||
			len(x.annotations.CC)+len(x.annotations.BCC) > 0
		if n, err := strconv.ParseInt(properties.Expiration, 10, 64); err == nil {
			x.ttl = n
		}
		for at, look := range c.queues {
			if at[0] == vhost && look.DeadLetters {
				x.deadly = append(x.deadly, at[1])
			}
		}
		c.records[message.NewLoc(c.d.Index, bytes.Index(c.d.Data, p.Record))] = x
	}
}

func read(p *entry.Publish) (r message.Record, properties message.Properties) {
	if message.ParseRecord(p.Record, &r) == nil {
		properties, _ = message.ParseProperties(r.Properties)
	}
	return r, properties
}

// annotationsOf returns the routing data that the broker may have to keep for a message. That
// excludes its headers, which are read after it dies.
func annotationsOf(r *message.Record, properties *message.Properties) core.Annotations {
	headers, _ := message.ParseTable(properties.Headers)
	return core.Annotations{Key: string(r.RoutingKey), CC: texts(headers, "CC"), BCC: texts(headers, "BCC"), Priority: properties.Priority,
		Lowest: properties.Set&message.PropPriority != 0 && properties.Priority == 0}
}

func texts(t message.Table, key string) (list []string) {
	value, _ := t.Get(key)
	all, _ := value.([]any)
	for _, x := range all {
		if text, ok := x.(string); ok {
			list = append(list, text)
		}
	}
	return list
}

// marked checks that a newly enqueued message has the right priority and expiry, and the
// annotations that dead-lettering will need. It may have come directly, from a transaction, or
// after a delay.
func (c *calm) marked(has map[core.CopyOf]core.Copy, looks map[[2]uint32]core.QueueLook) {
	if core.Topology(c.d.Machine) != c.topology {
		return
	}
	all := core.Annotated(c.d.Machine)
	for at, x := range has {
		if _, had := c.had[at]; had {
			continue
		}
		p, known := c.records[x.Loc]
		look := looks[[2]uint32{at.Vhost, at.Queue}]
		annotations, kept := all[core.MessageOf{Vhost: at.Vhost, Number: at.Number}]
		said, ttl := p.annotations, p.ttl
		switch {
		case annotations.Moved:
			said, ttl = annotations, -1
		case !known:
			continue
		case c.again(&x, &p):
			c.t.Fatalf("message %d of %s was published as %+v, which has been taken in before", at.Number, look.Name, p.as)
		case kept && !reflect.DeepEqual(annotations, p.annotations):
			c.t.Fatalf("message %d, published as %+v, has the annotations %+v", at.Number, p.annotations, annotations)
		case !kept && p.special && look.DeadLetters && slices.Contains(p.deadly, at.Queue):
			c.t.Fatalf("message %d of %s, published as %+v, has no annotations", at.Number, look.Name, p.annotations)
		}
		if x.Died != 0 { // a full queue has refused the message, which waits as a dead letter
			continue
		}
		if look.TTL >= 0 && (ttl < 0 || look.TTL < ttl) {
			ttl = look.TTL
		}
		expires := int64(0)
		if ttl >= 0 {
			expires = c.d.Machine.Stamp() + ttl
		}
		priority := min(said.Priority, look.MaxPriority)
		if said.Priority == 0 && !said.Lowest {
			priority = look.NoPriority
		}
		if x.Priority != int(priority) || x.Expires != expires {
			c.t.Fatalf("message %d of %s, published as %+v with TTL %d, is %+v", at.Number, look.Name, p.annotations, p.ttl, x)
		}
	}
}

// keyed checks that a new message of a queue with message groups has the key that its record has, on
// whichever way it has come.
func (c *calm) keyed(has map[core.CopyOf]core.Copy, looks map[[2]uint32]core.QueueLook) {
	for at, x := range has {
		look := looks[[2]uint32{at.Vhost, at.Queue}]
		if _, had := c.had[at]; had || look.GroupSource == "" || !x.Noted {
			continue
		}
		r, properties := read(&entry.Publish{Record: c.d.Content(x.Loc, x.Size)})
		var key any = string(r.RoutingKey)
		if name, isHeader := strings.CutPrefix(look.GroupSource, "header:"); isHeader {
			headers, _ := message.ParseTable(properties.Headers)
			key, _ = headers.Get(name)
		} else if a := core.Annotated(c.d.Machine)[core.MessageOf{Vhost: at.Vhost, Number: at.Number}]; a.Moved {
			key = a.Key
		}
		if text, ok := key.(string); x.Group != core.DigestOfKey([]byte(text), ok) {
			c.t.Fatalf("message %d of %s has the key %v, but is in another group: %+v", at.Number, look.Name, key, x)
		}
	}
}

// again reports whether the session still remembers an earlier publish with the same deduplication
// id.
func (c *calm) again(x *core.Copy, p *taken) bool {
	if p.as == (published{}) {
		return false
	}
	first, ok := c.entered[p.as]
	if was := c.records[first]; ok && first != x.Loc && c.d.Machine.Stamp() < was.stamp+remembered {
		return true
	}
	if x.Died == 0 { // a publish that a full queue has refused may be repeated
		c.entered[p.as] = x.Loc
	}
	return false
}
