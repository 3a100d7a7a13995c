package v091

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

// occupied returns a rig with open channels, in which the queue "mine" is exclusive to another
// connection.
func occupied(t *testing.T, channels ...uint16) *rig {
	g := opened(t, channels...)
	g.opts.Occupied = func(vhost, queue string) func(context.Context) {
		if vhost != "/" || queue != "mine" {
			return nil
		}
		return func(context.Context) {}
	}
	return g
}

func declare(channel uint16, queue string) []byte {
	return frame(channel, &wire.QueueDeclare{Queue: queue, Exclusive: true})
}

func ack(channel uint16, tag uint64) []byte { return frame(channel, &wire.BasicAck{DeliveryTag: tag}) }

const declaredMine = `QueueDeclare Channel=1 Name="mine" Exclusive=true`

func TestTheDeclarationOfAnOccupiedQueueWaitsAndNothingElse(t *testing.T) {
	g := occupied(t, 1)
	g.in(declare(1, "other"), frame(1, &wire.BasicConsume{Queue: "mine", ConsumerTag: "c"}), frame(1, &wire.QueueDelete{Queue: "mine"}))
	if got := g.commands(); len(got) != 3 || len(g.waits) != 0 {
		t.Errorf("another queue, or another method, waits: %q", got)
	}
	g.in(declare(1, "mine"))
	want(t, "while it waits", g.commands())
	g.resume(g.waits[0])
	want(t, "once it has waited", g.commands(), declaredMine)
	g.in(declare(1, "mine"))
	want(t, "the next one waits again", g.commands())
}

func TestAWaitingDeclarationHoldsUpOnlyItsOwnChannel(t *testing.T) {
	g := occupied(t, 1, 2)
	g.in(declare(1, "mine"), published(2, "b"), ack(2, 1), published(1, "a"), ack(1, 1), declare(1, "second"))
	if got := g.commands(); len(got) != 2 || !strings.Contains(got[0], `Publish 2`) || !strings.Contains(got[1], "Settle 2") {
		t.Errorf("while it waits: %q, want what came on the other channel", got)
	}
	g.in(ack(1, 2), published(2, "c"), ack(2, 2)) // this acknowledgement follows a publish that waits
	if got := g.commands(); len(got) != 1 || !strings.Contains(got[0], "Publish 2") {
		t.Errorf("while it waits: %q, want what came on the other channel", got)
	}
	g.resume(g.waits[0])
	want(t, "once it has waited", g.commands(), declaredMine,
		`Publish 1 mandatory=false inPieces=false "" "q" "\x00\x00" "a" of 1`, "Settle 1 outcome=0 multiple=false 1..1",
		`QueueDeclare Channel=1 Name="second" Exclusive=true`, "Settle 1 outcome=0 multiple=false 2..2",
		"Settle 2 outcome=0 multiple=false 2..2")
	if g.recv.intake.Withheld() != 0 || len(g.recv.blocked.channels) != 0 {
		t.Errorf("%d bytes of %d channels are still kept back", g.recv.intake.Withheld(), len(g.recv.blocked.channels))
	}
}

func TestADeclarationBehindAWaitingOneWaitsInItsTurn(t *testing.T) {
	g := occupied(t, 1)
	g.in(declare(1, "mine"), declare(1, "mine"), published(1, "a"))
	g.resume(g.waits[0])
	want(t, "after the first", g.commands(), declaredMine)
	g.resume(g.waits[0])
	want(t, "the first once more", g.commands())
	g.resume(g.waits[1])
	if got := g.commands(); len(got) != 2 || got[0] != declaredMine || !strings.Contains(got[1], "Publish") {
		t.Errorf("after the second: %q", got)
	}
}

func TestAWaitThatEndsDuringAnAlarmKeepsPublishesBack(t *testing.T) {
	g := occupied(t, 1, 2)
	g.in(declare(1, "mine"), published(1, "a"))
	g.opts.Flow.SetAll("low on disk")
	g.in(published(2, "b"))
	g.resume(g.waits[0])
	want(t, "once it has waited", g.commands(), declaredMine)
	g.clear()
	if got := g.commands(); len(got) != 2 || contains(got, "Publish") != 2 {
		t.Errorf("after the alarm: %q", got)
	}
}

