package main

import (
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/daemon"
)

func sidecarCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sidecar",
		Short: "Run beside an application, and hide failovers from it",
		Long: `Accept AMQP 0-9-1 and 1.0 connections on this host, and keep them open while a node or a whole site fails.
The application needs no reconnect code. It connects to --listen with its usual login and vhost. One --to is
enough, because the sidecar learns the nodes of both sites.

Flags override the environment (--to is UNDERSTUDY_TO). After SIGTERM or SIGINT, the sidecar serves until the
applications have closed their connections and the standby has their publishes, within --stop-timeout. The exit
code is 1 if it has discarded publishes, or if the standby may lack some.`,
		Example: `  understudy sidecar --to amqp://mq1.example.com
  understudy sidecar --to amqps://east.example.com --to amqps://west.example.com --tls-ca ca.pem --metrics 15693`,
		Args: arguments(cobra.NoArgs),
	}
	var o daemon.SidecarOptions
	f := cmd.Flags()
	f.StringVar(&o.Listen, "listen", "127.0.0.1:5672", "listen address for the application; a bare port is on loopback")
	to := f.StringArray("to", nil,
		"a node of either site, as amqp://HOST:PORT or amqps://HOST:PORT; repeat it, or separate several by commas")
	f.BoolVar(&o.NoDiscovery, "no-discovery", false, "use only the addresses of --to, and none that the nodes announce")
	f.DurationVar(&o.OutageTimeout, "outage-timeout", sidecar.DefaultOutageTimeout, "time that an application waits for a node")
	f.DurationVar(&o.StopTimeout, "stop-timeout", 20*time.Second, "time for the applications and the standby to finish after SIGTERM")
	f.BoolVar(&o.LongJobs, "long-jobs", false,
		"keep a local application's connection while its socket is open, even if it misses heartbeats")
	memory := f.String("memory-limit", strconv.Itoa(sidecar.DefaultMemoryLimit>>20)+"MiB", "size of the input and output that are buffered")
	f.StringVar(&o.Files.CA, "tls-ca", "", "CA that verifies the nodes (PEM; reloaded when it changes; default: the system's CAs)")
	f.StringVar(&o.Files.Cert, "tls-cert", "", "client certificate for the applications on this host (PEM; reloaded when it changes)")
	f.StringVar(&o.Files.Key, "tls-key", "", "private key of --tls-cert (PEM)")
	f.StringVar(&o.Metrics, "metrics", "", "listen address for /metrics and /health without TLS or authentication (off by default)")
	level := f.String("log-level", "info", "log level: debug, info, warn or error")
	format := f.String("log-format", "text", "format of the log on standard error: text or json")
	var names []string
	f.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if err := setFromVariables(cmd, names...); err != nil {
			return err
		}
		if err := completeSidecar(&o, *to, *memory); err != nil {
			return err
		}
		if o.Logger, err = telemetry.NewLogger(os.Stderr, *level, *format); err != nil {
			return console.Usage(err)
		}
		return daemon.RunSidecar(o)
	}
	return cmd
}

// completeSidecar checks the sidecar's flags, and parses those that are text.
func completeSidecar(o *daemon.SidecarOptions, to []string, memory string) error {
	o.URLs = strings.Fields(strings.ReplaceAll(strings.Join(to, " "), ",", " "))
	limit, ok := units.Size(memory)
	o.MemoryLimit = limit
	switch {
	case len(o.URLs) == 0:
		return console.Usagef("give the URL of a node with --to or UNDERSTUDY_TO, such as amqp://mq1.example.com")
	case !ok || limit < 1<<20:
		return console.Usagef("--memory-limit must be a size of at least 1MiB, such as 256MiB")
	case o.OutageTimeout <= 0 || o.StopTimeout <= 0:
		return console.Usagef("--outage-timeout and --stop-timeout must be positive, such as 30s")
	case o.Metrics == "" || o.Metrics == "off":
		o.Metrics = ""
		return completeAddress("--listen", &o.Listen)
	}
	if err := completeAddress("--listen", &o.Listen); err != nil {
		return err
	}
	return completeAddress("--metrics", &o.Metrics)
}

// completeAddress checks a listen address, and puts a bare port on loopback.
func completeAddress(flag string, address *string) error {
	if !strings.Contains(*address, ":") {
		*address = "127.0.0.1:" + *address
	}
	_, port, _ := net.SplitHostPort(*address)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return console.Usagef("%s must be a port or HOST:PORT, such as 127.0.0.1:5672", flag)
	}
	return nil
}
