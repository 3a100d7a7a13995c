package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const queue = "failover.q"

// progress is the program's state, which survives reconnects.
type progress struct {
	count, published, confirmed int
	received                    map[string]bool
	done                        bool
}

func main() {
	count, _ := strconv.Atoi(os.Args[1])
	p := &progress{count: count, received: map[string]bool{}}
	addresses := strings.Split(os.Getenv("AMQP_URLS"), ",")
	for try, connected := 0, false; ; try++ {
		conn, err := amqp.Dial(addresses[try%len(addresses)])
		if err != nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		if connected {
			fmt.Println("reconnected")
		}
		connected = true
		p.work(conn)
		_ = conn.Close() // the connection is usually lost already
	}
}

// work publishes one message at a time, and consumes, until the connection is lost.
func (p *progress) work(conn *amqp.Connection) {
	ch, err := conn.Channel()
	if err != nil {
		return
	}
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	if errors.Join(err, ch.Confirm(false), ch.Qos(20, 0, false)) != nil {
		return
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	for err = errors.Join(err, p.publish(ch)); err == nil; {
		select {
		case c, open := <-confirms:
			if !open {
				return
			}
			p.confirmed++
			fmt.Println(map[bool]string{true: "confirmed", false: "refused"}[c.Ack], p.confirmed)
			err = p.publish(ch)
		case d, open := <-deliveries:
			if !open {
				return
			}
			fmt.Printf("received %s%s\n", d.Body, map[bool]string{true: " again"}[d.Redelivered])
			p.received[string(d.Body)], err = true, d.Ack(false)
		}
		if !p.done && p.confirmed == p.count && len(p.received) == p.count {
			p.done = true
			fmt.Println("done")
		}
	}
}

// publish sends the first message that is not confirmed, if there is one.
func (p *progress) publish(ch *amqp.Channel) error {
	n := p.confirmed + 1
	if n > p.count {
		return nil
	}
	if n == p.published {
		fmt.Println("published", n, "again")
	}
	p.published = n
	return ch.Publish("", queue, true, false, amqp.Publishing{Body: strconv.AppendInt(nil, int64(n), 10), DeliveryMode: amqp.Persistent})
}
