package amqp_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

func TestSTOMPRepliesKeepTheOrderOfTheFrames(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		r.control(t, &entry.PolicySet{Vhost: "/", Name: "p", Pattern: "^full$", ApplyTo: "queues",
			Definition: message.AppendTable(nil, message.Table{{Key: "overflow", Value: "reject-publish"}})})
		var frames []stomptest.Frame
		var want []string
		for i := range 20_000 { // more than may be pending
			f := [...]stomptest.Frame{stompSend("q", ""), stompSend("full", "", "x-max-length:0"), stompFrame("NOPE")}[i%3]
			if i%4 > 0 || f.Command == "NOPE" {
				f.Headers["receipt"] = fmt.Sprint(i)
				want = append(want, fmt.Sprint([...]string{"RECEIPT map[", "Message rejected ", "Bad command "}[i%3], "receipt-id:", i))
			}
			frames = append(frames, f)
		}
		c := r.connect()
		c.post(append(frames, stompFrame("DISCONNECT", "receipt:end"), stompSend("late", ""))...)
		time.Sleep(time.Second)
		c.replies(append(want, "receipt-id:end", "EOF")...)
		r.holds("full 0 0", "q 6667 0")
	})
}

func TestSTOMPIgnoresTheFramesAfterARefusal(t *testing.T) {
	for text, refused := range map[string][]stomptest.Frame{
		"no exchange 'none'":  {stompSend("/exchange/none", "")},
		"no exchange 'other'": {stompSubscribe("t", "/exchange/other", "exclusive:false")},
		"is full":             {stompSend("full", "", "transaction:t"), stompFrame("COMMIT", "transaction:t")},
		"is aborted":          {stompSend("/nope/q", "", "transaction:t"), stompFrame("COMMIT", "transaction:t")},
	} {
		withSTOMP(t, func(r *stompRig) {
			r.control(t, &entry.PolicySet{Vhost: "/", Name: "p", Pattern: "^full$", ApplyTo: "queues",
				Definition: message.AppendTable(nil, message.Table{{Key: "overflow", Value: "reject-publish"}})})
			c := r.connect()
			c.do(stompSend("full", "", "x-max-length:1"), stompSubscribe("s", "q", "ack:client"), stompSend("q", "a"))
			ack := stompFrame("ACK", "id:"+c.gets("a")["ack"], "receipt:r")
			c.post(stompFrame("BEGIN", "transaction:t"), stompSend("q", "b", "transaction:t"))
			c.post(append(refused, ack)...)
			if all, err := io.ReadAll(c); err != nil || !bytes.Contains(all, []byte(text)) || bytes.Contains(all, []byte("RECEIPT")) {
				r.Errorf("%q, %v; want %q", all, err, text)
			}
			r.holds("full 1 0", "q 1 0")
		})
	}
}

func TestSTOMPAcknowledgementsAndTransactions(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		c := r.connect()
		c.do(stompSubscribe("a", "a", "ack:client"), stompSubscribe("b", "b", "ack:client"))
		var ids []string
		for _, q := range strings.Fields("a b a b a b") {
			c.do(stompSend(q, q))
			ids = append(ids, "id:"+c.gets(q)["ack"])
		}
		c.do(stompFrame("ACK", ids[2]))
		r.holds("a 0 1", "b 0 3")
		c.do(stompFrame("BEGIN", "transaction:t"), stompFrame("BEGIN", "transaction:u"))
		c.post(stompSend("c", "", "transaction:t", "receipt:sent"), stompSend("c", "", "transaction:u", "receipt:never"))
		c.do(stompFrame("ACK", ids[3], "transaction:t"), stompFrame("ACK", ids[4], "transaction:u"))
		c.do(stompFrame("UNSUBSCRIBE", "id:b"), stompFrame("ABORT", "transaction:u"))
		r.holds("a 0 1", "b 0 3", "c 0 0")
		c.post(stompFrame("COMMIT", "transaction:t", "receipt:committed"), stompFrame("UNSUBSCRIBE", "id:a", "receipt:ended"))
		c.replies("sent", "committed", "ended")
		r.holds("a 1 0", "b 1 0", "c 1 0")

		other := r.connect()
		other.do(stompSubscribe("a", "a", "ack:client"))
		other.post(stompFrame("ACK", ids[0]))
		other.replies("that this session has received")
		r.holds("a 0 1", "b 1 0", "c 1 0")
	})
}

