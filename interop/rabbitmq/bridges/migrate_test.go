//go:build interop

package bridges

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestARabbitMQWithThreeVhostsIsEmptyWhenFinishSucceeds(t *testing.T) {
	const rounds, perRound = 5, 200
	process := harness.StartRabbitMQ4(t)
	node := harness.Start(t, harness.Options{}).Node(1)
	rabbit := broker{process.Admin, process.URL}
	ours := broker{"http://" + node.Admin, node.URL()}
	vhosts := []string{"%2F", "billing", "shop"}
	must(t, harness.MakeVhost(rabbit.admin, "billing"))
	ours.call(t, "POST", "/api/definitions", rabbit.call(t, "GET", "/api/definitions", ""))
	must(t, harness.MakeVhost(rabbit.admin, "shop")) // this vhost, like all queues, is created after the import

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var output strings.Builder
	finish := exec.CommandContext(ctx, harness.Binary(t), "migrate", "follow", "--accept-not-carried=.*",
		"--finish", "--from", rabbit.url, "--from-admin", rabbit.admin,
		"--to", ours.url, "--admin-url", ours.admin)
	finish.Stdout, finish.Stderr = &output, &output
	must(t, finish.Start())
	t.Run("publishers", func(t *testing.T) { // their connections end with the subtest
		for round := range rounds {
			for _, vhost := range vhosts {
				b, queue := broker{url: rabbit.url + vhost}, fmt.Sprint("q", round)
				_, err := b.channel(t).QueueDeclare(queue, true, false, false, false, amqp.Table{
					"x-queue-type": []string{"classic", "quorum"}[round%2],
				})
				must(t, err)
				b.fill(t, "", queue, perRound)
			}
			time.Sleep(3 * time.Second) // so that the rounds spread over several of the command's surveys
		}
	})
	if err := finish.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, &output)
	}
	for round := range rounds {
		for _, vhost := range vhosts {
			queue := fmt.Sprint("q", round)
			left, err := broker{url: rabbit.url + vhost}.channel(t).QueueDeclarePassive(queue, true, false, false, false, nil)
			must(t, err)
			if copies := (broker{url: ours.url + vhost}).take(t, queue, perRound); left.Messages+copies > 0 {
				t.Errorf("%s in %s: RabbitMQ still has %d messages, and %d are duplicated", queue, vhost, left.Messages, copies)
			}
		}
	}
}
