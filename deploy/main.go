package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/mod/semver"
)

const (
	modulePath  = "github.com/understudy-mq/understudy"
	programPath = modulePath + "/cmd/understudy"
	program     = "understudy"
)

// release holds the parameters that all artifacts share.
type release struct {
	source  string    // the repository
	commit  string    // the released commit
	version string    // without a v
	at      time.Time // the commit's time, used as the time of every file
	work    string    // temporary directory
	dist    string
	binary  string // if set, only the images are built, with this program
	proxy   string // directory in the layout of a Go module proxy
}

// build is the binary for one operating system and architecture.
type build struct {
	os, arch string
	binary   string
}

func main() {
	var r release
	flag.StringVar(&r.version, "version", "", "version of the release, such as 0.2.0")
	flag.StringVar(&r.source, "source", "..", "path of the repository")
	flag.StringVar(&r.commit, "commit", "HEAD", "commit to release")
	flag.StringVar(&r.dist, "dist", "../dist", "output directory, which is emptied first")
	flag.StringVar(&r.proxy, "proxy", "", "directory to keep the module in, for GOPROXY=file://DIR")
	flag.StringVar(&r.binary, "binary", "", "build only the images, with this Linux binary for the host's architecture")
	systems := flag.String("os", "linux,darwin", "operating systems")
	archs := flag.String("arch", "amd64,arm64", "CPU architectures")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := r.write(ctx, strings.Split(*systems, ","), strings.Split(*archs, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func (r *release) write(ctx context.Context, systems, archs []string) (err error) {
	r.version = strings.TrimPrefix(r.version, "v")
	if v := "v" + r.version; semver.Canonical(v) != v {
		return fmt.Errorf("-version %q is not a version such as 0.2.0 or 0.2.0-rc.1", r.version)
	}
	if err := r.find(ctx); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "understudy-release-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeAll(r.work)) }()
	if r.proxy == "" {
		r.proxy = filepath.Join(r.work, "proxy")
	}
	if err := errors.Join(os.RemoveAll(r.dist), os.MkdirAll(r.dist, 0o755)); err != nil {
		return err
	}
	if r.binary != "" {
		b := build{os: "linux", arch: runtime.GOARCH, binary: r.binary}
		return errors.Join(r.image(b), r.switchingImage(b))
	}
	builds, err := r.build(ctx, systems, archs)
	if err != nil {
		return err
	}
	if err := r.help(); err != nil {
		return fmt.Errorf("help: %w", err)
	}
	for _, b := range builds {
		parts := []func(build) error{r.archive, r.bom}
		if b.os == "linux" {
			parts = append(parts, r.packages, r.image, r.switchingImage)
		}
		for _, part := range parts {
			if err := part(b); err != nil {
				return fmt.Errorf("%s/%s: %w", b.os, b.arch, err)
			}
		}
	}
	if err := errors.Join(r.chart(), r.monitoring()); err != nil {
		return err
	}
	return r.sums()
}

// file returns the path in dist of one artifact of a build.
func (r *release) file(b build, ending string) string {
	return filepath.Join(r.dist, program+"_"+r.version+"_"+b.os+"_"+b.arch+ending)
}
