package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/contexts"
	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	urlVariable    = "UNDERSTUDY_ADMIN_URL"
	userVariable   = "UNDERSTUDY_USER"
	packagedConfig = "/etc/understudy/understudy.yaml"
)

// oneNodeCommands stop or change the node that answers, or decide whether it may be stopped. They must
// not reach one that the caller has not named.
var oneNodeCommands = strings.Fields("join_cluster reset force_reset stop_app start_app stop shutdown drain revive set_log_level " +
	"set_vm_memory_high_watermark set_disk_free_limit await_online_quorum_plus_one await_online_synchronized_mirror " +
	"check_if_node_is_quorum_critical check_if_node_is_mirror_sync_critical")

// locate finds the cluster's admin ports in the flags, the variables or the current context.
func (c *call) locate() (err error) {
	oneNode := slices.Contains(oneNodeCommands, c.command.name())
	local := c.Getenv("UNDERSTUDY_DATA")+c.Getenv("UNDERSTUDY_CONFIG") != ""
	switch name, chosen := c.flags["context"]; {
	case chosen && c.flags["data"] != "":
		return c.misuse("give either --context or --data")
	case chosen:
		c.cluster, err = contexts.Named(name)
	case c.flags["data"] != "":
	case c.Getenv(urlVariable) != "":
		c.cluster = contexts.InEnvironment(c.Getenv)
	case c.UsesContext && !oneNode && !local:
		_, c.cluster, err = contexts.Current(c.Getenv)
	}
	if err != nil {
		return fail(exitUsage, "%v", err)
	}
	_, host, _ := strings.Cut(c.flags["node"], "@")
	for address := range strings.SplitSeq(c.cluster.AdminURL, ",") {
		if u, err := url.Parse(strings.TrimSpace(address)); err == nil && host != "" && sameHost(u.Hostname(), host) {
			c.cluster.AdminURL = u.String()
			break
		}
	}
	if oneNode && strings.Contains(c.cluster.AdminURL, ",") {
		return fail(exitUsage, "This command is about one node, and several URLs are given: choose one with -n rabbit@HOST")
	}
	return nil
}

// remote returns the URL of the admin port, or "" if the command uses the data directory's socket. Until
// the first request it may be a list.
func (c *call) remote() string { return strings.TrimRight(c.cluster.AdminURL, "/") }

func (c *call) newRequest(method, path string, body io.Reader) (r *http.Request, err error) {
	chooser := adminclient.Client{URL: c.cluster.AdminURL, User: c.cluster.User, CA: c.cluster.AdminCA}
	if err := chooser.ChooseNode(c.ctx); err != nil {
		return nil, c.unreachable(err)
	}
	c.cluster.AdminURL = chooser.URL
	base := c.remote()
	if c.web == nil && base == "" {
		c.web = &http.Client{Transport: &http.Transport{DialContext: c.dial}}
	} else if c.web == nil {
		if c.web, err = certs.Web(c.cluster.AdminCA); err != nil {
			return nil, fail(exitUsage, "UNDERSTUDY_ADMIN_CA: %v", err)
		}
		if c.flags["context"] != "" || c.Getenv(urlVariable) == "" { // a saved login must reach no other URL
			c.web.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		}
	}
	r, err = http.NewRequestWithContext(c.ctx, method, cmp.Or(base, "http://localhost")+path, body)
	if err != nil || r.URL.Host == "" {
		return nil, fail(exitUsage, "%s is not http://HOST:PORT", urlVariable)
	}
	if base != "" {
		user, password, _ := strings.Cut(c.cluster.User, ":")
		r.SetBasicAuth(user, password)
	}
	return r, nil
}

var errNotRunning = errors.New("no node is running")

func (c *call) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	dir, err := c.dataDirectory()
	if err != nil {
		return nil, err
	}
	conn, err := datadir.Dial(ctx, dir)
	switch {
	case errors.Is(err, os.ErrPermission):
		return nil, fmt.Errorf("%w for its data directory %s: run this as the node's user or with sudo, or set %s and %s",
			os.ErrPermission, dir, urlVariable, userVariable)
	case errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED):
		if c.namedHost() != "" { // as in a container that only sets up the others
			return nil, fmt.Errorf("-n can only check node '%s', which is on another host: "+
				"run the command on that host, or set %s to its admin port", c.flags["node"], urlVariable)
		}
		return nil, fmt.Errorf("%w in the data directory %s: start it, or name another with --data or UNDERSTUDY_DATA", errNotRunning, dir)
	}
	return conn, err
}

// dataDirectory returns the directory of the node that the caller means.
func (c *call) dataDirectory() (string, error) {
	if dir := c.flags["data"]; dir != "" {
		return dir, nil
	}
	if dir := c.dataInEnvironment(); dir != "" {
		return dir, nil
	}
	file := c.Getenv("UNDERSTUDY_CONFIG")
	here := config.Default().Data
	if file == "" {
		// Another user's socket in the working directory must not receive root's passwords.
		info, err := os.Lstat(filepath.Join(here, datadir.SocketFile))
		if err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() {
			return here, nil
		}
		if _, err := os.Stat(packagedConfig); errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("no node of this user is running in %s: name the data directory with --data or UNDERSTUDY_DATA", here)
		}
		file = packagedConfig
	}
	if syscall.Access(file, 4) == syscall.EACCES {
		return "", fmt.Errorf("%w for its settings in %s: run this as the node's user or with sudo, or set %s and %s",
			os.ErrPermission, file, urlVariable, userVariable)
	}
	settings, err := config.Load(pflag.NewFlagSet("", pflag.ContinueOnError), file, nil)
	return settings.Data, err
}

