package node

import (
	"bytes"
	"maps"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/session"
)

func TestASessionDropsOnlyATrueResend(t *testing.T) {
	type publish struct {
		amqp091.Publishing
		queue string
	}
	cases := []struct {
		name   string
		stored int
		change func(*publish)
	}{
		{"the same", 0, func(*publish) {}},
		{"another timestamp", 0, func(p *publish) { p.Timestamp = time.Unix(7, 0) }},
		{"another trace", 0, func(p *publish) { maps.Copy(p.Headers, amqp091.Table{"traceparent": "1", "X-B3-SpanId": "2"}) }},
		{"another queue", 1, func(p *publish) { p.queue = "b" }},
		{"another first byte", 1, func(p *publish) { p.Body[0]++ }},
		{"another last byte", 1, func(p *publish) { p.Body[len(p.Body)-1]++ }},
		{"another type", 1, func(p *publish) { p.Type = "cancelled" }},
		{"another header", 1, func(p *publish) { p.Headers["region"] = "south" }},
	}
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		conn := openSession(t, n, amqp091.Table{"x-session-id": "app"}).conn
		id := int64(0)
		for mode := range 8 {
			numbered, large, transacted := mode&1 != 0, mode&2 != 0, mode&4 != 0
			ch, err := conn.Channel()
			succeed(t, err)
			if transacted {
				succeed(t, ch.Tx())
			}
			send := func(change func(*publish)) (stored int) {
				p := publish{amqp091.Publishing{Body: []byte("body"), Headers: amqp091.Table{"x-dedup-id": id}}, "a"}
				if numbered {
					p.Headers = amqp091.Table{"x-pub-name": "p", "x-pub-seq": id}
				}
				if large {
					p.Body = bytes.Repeat([]byte("b"), 2*session.PieceBytes+1)
				}
				maps.Copy(p.Headers, amqp091.Table{"region": "north", "nested": amqp091.Table{"a": 1, "b": 2, "c": 3}})
				change(&p)
				_, err := ch.QueueDeclare(p.queue, true, false, false, false, nil)
				succeed(t, err)
				succeed(t, ch.Publish("", p.queue, false, false, p.Publishing))
				if transacted {
					succeed(t, ch.TxCommit())
				}
				stored, err = ch.QueuePurge(p.queue, false)
				succeed(t, err)
				return stored
			}
			for _, c := range cases {
				id++
				if got := [3]int{send(func(*publish) {}), send(c.change), send(c.change)}; got != [3]int{1, c.stored, 0} {
					t.Errorf("numbered %v, large %v, transacted %v: a message, %s and its resend stored %v",
						numbered, large, transacted, c.name, got)
				}
			}
		}
	})
}
