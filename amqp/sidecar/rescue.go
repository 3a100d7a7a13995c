package sidecar

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/task"
)

// If a session's progress is gone, the sidecar sends the remaining publishes in a new session. The cluster may have
// stored some of them just before the outage, but a possible duplicate is better than a loss.

// declarationWait lets applications reconnect and declare their queues, which another deployment may lack.
const declarationWait = 10 * time.Second

// publish is a complete message of the input log.
type publish struct {
	channel     uint16
	offset      uint64
	arguments   []byte // of basic.publish
	frames      [][]byte
	missing     uint64
	transaction *transaction // a committed one, or nil
}

// publishesFrom yields the publishes that begin at or after an offset, without those of uncommitted transactions.
// c.mu is held.
func (c *conn) publishesFrom(start uint64) iter.Seq[*publish] {
	return func(yield func(*publish) bool) {
		begun := map[uint16]*publish{}
		for offset, f := range c.in.framesFrom(start) {
			p := begun[f.Channel]
			switch {
			case f.id() == wire.IDBasicPublish:
				begun[f.Channel] = &publish{channel: f.Channel, offset: offset, arguments: f.Payload[4:], frames: [][]byte{f.raw}}
				continue
			case p == nil || f.Type == wire.FrameMethod:
				continue
			case f.Type == wire.FrameHeader:
				p.missing = bodySize(&f.Frame)
			default:
				p.missing -= min(p.missing, uint64(len(f.Payload)))
			}
			p.frames = append(p.frames, f.raw)
			if p.missing > 0 {
				continue
			}
			delete(begun, f.Channel)
			p.transaction = c.channels[f.Channel].transactionAt(p.offset)
			if (p.transaction == nil || p.transaction.committed) && !yield(p) {
				return
			}
		}
	}
}

func (c *conn) countPublishes(start uint64) (count uint64) {
	if c.in.published > start {
		for range c.publishesFrom(start) {
			count++
		}
	}
	return count
}

// hasUnreplicated reports whether the input log has publishes that a standby may lack. c.mu is held.
func (c *conn) hasUnreplicated() bool { return c.in.published > max(c.in.first, c.mark.Replicated) }

// rescue sends the publishes of a connection whose session is gone. Its input has ended.
func (c *conn) rescue() {
	c.mu.Lock()
	needed := c.hasUnreplicated() && !c.over
	c.mu.Unlock()
	if !needed {
		return
	}
	replaced := c.s.nodes.replaces(c.generation.deployment)
	if replaced {
		task.Sleep(c.ctx, declarationWait)
	}
	x := c.ownConnection("sidecar: resending publishes")
	x.hello.Recovering = true // one refused publish must not end the others
	defer x.abort()
	defer context.AfterFunc(c.ctx, x.cancel)()
	o, err := x.openOwn()
	if err != nil || o == nil {
		if replaced { // a stranger's refusal says nothing about the connection's own deployment
			c.keepForFormerDeployment()
		}
		return // abort reports any loss
	}
	elsewhere := o.deployment != c.generation.deployment
	c.mu.Lock()
	start := c.mark.Stored // another deployment never gets input that the former one has stored
	if o.generation().follows(c.generation) {
		start = c.mark.Replicated
	} else if elsewhere {
		start = max(start, c.promised)
	}
	moved := c.copyPublishes(x, max(start, c.in.first))
	c.s.results.dropped.Add(1)
	if elsewhere && c.countPublishes(c.mark.Replicated) > c.countPublishes(start) {
		c.promised = c.in.end
		c.copiedElsewhere = true
	} else {
		c.in.dropBefore(c.in.end)
	}
	c.mu.Unlock()
	c.keepForFormerDeployment()
	x.closeFrame = closeWith(wire.ReplyReplySuccess, "the publishes are resent").frame()
	if errors.Is(x.carryHeadless(o), errClosed) && moved > 0 {
		c.s.report.warn("resent publishes in a new session, so some may be duplicates", "their own session had ended",
			"vhost", c.login.vhost)
	}
}

// copyPublishes copies the publishes from an offset on to a new connection, and returns their number. Each message
// or transaction gets a fresh channel. c.mu is held.
func (c *conn) copyPublishes(to *conn, start uint64) (moved int) {
	var partial uint64
	open := map[uint16]*transaction{}
	end := func(channel uint16) {
		if open[channel] != nil {
			to.addMethod(channel, &wire.TxCommit{})
		}
		if _, isOpen := open[channel]; isOpen {
			to.addMethod(channel, &wire.ChannelClose{})
		}
	}
	for p := range c.publishesFrom(start) {
		t := p.transaction
		if t != nil && (t.settles || t.from < start) { // the new session could apply only a part of it
			partial++
			continue
		}
		if t == nil || t != open[p.channel] {
			end(p.channel)
			open[p.channel] = t
			to.addMethod(p.channel, &wire.ChannelOpen{})
			if t != nil {
				to.addMethod(p.channel, &wire.TxSelect{})
			}
		}
		var m wire.BasicPublish
		if m.Decode(p.arguments) == nil {
			m.Mandatory = true // otherwise nobody would learn that the message's queue is missing
			p.frames[0] = wire.AppendMethod(nil, p.channel, &m)
		}
		for _, raw := range p.frames {
			to.addFrame(raw)
		}
		moved++
	}
	for _, channel := range slices.Sorted(maps.Keys(open)) {
		end(channel)
	}
	c.s.report.discard(partial, "their transactions cannot be repeated as a whole", c.login.vhost)
	return moved
}

func (c *conn) addMethod(channel uint16, m wire.Method) {
	c.addFrame(wire.AppendMethod(nil, channel, m))
}

// addFrame adds a frame to the input of the sidecar's own connection, without a copy.
func (c *conn) addFrame(raw []byte) {
	var f frame
	_, _ = f.parse(raw, bufferBytes) // it was parsed or encoded before
	if f.Type == wire.FrameMethod {
		c.channels.noteInput(f.Channel, f.id(), f.Payload[4:], c.in.end, 0)
	}
	c.in.keep(raw, 0)
	if f.Channel != 0 {
		c.in.published = c.in.end
	}
}

// ownConnection returns a connection of the sidecar itself, which logs in as c does.
func (c *conn) ownConnection(name string) *conn {
	x := c.headless()
	x.generation = generation{}
	x.hello.Anonymous = true
	x.login.rename(name)
	return x
}

// openOwn opens such a connection. It returns nil if the broker has no exact session for it.
func (c *conn) openOwn() (*opening, error) {
	o, err := c.find(c.ctx, search{since: time.Now(), logsIn: true, try: c.handshake})
	if err == nil && o.resumed == nil {
		o.close()
		return nil, nil
	}
	return o, err
}

// carryHeadless delivers the input of a connection without an application.
func (c *conn) carryHeadless(o *opening) error {
	c.startTicker()
	err := c.adopt(o)
	if err == nil {
		err = c.carry(o)
	} else {
		err = c.cannotResume(nil, err)
	}
	c.passOnInput(err)
	return err
}

// passOnInput takes care of the input of a session that has ended with err.
func (c *conn) passOnInput(err error) {
	if errors.Is(err, errClosed) {
		c.keepUnreplicated()
	} else if why := final(err); why != nil && why.rescues {
		c.rescue()
	}
}
