package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"
	"time"

	"github.com/Azure/go-amqp"
)

const jobTime = 60 * time.Millisecond

var (
	ctx         = context.Background()
	callTime, _ = time.ParseDuration(os.Getenv("CALL_SECONDS") + "s")
)

func main() {
	broker := must(url.Parse(os.Getenv("AMQP_URL")))
	conn := must(amqp.Dial(ctx, broker.String(), &amqp.ConnOptions{HostName: "vhost:" + broker.Path[1:]}))
	roles := map[string]func(*amqp.Session){"publisher": publish, "worker": work, "caller": call, "server": serve}
	roles[os.Args[1]](must(conn.NewSession(ctx, nil)))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func publish(s *amqp.Session) {
	jobs := must(s.NewSender(ctx, "jobs", nil))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		check(jobs.Send(ctx, amqp.NewMessage(input.Bytes()), nil))
		fmt.Println("@ok", input.Text())
	}
}

func work(s *amqp.Session) {
	for jobs := must(s.NewReceiver(ctx, "jobs", nil)); ; {
		job := must(jobs.Receive(ctx, nil))
		time.Sleep(jobTime)
		fmt.Println("@done", string(job.GetData()))
		check(jobs.AcceptMessage(ctx, job))
	}
}

func serve(s *amqp.Session) {
	replies := must(s.NewSender(ctx, "", nil))
	for requests := must(s.NewReceiver(ctx, "calls", nil)); ; {
		request := must(requests.Receive(ctx, nil))
		reply := amqp.NewMessage(request.GetData())
		reply.Properties = &amqp.MessageProperties{To: request.Properties.ReplyTo, CorrelationID: request.Properties.MessageID}
		check(replies.Send(ctx, reply, nil))
		check(requests.AcceptMessage(ctx, request))
	}
}

func call(s *amqp.Session) {
	requests := must(s.NewSender(ctx, "calls", nil))
	replies := must(s.NewReceiver(ctx, "", &amqp.ReceiverOptions{DynamicAddress: true}))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		request := amqp.NewMessage(input.Bytes())
		request.Properties = &amqp.MessageProperties{MessageID: input.Text(), ReplyTo: new(replies.Address())}
		check(requests.Send(ctx, request, nil))
		awaitReply(replies, input.Text())
	}
}

func awaitReply(replies *amqp.Receiver, number string) {
	waiting, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	for {
		reply, err := replies.Receive(waiting, nil)
		if errors.Is(err, context.DeadlineExceeded) {
			fmt.Println("@timeout", number)
			return
		}
		check(err)
		check(replies.AcceptMessage(ctx, reply))
		if reply.Properties.CorrelationID == number {
			fmt.Println("@ok", string(reply.GetData()))
			return
		}
	}
}
