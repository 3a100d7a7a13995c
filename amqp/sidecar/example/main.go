package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
)

func main() {
	urls := os.Args[1:]
	if len(urls) == 0 {
		urls = []string{"amqp://localhost"}
	}
	if err := run(urls); err != nil {
		log.Fatal(err)
	}
}

func run(urls []string) error {
	s, err := sidecar.New(sidecar.Options{URLs: urls})
	if err != nil {
		return err
	}
	defer shutDown(s)
	conn, err := amqp.DialConfig("amqp://guest:guest@sidecar/", amqp.Config{Dial: s.Dial})
	if err != nil {
		return err
	}
	defer conn.Close()
	return count(conn)
}

// shutDown gives the sidecar time to deliver its buffered input.
func shutDown(s *sidecar.Sidecar) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		log.Print(err)
	}
}

// count is ordinary code for amqp091-go.
func count(conn *amqp.Connection) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(q.Name, "", true, false, false, false, nil)
	if err != nil {
		return err
	}
	for i := range 30 {
		if err := ch.Publish("", q.Name, false, false, amqp.Publishing{Body: fmt.Append(nil, i)}); err != nil {
			return err
		}
		m, open := <-deliveries
		if !open {
			return amqp.ErrClosed
		}
		fmt.Printf("received %s\n", m.Body)
		time.Sleep(time.Second)
	}
	return nil
}