// dataInEnvironment returns UNDERSTUDY_DATA, unless that is missing because the switching image has
// put the data into the directory that RabbitMQ's variables name.
func (c *call) dataInEnvironment() string {
	dir := c.Getenv("UNDERSTUDY_DATA")
	volume := c.Getenv("RABBITMQ_MNESIA_DIR")
	if volume == "" {
		volume = c.Getenv("RABBITMQ_MNESIA_BASE")
	}
	if _, err := os.Stat(dir); dir == "" || volume == "" || !errors.Is(err, os.ErrNotExist) {
		return dir
	}
	moved := filepath.Join(volume, "understudy")
	if _, err := os.Stat(moved); err != nil {
		return dir
	}
	return moved
}

// readyWait is how long a command waits for a node that is starting or electing a leader.
const readyWait = 5 * time.Second

// connect learns the node's name, and waits for the state that a command needs.
func (c *call) connect(state need) error {
	if state == needsNothing {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, readyWait)
	defer cancel()
	_, err := poll(ctx, func() (bool, error) {
		err := c.identify()
		if errors.As(err, new(notReady)) {
			return state == needsProcess, err
		}
		return !errors.Is(err, errNameUnknown), err
	})
	if errors.As(err, new(notReady)) && state == needsProcess {
		return nil
	}
	return err
}

// notReady is the reason why a node that answers does not have the cluster's current state.
type notReady string

func (e notReady) Error() string { return "the node is not ready: " + string(e) }

// errNameUnknown means that the node's name is not known yet, so it cannot be compared with the
// flag -n.
var errNameUnknown = errors.New("the node is starting, and cannot confirm the name given with -n yet: try again, or omit -n")

// identify sets the node's name, and returns nil if it is the intended node and is ready.
func (c *call) identify() error {
	var cluster api.Cluster
	named := true
	err := c.get(path("cluster"), &cluster)
	switch {
	case err == nil:
		c.node = api.NodeName(cluster.Node)
	case hasStatus(err, http.StatusServiceUnavailable): // the node is joining, loading a snapshot, or stopped
		c.node, cluster.Reason = api.NodePrefix+"localhost", err.Error()
		named = c.get(api.StopPath, &c.node) == nil // of these, only a stopped node reports its name
	case hasStatus(err, http.StatusUnauthorized) || hasStatus(err, http.StatusForbidden):
		return fmt.Errorf("%w: set %s to an administrator's USER:PASSWORD", err, userVariable)
	default:
		return err
	}
	if name := c.flags["node"]; name != "" && c.otherHost == "" && !c.isThisNode(name) {
		if !named {
			return errNameUnknown
		}
		return fmt.Errorf("unable to perform an operation on node '%s', because this is node '%s': "+
			"omit -n, run the command on that node's host, or set %s to its admin port", name, c.node, urlVariable)
	}
	c.awaitsPeers = cluster.AwaitsPeers
	if !cluster.Ready {
		return notReady(cluster.Reason)
	}
	return nil
}

// started is identify, but accepts a node that only waits for its peers to start.
func (c *call) started() error {
	err := c.identify()
	if errors.As(err, new(notReady)) && c.awaitsPeers {
		return nil
	}
	return err
}

// isThisNode reports whether a value of -n means the node that has answered: by its own name, or by
// the name that RabbitMQ would have in its place.
func (c *call) isThisNode(name string) bool {
	configured := []string{c.rabbitName(), c.Getenv("RABBITMQ_NODENAME"), c.Getenv("RABBITMQ_NODE_NAME")}
	if slices.Contains(configured, name) && c.remote() == "" {
		return true
	}
	prefix, host, hasHost := strings.Cut(name, "@")
	own, _ := os.Hostname() // "" matches nothing
	hosts := []string{strings.TrimPrefix(c.node, api.NodePrefix), "localhost", "127.0.0.1", own}
	if u, err := url.Parse(c.remote()); err == nil && u.Host != "" {
		if !platform.IsLoopback(u.Hostname()) {
			hosts = hosts[:1]
		}
		hosts = append(hosts, u.Hostname())
	}
	return (prefix == "rabbit" || prefix+"@" == api.NodePrefix) &&
		(!hasHost || slices.ContainsFunc(hosts, func(h string) bool { return sameHost(h, host) }))
}

// sameHost reports whether two names are equal, or one is the short form of the other.
func sameHost(a, b string) bool {
	if net.ParseIP(a) != nil || net.ParseIP(b) != nil {
		return a == b
	}
	a = strings.ToLower(a) + "."
	b = strings.ToLower(b) + "."
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}
