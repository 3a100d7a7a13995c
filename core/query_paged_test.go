package core_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// comings randomly creates and deletes every kind of object that has a paged listing, in two
// vhosts.
type comings struct {
	d      *coretest.Driver
	random *rand.Rand
	open   map[entry.Ref]int // channels, each with the number of its last consumer
}

func newComings(t *testing.T, seed uint64) *comings {
	d := coretest.New(t)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"}, &entry.VhostCreate{ID: "v2", Name: "other"})
	for session := range 8 {
		d.Batch(1, &entry.Attach{Vhost: []string{"/", "other"}[session%2]})
	}
	return &comings{d, rand.New(rand.NewPCG(seed, 0)), map[entry.Ref]int{}}
}

func (c *comings) step() {
	at := entry.Ref{Session: 1 + c.random.Uint64N(8), Epoch: 1, Channel: uint16(1 + c.random.IntN(4))}
	queue := fmt.Sprint("q", c.random.IntN(12))
	exchange := fmt.Sprint("x", c.random.IntN(12))
	binding := entry.Binding{Ref: at, Source: exchange, Destination: queue, Key: fmt.Sprint(c.random.IntN(4))}
	var cmds []entry.Command
	if _, open := c.open[at]; !open {
		cmds = append(cmds, &entry.ChannelOpen{Ref: at})
	}
	c.open[at]++
	cmds = append(cmds, &entry.QueueDeclare{Ref: at, Name: queue})
	switch c.random.IntN(14) {
	case 0:
		cmds = append(cmds, &entry.QueueDelete{Ref: at, Name: queue})
	case 1:
		cmds = append(cmds, &entry.ExchangeDelete{Ref: at, Name: exchange})
	case 2, 3:
		cmds = append(cmds, &entry.QueueUnbind{Binding: binding})
	case 4:
		cmds = append(cmds, &entry.Cancel{Ref: at, Tag: fmt.Sprint(c.open[at] - 1)})
	case 5:
		cmds = append(cmds, &entry.ChannelClose{Ref: at})
		delete(c.open, at)
	case 6, 7, 8:
		cmds = append(cmds, &entry.Consume{Ref: at, Queue: queue, Tag: fmt.Sprint(c.open[at])})
	default:
		cmds = append(cmds, &entry.ExchangeDeclare{Ref: at, Name: exchange, Type: "topic"}, &entry.QueueBind{Binding: binding})
	}
	c.d.Batch(1, cmds...)
}

// listing returns one page of objects as identifying strings.
type listing func(at *core.Place, limit int) []string

// keys adapts a paged query of the state machine to a listing.
func keys[T any](read func(vhost string, at *core.Place, limit int) []T, key func(T) string) listing {
	return func(at *core.Place, limit int) (list []string) {
		for _, x := range read("/", at, limit) {
			list = append(list, key(x))
		}
		return list
	}
}

func (c *comings) listings() map[string]listing {
	m := c.d.Machine
	return map[string]listing{
		"queues":      keys(m.Queues, func(q core.QueueInfo) string { return q.Name }),
		"queue names": keys(m.QueueNames, func(name string) string { return name }),
		"exchanges":   keys(m.Exchanges, func(x core.ExchangeInfo) string { return x.Name }),
		"bindings":    keys(m.Bindings, func(b core.BindingInfo) string { return b.Source + " " + b.Destination + " " + b.Key }),
		"sessions":    keys(m.Sessions, func(s core.SessionInfo) string { return fmt.Sprint(s.ID) }),
		"channels":    keys(m.Channels, func(h core.ChannelInfo) string { return fmt.Sprint(h.Session.ID, " ", h.Number) }),
		"consumers": keys(m.Consumers, func(x core.ConsumerInfo) string {
			return fmt.Sprint(x.Session, " ", x.Channel, " ", x.Tag, " ", x.Queue)
		}),
	}
}

// An object that exists throughout a listing appears once, whatever changes between pages, and no
// page exceeds its limit.
func TestALastingObjectIsListedOnceAtAnyPageSize(t *testing.T) {
	for seed := range uint64(20) {
		c := newComings(t, seed)
		for range 300 {
			c.step()
		}
		all := c.listings()
		for _, name := range slices.Sorted(maps.Keys(all)) {
			read := all[name]
			whole := func() map[string]bool {
				there := map[string]bool{}
				for _, key := range read(new(core.Place), math.MaxInt) {
					there[key] = true
				}
				return there
			}
			stays, seen := whole(), map[string]int{}
			limit := 1 + c.random.IntN(5)
			if len(stays) < 4 {
				t.Fatalf("seed %d: %d %s are too few", seed, len(stays), name)
			}
			for at := (core.Place{}); !at.Ended(); {
				part := read(&at, limit)
				if len(part) > limit {
					t.Fatalf("seed %d: %d %s at once, at most %d were asked for", seed, len(part), name, limit)
				}
				for _, key := range part {
					seen[key]++
				}
				for range c.random.IntN(3) {
					c.step()
					now := whole()
					maps.DeleteFunc(stays, func(key string, _ bool) bool { return !now[key] })
				}
			}
			for key := range stays {
				if n := seen[key]; n == 0 || (n > 1 && name != "bindings") {
					t.Errorf("seed %d: %s, %d at a time: %q is listed %d times", seed, name, limit, key, n)
				}
			}
		}
	}
}

// The work for each page is bounded, even if almost no object matches.
func TestAListingWithoutMatchesIsPagedToo(t *testing.T) {
	c, at := newComings(t, 1), entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	c.d.Batch(1, &entry.ChannelOpen{Ref: at})
	for i := range 100 {
		c.d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.QueueDeclare{Ref: at, Name: fmt.Sprint("idle", i)})
	}
	missing := core.Selection{Kind: core.OfChannel, Name: "missing"}
	for name, of := range map[string]core.Selection{"sessions": missing, "channels": missing, "consumers": {}} {
		looks := 0
		for at := (core.Place{Of: of}); !at.Ended(); looks++ {
			c.listings()[name](&at, 10)
		}
		if looks < 10 {
			t.Errorf("%s: %d looks at 100 others, ten at a time", name, looks)
		}
	}
}
