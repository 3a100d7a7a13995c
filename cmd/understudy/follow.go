package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

const (
	followEvery  = time.Second
	tellEvery    = 5 * time.Second
	calmFor      = time.Minute // that nothing has to be left before the other broker can be stopped
	enoughWaits  = 1000        // messages in a queue here for which its consumers need no more
	retryMissing = time.Minute
)

// follow is `migrate follow` at work.
type follow struct {
	client *client
	from   *bridge.Follower
	finish bool
	admin  string // of the other broker
	notes  io.Writer

	moved atomic.Int64
	work  sync.WaitGroup

	mu      sync.Mutex
	here    map[string]api.Queue
	drawn   map[string]bool
	resting map[string]time.Time // queues that failed, until when
}

func followCommand() *cobra.Command {
	var (
		from, to, admin string
		prefetch        int
		finish          bool
	)
	cmd := verb("follow", "Draw messages from a RabbitMQ while its applications move here", cobra.NoArgs, func(c *client, _ []string) error {
		f, err := bridge.NewFollower(from, to, prefetch)
		if err != nil {
			return usageError{err}
		}
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		if admin == "" {
			admin = "http://" + net.JoinHostPort(f.Host(), "15672")
		}
		x := &follow{client: c, from: f, finish: finish, admin: admin, notes: os.Stderr, drawn: map[string]bool{}, resting: map[string]time.Time{}}
		return x.run(ctx)
	})
	cmd.Long = `Draw messages from a RabbitMQ while its applications move here, one at a time, consumers first. Import its definitions before.

A queue is drawn as soon as it has a consumer here. A message leaves RabbitMQ once it is confirmed here, in order, with its properties, headers,
exchange and routing key. Interrupted, it can be started again at any time: nothing is lost, and what was under way may come twice.

With --finish everything that is left is drawn, and the command ends once nobody is connected to RabbitMQ and all its queues have been empty for a
minute: then it can be stopped. With the addresses exchanged it goes back.`
	cmd.Example = `  understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com
  understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com --finish`
	cmd.Flags().StringVar(&from, "from", "", "URI of the RabbitMQ, with its vhost")
	cmd.Flags().StringVar(&to, "to", "amqp://guest:guest@127.0.0.1", "URI of this cluster, as an administrator")
	cmd.Flags().StringVar(&admin, "from-admin", "", "URL of RabbitMQ's management, which --finish asks who is connected (default port 15672 of --from's host)")
	cmd.Flags().IntVar(&prefetch, "prefetch", 1000, "messages of a queue that are under way, which may come twice after a failure")
	cmd.Flags().BoolVar(&finish, "finish", false, "draw all that is left, and end once RabbitMQ can be stopped")
	_ = cmd.MarkFlagRequired("from")
	return cmd
}

