//go:build interop

package chain

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// workerVariable makes the test binary a worker. It has the worker's stage, and then its URLs.
const workerVariable = "UNDERSTUDY_CHAIN_WORKER"

const jobTime = 5 * time.Millisecond

func TestMain(m *testing.M) {
	words := strings.Fields(os.Getenv(workerVariable))
	if len(words) == 0 {
		os.Exit(harness.Main(m))
	}
	stage, _ := strconv.Atoi(words[0])
	for range time.Tick(100 * time.Millisecond) {
		for _, url := range words[1:] {
			_ = work(url, stage) // the worker reconnects after any error
		}
	}
}

func queueOf(stage int) string { return fmt.Sprint("stage-", stage) }

// work passes jobs to the next stage until the connection ends. Odd stages use two channels.
func work(url string, stage int) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	var channels [2]*amqp.Channel
	for i := range channels {
		if channels[i], err = conn.Channel(); err != nil {
			return err
		}
	}
	in, out := channels[0], channels[stage%2]
	if err := in.Qos(100, 0, false); err != nil {
		return err
	}
	jobs, err := in.Consume(queueOf(stage), "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for job := range jobs {
		time.Sleep(jobTime)
		if err := out.Publish("", queueOf(stage+1), false, false, amqp.Publishing{Body: job.Body}); err != nil {
			return err
		}
		if err := job.Ack(false); err != nil {
			return err
		}
	}
	return nil
}

// startWorkers starts a process for each stage, which uses the node with its number at either site.
func startWorkers(t *testing.T, p *harness.Pair) (kill func()) {
	var workers []*exec.Cmd
	kill = sync.OnceFunc(func() {
		for _, w := range workers {
			_ = w.Process.Kill()
			_ = w.Wait()
		}
	})
	t.Cleanup(kill)
	for stage := range stages {
		w := exec.Command(os.Args[0])
		w.Env = []string{fmt.Sprintf("%s=%d %s %s", workerVariable, stage, p.Source.Node(stage+1).URL(), p.Standby.Node(stage+1).URL())}
		w.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		must(t, w.Start())
		workers = append(workers, w)
	}
	return kill
}
