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

func main() {
	name := os.Args[1]
	seconds := os.Args[2]
	confirmed := 0
	addresses := strings.Split(os.Getenv("AMQP_URLS"), ",")
	for try := 0; ; try++ {
		url := addresses[try%len(addresses)] + "?heartbeat=" + seconds + "&connection_timeout=" + seconds + "000"
		conn, err := amqp.DialConfig(url, amqp.Config{Properties: amqp.Table{"connection_name": name}})
		if err == nil {
			if work(conn, name, &confirmed) == nil {
				fmt.Println("confirmed", confirmed)
				<-conn.NotifyClose(make(chan *amqp.Error, 1))
				return
			}
			_ = conn.Close()
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// work publishes and consumes until it receives "finish" or the connection fails.
func work(conn *amqp.Connection, name string, confirmed *int) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	in, err := ch.Consume(name+".in", "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for {
		select {
		case d, open := <-in:
			switch {
			case !open:
				return amqp.ErrClosed
			case string(d.Body) == "finish":
				return d.Ack(true)
			case d.Redelivered:
				fmt.Printf("held %s again\n", d.Body)
			default:
				fmt.Printf("held %s\n", d.Body)
			}
		case <-time.After(50 * time.Millisecond):
			if err := publish(ch, name+".out", strconv.Itoa(*confirmed+1)); err != nil {
				return err
			}
			*confirmed++
		}
	}
}

func publish(ch *amqp.Channel, queue, number string) error {
	pending, err := ch.PublishWithDeferredConfirm("", queue, false, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: number, Body: []byte(number)})
	if err == nil && !pending.Wait() {
		return errors.New("the message was not confirmed")
	}
	return err
}
