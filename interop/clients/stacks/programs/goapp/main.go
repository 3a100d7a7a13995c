package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const jobTime = 60 * time.Millisecond

var callTime, _ = time.ParseDuration(os.Getenv("CALL_SECONDS") + "s")

func main() {
	conn, err := amqp.Dial(os.Getenv("AMQP_URL"))
	must(err)
	ch, err := conn.Channel()
	must(err)
	for _, queue := range []string{"jobs", "calls"} {
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		must(err)
	}
	must(ch.Qos(10, 0, false))
	roles := map[string]func(*amqp.Channel){"publisher": publish, "worker": work, "caller": call, "server": serve}
	roles[os.Args[1]](ch)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func consume(ch *amqp.Channel, queue string, autoAck bool) <-chan amqp.Delivery {
	deliveries, err := ch.Consume(queue, "", autoAck, false, false, false, nil)
	must(err)
	return deliveries
}

func publish(ch *amqp.Channel) {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		must(ch.Publish("", "jobs", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: input.Bytes()}))
		fmt.Println("@ok", input.Text())
	}
}

func work(ch *amqp.Channel) {
	for job := range consume(ch, "jobs", false) {
		time.Sleep(jobTime)
		fmt.Println("@done", string(job.Body))
		must(job.Ack(false))
	}
}

func serve(ch *amqp.Channel) {
	for request := range consume(ch, "calls", false) {
		must(ch.Publish("", request.ReplyTo, false, false, amqp.Publishing{CorrelationId: request.CorrelationId, Body: request.Body}))
		must(request.Ack(false))
	}
}

func call(ch *amqp.Channel) {
	queue, err := ch.QueueDeclare("", false, false, true, false, nil)
	must(err)
	replies := consume(ch, queue.Name, true)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		must(ch.Publish("", "calls", false, false, amqp.Publishing{CorrelationId: input.Text(), ReplyTo: queue.Name, Body: input.Bytes()}))
		awaitReply(replies, input.Text())
	}
}

func awaitReply(replies <-chan amqp.Delivery, number string) {
	for timeout := time.After(callTime); ; {
		select {
		case reply, open := <-replies:
			if !open {
				log.Fatal(amqp.ErrClosed)
			}
			if reply.CorrelationId == number {
				fmt.Println("@ok", string(reply.Body))
				return
			}
		case <-timeout:
			fmt.Println("@timeout", number)
			return
		}
	}
}
