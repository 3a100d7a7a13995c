package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// filesMax is the limit of open file descriptors for the nodes of these tests.
const filesMax = 256

// knock keeps idle connections open to an address, and replaces each one that is closed, until ctx
// is done.
func knock(ctx context.Context, address string, connections int) *sync.WaitGroup {
	var knocking sync.WaitGroup
	for range connections {
		knocking.Go(func() {
			for ctx.Err() == nil {
				c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
				if err != nil {
					continue
				}
				stop := context.AfterFunc(ctx, func() { _ = c.Close() })
				_, _ = c.Read(make([]byte, 1))
				stop()
				_ = c.Close()
			}
		})
	}
	return &knocking
}

// nodesOf asks a node for /api/nodes.
func nodesOf(t *testing.T, s *server) api.Node {
	t.Helper()
	r, err := http.NewRequest(http.MethodGet, s.admin+"/api/nodes", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var rows []api.Node
	if err := json.NewDecoder(answer.Body).Decode(&rows); err != nil || len(rows) != 1 {
		t.Fatalf("%d nodes, %v", len(rows), err)
	}
	return rows[0]
}

// The log opens a file for every 64 MiB, and the store whenever it writes. If clients used up the
// file descriptors, the node would exit.
func TestClientsCannotTakeTheLastFilesThatANodeMayOpen(t *testing.T) {
	t.Setenv(openFiles, strconv.Itoa(filesMax))
	s := serveNode(t)
	c, err := amqp.Dial(s.amqp)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	address := strings.TrimSuffix(strings.SplitN(s.amqp, "@", 2)[1], "/")
	defer knock(ctx, address, 2*filesMax).Wait()
	defer cancel()
	full := nodesOf(t, s)
	for full.SocketsUsed < full.SocketsTotal && ctx.Err() == nil {
		full = nodesOf(t, s)
	}
	if full.FDTotal != filesMax || full.SocketsTotal == 0 || full.SocketsTotal > filesMax/2 || full.SocketsUsed > full.SocketsTotal {
		t.Errorf("%d of %d sockets, %d of %d files", full.SocketsUsed, full.SocketsTotal, full.FDUsed, full.FDTotal)
	}
	if err := publishMiB(ctx, c, 200); err != nil {
		t.Fatalf("a client that was there before: %v", err)
	}
	cancel()
	s.signal(syscall.SIGTERM)
	if code := s.exit(); code != 0 || !strings.Contains(s.log.String(), fmt.Sprint("open_files_max=", filesMax)) {
		t.Errorf("exit %d, and the log:\n%s", code, s.log)
	}
}

// publishMiB publishes n MiB of messages and waits for their confirms.
func publishMiB(ctx context.Context, c *amqp.Connection, n int) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-max-length": 1}); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	body := make([]byte, 8<<20)
	for range n / 8 {
		confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", "q", true, false, amqp.Publishing{Body: body})
		if err != nil {
			return err
		}
		if ok, err := confirm.WaitContext(ctx); err != nil || !ok {
			return fmt.Errorf("confirm %v, %w", ok, err)
		}
	}
	return nil
}
