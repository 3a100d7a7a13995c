package localpair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/internal/task"
)

// SiteAddresses is the number of addresses that NewSite needs.
const SiteAddresses = 3 * nodeAddresses

const nodeAddresses = 4

// Launcher starts a node with flags of serve. The node must crash when ctx ends. The launcher calls ended once
// the node is gone, unless it returns an error.
type Launcher func(ctx context.Context, flags []string, ended func()) error

// Node is a node that keeps its addresses and data across crashes.
type Node struct {
	Name  string
	AMQP  string // HOST:PORT
	link  string
	admin adminclient.Client
	flags []string

	crash context.CancelFunc // nil unless the node is meant to run
	ended chan struct{}      // nil before the first start
}

// Site is a cluster.
type Site []*Node

// NewSite returns three nodes that are not started, with their data below dir.
func NewSite(name, dir string, addresses []string, flags ...string) (s Site) {
	var members []string
	for a := range slices.Chunk(addresses, nodeAddresses) {
		id := fmt.Sprint(len(s) + 1)
		members = append(members, id+"="+a[2])
		s = append(s, &Node{
			Name:  "node " + id + " of site " + name,
			AMQP:  a[0],
			link:  a[3],
			admin: adminclient.Client{URL: "http://" + a[1], User: "guest:guest", Timeout: time.Minute},
			flags: []string{"--node-id", id, "--data", filepath.Join(dir, name+id), "--amqp", a[0], "--admin", a[1], "--peer", a[2]},
		})
	}
	for _, n := range s {
		n.flags = append(n.flags, "--cluster", strings.Join(members, ","), "--site-name", name, "--groups", "1")
		n.flags = append(n.flags, "--disk-free-min", "0", "--link-hold-disk-percent", "100") // a developer's disk is often nearly full
		n.flags = append(n.flags, flags...)
	}
	return s
}

// Start starts the nodes that do not run.
func (s Site) Start(launch Launcher) error {
	for _, n := range s {
		if n.crash != nil && !n.hasEnded() {
			continue
		}
		Site{n}.Close()
		ctx, crash := context.WithCancel(context.Background())
		ended := make(chan struct{})
		if err := launch(ctx, n.flags, func() { close(ended) }); err != nil {
			crash()
			return fmt.Errorf("start %s: %w", n.Name, err)
		}
		n.crash = crash
		n.ended = ended
	}
	return nil
}

func (n *Node) hasEnded() bool {
	select {
	case <-n.ended:
		return true
	default:
		return false
	}
}

// Kill makes the node crash, and does not wait for that.
func (n *Node) Kill() {
	if n.crash != nil {
		n.crash()
		n.crash = nil
	}
}

func (s Site) kill() {
	for _, n := range s {
		n.Kill()
	}
}

// Close kills the nodes, and waits until they are gone.
func (s Site) Close() {
	s.kill()
	for _, n := range s {
		if n.ended != nil {
			<-n.ended
		}
	}
}

// running returns the nodes that were not killed.
func (s Site) running() Site {
	return slices.DeleteFunc(slices.Clone(s), func(n *Node) bool { return n.crash == nil })
}

func (s Site) complete() bool { return len(s.running()) == len(s) }

// errEnded ends a wait at once.
var errEnded = errors.New("has ended by itself: check the free disk space, and unset any UNDERSTUDY_ variables")

// Check returns nil if all running nodes pass a health check, such as ready or active.
func (s Site) Check(ctx context.Context, check string) (err error) {
	for _, n := range s.running() {
		if n.hasEnded() {
			return fmt.Errorf("%s %w", n.Name, errEnded)
		}
		if err == nil {
			err = n.Get(ctx, "/health/"+check+"?slow=200", nil)
		}
	}
	return err
}

// Get reads a path of the node's HTTP API into v, which may be nil.
func (n *Node) Get(ctx context.Context, path string, v any) error {
	body, err := n.admin.Ask(ctx, http.MethodGet, path, nil)
	if err != nil || v == nil {
		return err
	}
	return json.Unmarshal(body, v)
}

func (n *Node) send(ctx context.Context, method, path string, body any) error {
	_, err := n.admin.Ask(ctx, method, path, body)
	return err
}

// Await calls try until it returns nil, or ctx ends.
func Await(ctx context.Context, what string, try func() error) error {
	var last error
	for {
		err := try()
		if err == nil || errors.Is(err, errEnded) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !task.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("timed out waiting until %s, so check that this host is not overloaded: %w", what, last)
		}
	}
}
