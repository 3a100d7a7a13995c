package main

import (
	"fmt"
	"log"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func main() {
	const closes = 1000
	failed := 0
	for i := range closes {
		conn, err := amqp.Dial(os.Getenv("AMQP_URL"))
		if err != nil {
			log.Fatal(err)
		}
		// Without a buffer, an error that nobody reads blocks Close in amqp091-go 1.10.
		closed := conn.NotifyClose(make(chan *amqp.Error, i%2))
		hung := time.AfterFunc(time.Minute, func() { log.Fatalf("close %d hangs", i) })
		if conn.Close() != nil || <-closed != nil {
			failed++
		}
		hung.Stop()
	}
	fmt.Printf("%d closes, %d errors\n", closes, failed)
}
