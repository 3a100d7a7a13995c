package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/bundle"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// reportTimeout is longer than the time that a node waits for another node's report.
const reportTimeout = time.Minute

// bundleFlags are the flags of support-bundle.
type bundleFlags struct {
	output, data   string
	also           []string
	profileSeconds int
}

func supportBundleCommand() *cobra.Command {
	var f bundleFlags
	cmd := verb("support-bundle", "Collect status, logs and metrics of all nodes in one archive, without secrets", cobra.NoArgs, f.run)
	cmd.Long = `Collect the status, problems, settings, recent logs, metrics, profiles and versions of all nodes in
one archive, including the nodes of a paired site. It has no message bodies and no secrets.

One running node is enough, even without a quorum. The command lists the archive's contents, and
each part that is missing with the reason. It fails only if it gets no node's report.`
	cmd.Flags().StringVarP(&f.output, "output", "o", "",
		"file to create, or - for standard output (default: understudy-support-TIME.tar.gz)")
	cmd.Flags().StringSliceVar(&f.also, "also", nil,
		"admin URLs of nodes or a site that the first node cannot reach; the same login is used")
	cmd.Flags().StringVar(&f.data, "data", "", "data directory of a running node on this host; replaces --admin-url, and needs no login")
	cmd.Flags().IntVar(&f.profileSeconds, "profile-seconds", 5, "duration of the CPU profile; 0 for none")
	return cmd
}

func (f *bundleFlags) run(c *client, _ []string) error {
	if f.profileSeconds < 0 || f.profileSeconds > api.ProfileSecondsMax {
		return console.Usagef("--profile-seconds: %d is out of range: expected 0 to %d", f.profileSeconds, api.ProfileSecondsMax)
	}
	path := cmp.Or(f.output, bundle.Name(time.Now())+".tar.gz")
	var contents bundle.Contents
	var err error
	switch {
	case path != "-":
		contents, err = f.save(c, path)
	case console.IsScreen(os.Stdout):
		err = console.Usagef("--output: the archive is binary: redirect standard output to a file")
	default:
		contents, err = f.collect(c, os.Stdout)
		c.out = c.Progress
		path = "standard output"
	}
	if err != nil {
		return err
	}
	return c.result(struct {
		File string `json:"file"`
		bundle.Contents
	}{path, contents}, "%s\nwritten to %s", contents.Text(), path)
}

// save writes a bundle to a new file, and removes the file after an error.
func (f *bundleFlags) save(c *client, path string) (bundle.Contents, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return bundle.Contents{}, fmt.Errorf("%w: name a new file with --output", err)
	}
	contents, err := f.collect(c, file)
	if err = errors.Join(err, file.Close()); err != nil {
		return contents, errors.Join(err, os.Remove(path))
	}
	return contents, nil
}

func (f *bundleFlags) collect(c *client, out io.Writer) (bundle.Contents, error) {
	ports := []*adminclient.Client{&c.Client}
	if f.data != "" {
		ports[0] = adminclient.OverSocket(f.data)
	}
	for _, url := range f.also {
		other := c.Client
		other.URL = url
		other.Hint = "check --also"
		ports = append(ports, &other)
	}
	for _, port := range ports {
		port.Timeout = reportTimeout
	}
	ctx, stop := console.Interruptible(context.Background())
	defer stop()
	var activity atomic.Pointer[string]
	activity.Store(new("listing the nodes"))
	defer c.Status.Start(func() string { return *activity.Load() })()
	return bundle.Write(ctx, out, bundle.Options{Ports: ports, ProfileSeconds: f.profileSeconds, Progress: func(done, total int) {
		activity.Store(new(fmt.Sprintf("collecting: %d of %d nodes done", done, total)))
	}})
}