func TestSTOMPProcessesEverythingThatAClientSentBeforeItLeft(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		c := r.connect("x-session-id:s")
		once := []stomptest.Frame{
			stompFrame("BEGIN", "transaction:t"), stompSend("q", "", "transaction:t"), stompFrame("COMMIT", "transaction:t"),
		}
		_ = c.Post(append(slices.Repeat(once, 100), stompFrame("DISCONNECT"))...)
		c.drop()
		r.holds("q 100 0")
		c = r.dial()
		c.post(stompFrame("CONNECT", "x-session-id:s"))
		c.replies("x-session-state:new")
	})
}

func TestSTOMPSessionKeepsItsSubscriptionsDeliveriesAndReplies(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		subscribe := stompSubscribe("s", "/topic/t", "ack:client")
		request := stompSend("/topic/t", "a", "x-dedup-id:1", "reply-to:/temp-queue/r")
		c := r.connect("x-session-id:s")
		c.do(subscribe, request)
		first := c.gets("a")
		c.drop()
		r.connect().do(stompSend("/topic/t", "b"), stompSend(first["reply-to"], "answer"))

		c = r.connect("x-session-id:s", "x-session-expect:resume")
		c.do(stompSend("/topic/none", "", "reply-to:/temp-queue/other"), subscribe, request, stompSend("/topic/t", "c"))
		if again := c.gets("a"); again["ack"] != first["ack"] || again["redelivered"] != "true" {
			r.Errorf("%v comes again as %v", first, again)
		}
		c.gets("b")
		c.gets("answer")
		c.do(stompFrame("ACK", "id:"+c.gets("c")["ack"]), stompFrame("ACK", "id:"+first["ack"]))
		r.connect("x-session-id:s").do(stompFrame("DISCONNECT"))
		c.replies("connection_forced", "EOF")
		r.holds()
	})
}

func TestSTOMPPublishersWaitDuringAnAlarmUnlessTheyAcknowledge(t *testing.T) {
	for _, size := range []int{50_000, 3 << 20} {
		withSTOMP(t, func(r *stompRig) {
			c := r.connect()
			c.do(stompSubscribe("s", "q", "ack:client"), stompSend("q", "a"))
			r.opts.Flow.SetAll("low on disk")
			c.post(stompSend("q", "b"), stompFrame("ACK", "id:"+c.gets("a")["ack"]))
			body := strings.Repeat("\x00123456789", size/10)
			count := 4 << 20 / size
			var read atomic.Bool
			go func() { read.Store(c.Post(slices.Repeat([]stomptest.Frame{stompSend("q", body)}, count)...) == nil) }()
			time.Sleep(time.Minute)
			r.holds("q 0 1") // "b" has replaced "a"
			if read.Load() {
				r.Error("the broker has buffered all frames")
			}
			r.opts.Flow.SetAll("")
			c.gets("b")
			for range count {
				c.gets(body)
			}
		})
	}
}