func TestTheEndOfAnAlarmEndsNoWait(t *testing.T) {
	g := occupied(t, 1)
	g.in(declare(1, "mine"), published(1, "a"))
	g.clear()
	want(t, "after the alarm", g.commands())
	g.resume(g.waits[0])
	if got := g.commands(); len(got) != 2 {
		t.Errorf("once it has waited: %q", got)
	}
}

func TestAClientThatClosesDoesNotWaitUnlessItPublishedMeanwhile(t *testing.T) {
	channelClose := frame(1, &wire.ChannelClose{})
	connectionClose := frame(0, &wire.ConnectionClose{})
	for _, c := range []struct {
		name    string
		between []byte
		close   []byte
		hurries bool
	}{
		{"channel.close", nil, channelClose, true},
		{"channel.close behind an ack", ack(1, 1), channelClose, true},
		{"channel.close behind a publish", published(1, "a"), channelClose, false},
		{"connection.close", nil, connectionClose, true},
		{"connection.close behind a publish", published(1, "a"), connectionClose, false},
		{"connection.close behind another channel's publish", published(2, "a"), connectionClose, true},
	} {
		g := occupied(t, 1, 2)
		g.in(declare(1, "mine"))
		g.in(slices.Concat(c.between, c.close))
		if contains(g.commands(), "QueueDeclare") != 0 || g.session.ended != "" {
			t.Fatalf("%s: it went ahead of the declaration", c.name)
		}
		if got := slices.Contains(g.stopped, 1); got != c.hurries {
			t.Errorf("%s: the wait is ended: %v", c.name, got)
		}
		frames := g.resume(g.waits[0])
		got := g.commands()
		if len(got) == 0 || got[0] != declaredMine {
			t.Errorf("%s: then %q", c.name, got)
		}
		closed := g.session.ended == "end" && slices.Equal(frames, []string{"0 ConnectionCloseOk"})
		if onChannel := strings.HasPrefix(c.name, "channel"); onChannel == closed || onChannel != (contains(got, "ChannelClose") == 1) {
			t.Errorf("%s: it was told %q, the client %q; ended %q", c.name, got, frames, g.session.ended)
		}
	}
}

func TestAWaitThatItsChannelDidNotSurviveResumesNothing(t *testing.T) {
	g := occupied(t, 1)
	g.in(declare(1, "mine"), published(1, "a"))
	g.tell(session.Event{Kind: core.EffectRefused, Channel: 1, Code: core.CodeNotFound, Text: "of an earlier command"})
	g.in(frame(1, &wire.ChannelCloseOk{}))
	if !slices.Equal(g.stopped, []int{1}) || g.recv.intake.Withheld() != 0 {
		t.Errorf("stopped %v, %d bytes kept back", g.stopped, g.recv.intake.Withheld())
	}
	g.in(frame(1, &wire.ChannelOpen{}), declare(1, "mine"))
	g.commands()
	g.resume(g.waits[0])
	want(t, "the new opening's declaration", g.commands())
	g.resume(g.waits[1])
	want(t, "once it has waited itself", g.commands(), declaredMine)
}

func TestFramesBehindAWaitingDeclarationAreBounded(t *testing.T) {
	g := occupied(t, 1)
	g.in(declare(1, "mine"))
	big := strings.Repeat("x", 100_000)
	for range session.WithheldBytesMax/len(big) + 1 {
		g.in(published(1, big))
	}
	if !g.recv.Full() || len(g.stopped) == 0 {
		t.Errorf("with %d bytes it is full: %v, the wait ended: %v", g.recv.intake.Withheld(), g.recv.Full(), g.stopped)
	}
	g.resume(g.waits[0])
	if g.recv.Full() || !g.opts.Flow.KeepBack(64<<20-1) {
		t.Errorf("after the wait %d bytes are kept back", g.recv.intake.Withheld())
	}
}

// vacating returns an option under which the queue "mine" is exclusive to another connection until
// freed is closed.
func vacating(freed <-chan struct{}) func(*endpoint.Options) {
	return func(o *endpoint.Options) {
		o.Occupied = func(_, queue string) func(context.Context) {
			select {
			case <-freed:
				return nil
			default:
			}
			if queue != "mine" {
				return nil
			}
			return func(ctx context.Context) {
				select {
				case <-freed:
				case <-ctx.Done():
				}
			}
		}
	}
}