// run follows until it is interrupted, or has finished.
func (f *follow) run(ctx context.Context) error {
	defer f.work.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	told, calm := time.Time{}, time.Now()
	for ctx.Err() == nil {
		if err := f.look(); err != nil {
			return err
		}
		f.drawAll(ctx)
		if now := time.Now(); now.Sub(told) >= tellEvery {
			told = now
			why := ""
			if f.finish {
				if why = f.unfinished(ctx); why != "" {
					calm = now
				} else if now.Sub(calm) >= calmFor {
					break
				} else {
					why = fmt.Sprintf("all is empty there for %d s", int(now.Sub(calm).Seconds()))
				}
			}
			fmt.Fprintf(f.notes, "%d messages moved, %d queues drawn. %s\n", f.moved.Load(), f.drawing(), why)
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
	if ctx.Err() != nil {
		fmt.Fprintf(f.notes, "%d messages moved. Start it again to go on.\n", f.moved.Load())
		return nil
	}
	if f.client.json {
		return json.NewEncoder(f.client.out).Encode(map[string]int64{"moved": f.moved.Load()})
	}
	_, err := fmt.Fprintf(f.client.out, "%d messages moved. Nobody is connected to RabbitMQ, and it is empty: it can be stopped.\n", f.moved.Load())
	return err
}

// look learns of the queues here.
func (f *follow) look() error {
	text, err := f.client.do(http.MethodGet, "/api/queues/"+url.PathEscape(f.from.Vhost()), nil)
	if err != nil {
		return err
	}
	var rows []api.Queue
	if err := json.Unmarshal(text, &rows); err != nil {
		return err
	}
	here := map[string]api.Queue{}
	for _, q := range rows {
		if q.Type != "stream" { // reading empties no stream: `migrate check` says what to do about them
			here[q.Name] = q
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.here = here
	return nil
}

func (f *follow) mood(queue string) bridge.Mood {
	f.mu.Lock()
	defer f.mu.Unlock()
	q, there := f.here[queue]
	switch {
	case !there || q.Exclusive || q.Consumers == 0 && !f.finish:
		return bridge.Leave
	case q.MessagesReady > enoughWaits && !f.finish:
		return bridge.Wait
	}
	return bridge.Draw
}

func (f *follow) drawing() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.drawn)
}

// drawAll draws the queues that are to be, each by itself.
func (f *follow) drawAll(ctx context.Context) {
	f.mu.Lock()
	var names []string
	for name := range f.here {
		if !f.drawn[name] && time.Now().After(f.resting[name]) {
			names = append(names, name)
		}
	}
	f.mu.Unlock()
	for _, name := range names {
		if f.mood(name) == bridge.Leave {
			continue
		}
		f.mu.Lock()
		f.drawn[name] = true
		f.mu.Unlock()
		f.work.Go(func() { f.draw(ctx, name) })
	}
}

func (f *follow) draw(ctx context.Context, queue string) {
	err := f.from.Draw(ctx, queue, func() bridge.Mood { return f.mood(queue) }, func() { f.moved.Add(1) })
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.drawn, queue)
	switch {
	case ctx.Err() != nil, err == nil:
	case bridge.Missing(err):
		f.resting[queue] = time.Now().Add(retryMissing)
	default:
		f.resting[queue] = time.Now().Add(tellEvery)
		fmt.Fprintf(f.notes, "queue '%s': %v\n", queue, err)
	}
}

// unfinished says why the other broker cannot be stopped yet, "" where it can.
func (f *follow) unfinished(ctx context.Context) string {
	f.mu.Lock()
	names := make([]string, 0, len(f.here))
	for name := range f.here {
		names = append(names, name)
	}
	drawn := f.drawn
	f.mu.Unlock()
	for _, name := range names {
		messages, consumers, err := f.from.Left(ctx, name)
		f.mu.Lock()
		if drawn[name] {
			consumers--
		}
		f.mu.Unlock()
		switch {
		case err != nil:
			return err.Error()
		case messages > 0:
			return fmt.Sprintf("Queue '%s' has %d messages there.", name, messages)
		case consumers > 0:
			return fmt.Sprintf("Queue '%s' has consumers there.", name)
		}
	}
	return f.connected(ctx)
}

// connected says who is still connected to the other broker, "" for nobody.
func (f *follow) connected(ctx context.Context) string {
	user, password := f.from.Login()
	there := &client{url: f.admin, user: user + ":" + password, ca: f.client.ca}
	text, err := there.ask(ctx, http.MethodGet, "/api/connections", nil)
	if err != nil {
		return fmt.Sprintf("It is not known who is connected there (--from-admin): %v", err)
	}
	var rows []struct {
		User       string         `json:"user"`
		Name       string         `json:"name"`
		Properties map[string]any `json:"client_properties"`
	}
	if err := json.Unmarshal(text, &rows); err != nil {
		return fmt.Sprintf("%s does not answer as RabbitMQ does (--from-admin): %v", f.admin, err)
	}
	for _, c := range rows {
		if c.Properties["connection_name"] != "understudy migrate follow" {
			return fmt.Sprintf("%s (%s) is connected there.", c.Name, c.User)
		}
	}
	return ""
}