func TestSTOMPRefusesBadInputAndKeepsEarlierMessages(t *testing.T) {
	numbered := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i)
		}
		return b.String()
	}
	long := strings.Repeat("x", 256)
	const send = "SEND\ndestination:q\n"
	for _, x := range []struct{ input, want string }{
		{"AMQP\x00\x00\x09\x01", "is this a STOMP client"},
		{strings.Repeat(long, 513), "headers of a frame exceed"},
		{send + numbered(256, "%d:\n") + "\n", "257 headers"},
		{send + "content-length:5000000\n\n", "stomp-frame-bytes-max"},
		{send + "\n" + strings.Repeat(long, 17_000), "stomp-frame-bytes-max"},
		{send + "content-length:-1\n\n", "whole number"},
		{"BEGIN\n\n" + strings.Repeat(long, 17), "4096 bytes"},
		{send + long + ":\n\n\x00", "longer than 255"},
		{send + "type:" + long + "\n\n\x00", "at most 255"},
		{send + "receipt:" + long + "\n\n\x00", "at most 255"},
		{send + "priority:256\n\n\x00", "from 0 to 255"},
		{"SEND\ndestination:q\\n\n\n\x00", "line breaks"},
		{numbered(65, "BEGIN\ntransaction:%d\n\n\x00"), "64 open transactions"},
		{"BEGIN\ntransaction:t\n\n\x00" + numbered(65_537, send+"transaction:t\nreceipt:%d\n\n\x00"), "commit sooner"},
		{numbered(10_001, "SUBSCRIBE\ndestination:q\nack:client\nid:%d\n\n\x00"), "10000 subscriptions"},
	} {
		withSTOMP(t, func(r *stompRig) {
			c := r.connect()
			c.raw(send + "receipt:first\n\n\x00" + x.input)
			c.replies("first")
			r.tick()
			c.replies(x.want)
			c.drop()
			r.tick()
			r.holds("q 1 0")
		})
	}
}

func TestSTOMPPublishersCannotForgeTheBrokersHeaders(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		c := r.connect("accept-version:1.0")
		c.raw("SEND\ndestination: q\nack:forged\nsubscription:forged\nredelivered:forged\npath:c:\\temp\n\n\x00")
		c.post(stompFrame("SUBSCRIBE", "destination:q"), stompFrame("DISCONNECT"))
		if all, _ := io.ReadAll(c); bytes.Contains(all, []byte("forged")) || !bytes.Contains(all, []byte("\npath:c:\\temp\n")) {
			r.Errorf("%q", all)
		}
	})
}

func TestSTOMPHeartbeatsAndTheLoginTimeout(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		c := r.connect("heart-beat:3000,1000")
		began := time.Now()
		time.AfterFunc(5*time.Second, func() { _, _ = io.WriteString(c, "\n") })
		if beats, _ := io.ReadAll(c); len(beats) < 11 || time.Since(began) != 11*time.Second {
			r.Errorf("%q in %v", beats, time.Since(began))
		}
		c = r.dial()
		c.raw("\n\nCONNECT\n")
		c.replies("EOF")
	})
}

func TestSTOMPOptions(t *testing.T) {
	const connect = "CONNECT\n\n\x00"
	const echo = "SUBSCRIBE\ndestination:/exchange/amq.direct/k\n\n\x00SEND\ndestination:/topic/k\n\nbody\x00"
	type options = endpoint.STOMPOptions
	for _, x := range []struct {
		set         func(*options)
		input, want string
	}{
		{func(o *options) { o.AnonymousUser = "" }, connect, "needs the headers 'login'"},
		{func(o *options) { o.Vhost = "other" }, connect, "vhost other not found"},
		{func(o *options) { o.HideServerInfo = true }, connect, "CONNECTED\nsession:"},
		{func(o *options) { o.TrailingLF = false }, connect, "\x00RECEIPT"},
		{func(o *options) { o.ImplicitConnect = true }, echo, "RECEIPT"},
		{func(o *options) { o.TopicExchange = "amq.direct" }, connect + echo, "destination:/topic/k"},
		{func(o *options) { o.FrameBytesMax = 30 }, connect + echo, "stomp-frame-bytes-max"},
	} {
		for _, set := range []bool{false, true} {
			withSTOMP(t, func(r *stompRig) {
				if set {
					x.set(r.opts.STOMP)
				}
				c := r.dial()
				c.raw(x.input + "DISCONNECT\nreceipt:r\n\n\x00")
				if all, _ := io.ReadAll(c); bytes.Contains(all, []byte(x.want)) != set {
					r.Errorf("option set: %v, %q in %q", set, x.want, all)
				}
			})
		}
	}
}