func TestOtherChannelsAreServedWhileADeclarationWaits(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		freed := make(chan struct{})
		p := connect(t, vacating(freed))
		p.session.flushes = true
		p.open(1)
		p.send(frame(2, &wire.ChannelOpen{}))
		p.session.forget()
		began := time.Now()
		p.send(declare(1, "mine"))
		for range 9 {
			time.Sleep(time.Second)
			p.send(frame(2, &wire.ConfirmSelect{}), raw(wire.FrameHeartbeat, 0, nil))
			want(t, "while it waits", p.session.told(), "ConfirmSelect Channel=2", "Flush")
			p.session.forget()
		}
		close(freed)
		synctest.Wait()
		want(t, "once the queue is free", p.session.told(), declaredMine, "Flush")
		if waited := time.Since(began); waited != 9*time.Second {
			t.Errorf("it came after %v", waited)
		}
		p.finish()
	})
}

// The connection must still be read while a declare waits for another connection's exclusive queue,
// even if much data follows on that channel.
func TestAConnectionIsReadWhileADeclarationWaits(t *testing.T) {
	much := bytes.Repeat(published(1, strings.Repeat("x", 100_000)), session.WithheldBytesMax/100_000+1)
	for name, c := range map[string]struct {
		named  bool
		frames [][]byte // the frames to send on channel 1
		answer []session.Event
	}{
		"for its queue": {frames: [][]byte{declare(1, "mine"), published(1, "a")}},
		"for its queue, and much comes behind it": {frames: [][]byte{declare(1, "mine"), much, published(1, "a")}},
		"for its queue's name": {named: true, frames: [][]byte{declare(1, ""), frame(1, &wire.QueuePurge{}), published(1, "a")},
			answer: []session.Event{declared(1, "amq.gen-before")}},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				freed := make(chan struct{})
				p := connect(t, vacating(freed))
				p.session.grant.Named = c.named
				p.open(10)
				p.send(frame(2, &wire.ChannelOpen{}))
				_ = p.nc.SetWriteDeadline(time.Now().Add(p.opts.OccupiedWait - 1))
				p.send(c.frames...)
				p.send(raw(wire.FrameHeartbeat, 0, nil), published(2, "b"), ack(2, 1))
				if got := p.session.told(); contains(got, `Publish 2`) != 1 || contains(got, "Settle 2") != contains(got, `"a"`) {
					t.Errorf("the broker got %q, want the other channel's publish, and its settlement only with the first publish", got)
				}
				p.send(frame(0, &wire.ConnectionClose{}))
				close(freed)
				p.conn.Events(c.answer)
				<-p.served
				if got := p.taken(); len(got) == 0 || got[len(got)-1] != "0 ConnectionCloseOk" {
					t.Errorf("the client was told %q", got)
				}
				if got := p.session.told(); contains(got, `"a"`) != 1 || p.session.ended != "end" {
					t.Errorf("in all the broker was told %q, and to %s the session", got, p.session.ended)
				}
			})
		})
	}
}

func TestADeclarationWaitsForABoundedTime(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, vacating(make(chan struct{})))
		p.open(0)
		p.send(declare(1, "mine"))
		time.Sleep(p.opts.OccupiedWait - 1)
		synctest.Wait()
		want(t, "while it has patience", p.session.told())
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		want(t, "after all patience", p.session.told(), declaredMine)
		p.finish()
	})
}

func TestTooManyPublishesBehindAWaitingDeclarationEndTheWait(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, vacating(make(chan struct{})))
		p.open(0)
		began := time.Now()
		p.send(declare(1, "mine"))
		const publishes = 40
		for range publishes {
			p.send(published(1, strings.Repeat("x", 100_000)))
			if kept := p.recv.intake.Withheld(); kept > 2*session.WithheldBytesMax {
				t.Fatalf("%d bytes kept back", kept)
			}
		}
		if got := p.session.told(); len(got) != publishes+1 || got[0] != declaredMine || time.Since(began) > 0 {
			t.Errorf("after %v: %d commands, want the declaration and %d publishes", time.Since(began), len(got), publishes)
		}
		p.finish()
	})
}

// However a connection ends, its declares must stop waiting for other connections' exclusive
// queues: Serve returns, and synctest finds no leaked goroutine.
func TestAConnectionThatEndsWhileDeclarationsWaitLeavesNothingBehind(t *testing.T) {
	for name, end := range map[string]func(*peer){
		"the client is gone": func(p *peer) { _ = p.nc.Close() },
		"the client closes":  func(p *peer) { p.send(frame(0, &wire.ConnectionClose{})) },
		"the broker closes": func(p *peer) {
			p.conn.Close("drain")
			p.send(frame(0, &wire.ConnectionCloseOk{}))
		},
		"the client's fault": func(p *peer) { p.send(frame(7, &wire.BasicCancel{}), frame(0, &wire.ConnectionCloseOk{})) },
		"its channels closed": func(p *peer) {
			p.send(frame(1, &wire.ChannelClose{}), frame(2, &wire.ChannelClose{}))
			_ = p.nc.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				var flow session.Flow
				p := connect(t, func(o *endpoint.Options) {
					o.Flow = &flow
					vacating(make(chan struct{}))(o)
				})
				p.open(0)
				p.send(frame(2, &wire.ChannelOpen{}))
				began := time.Now()
				for c := range uint16(2) {
					p.send(slices.Concat(declare(c+1, "mine"), ack(c+1, 1)))
				}
				end(p)
				<-p.served
				if waited := time.Since(began); waited > p.opts.CloseTimeout {
					t.Errorf("it was served for %v more", waited)
				}
				if !flow.KeepBack(64<<20 - 1) {
					t.Error("bytes are still counted as kept back")
				}
				p.finish()
			})
		})
	}
}

func TestChannelsThatAreClosedWhileTheyWaitLeaveNothingBehind(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		waiting := 0
		p := connect(t, func(o *endpoint.Options) {
			o.Occupied = func(string, string) func(context.Context) {
				return func(ctx context.Context) {
					waiting++
					<-ctx.Done()
					waiting--
				}
			}
		})
		p.open(0)
		for i := range 100 {
			p.send(declare(1, fmt.Sprint(i)), frame(1, &wire.ChannelClose{}))
			synctest.Wait()
			if waiting != 0 {
				t.Fatalf("%d waits of channels that are closed", waiting)
			}
			p.send(frame(1, &wire.ChannelOpen{}))
		}
		p.finish()
	})
}

func TestAConnectionIsClosedOnceAllItsWaitsAreOver(t *testing.T) {
	g := occupied(t, 1, 2)
	g.in(declare(1, "mine"), declare(2, "mine"), frame(0, &wire.ConnectionClose{}))
	want(t, "after the first", g.resume(g.waits[0]))
	want(t, "after the second", g.resume(g.waits[1]), "0 ConnectionCloseOk")
	want(t, "in all", g.commands(), declaredMine, strings.Replace(declaredMine, "Channel=1", "Channel=2", 1))
}

func TestAReopenedChannelWaitsAgainAfterAFailedWait(t *testing.T) {
	g := occupied(t, 1)
	g.in(declare(1, "mine"))
	g.tell(session.Event{Kind: core.EffectRefused, Channel: 1, Code: core.CodeNotFound, Text: "of an earlier command"})
	g.resume(g.waits[0])
	g.in(frame(1, &wire.ChannelCloseOk{}), frame(1, &wire.ChannelOpen{}))
	g.commands()
	g.in(declare(1, "mine"))
	want(t, "the new opening's declaration", g.commands())
}

func TestServeReturnsOnceNoWaitIsLeft(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		over := false
		p := connect(t, func(o *endpoint.Options) {
			o.Occupied = func(string, string) func(context.Context) {
				return func(ctx context.Context) {
					<-ctx.Done()
					time.Sleep(time.Second)
					over = true
				}
			}
		})
		p.open(0)
		p.send(declare(1, "mine"))
		p.finish()
		<-p.served
		if !over {
			t.Error("a wait goes on")
		}
	})
}
