package main

import (
	"bytes"
	"encoding/pem"
	"io"
	"maps"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	imageUser = 10001
	home      = "/var/lib/understudy"
)

// image writes an image that has the program and nothing else, for `docker load` and `podman load`.
func (r *release) image(b build) error {
	base := []entry{
		{name: "etc/", mode: 0o755},
		{name: "etc/passwd", text: "understudy:x:10001:10001::" + home + ":/\n", mode: 0o644},
		{name: "etc/group", text: "understudy:x:10001:\n", mode: 0o644},
		{name: "etc/ssl/certs/ca-certificates.crt", text: authorities(), mode: 0o644},
		{name: "tmp/", mode: 0o1777},
		{name: "var/lib/understudy/", mode: 0o700, owner: imageUser},
		// A compose file for RabbitMQ mounts its volume here, and a new volume gets this owner.
		{name: "var/lib/rabbitmq/", mode: 0o700, owner: imageUser},
		{name: "var/lib/rabbitmq/mnesia/", mode: 0o700, owner: imageUser},
	}
	programs := []entry{{name: "usr/bin/understudy", path: b.binary, mode: 0o755}}
	programs = append(programs, programLinks("usr/bin", tools...)...)
	programs = append(programs, programLinks("usr/bin", "sh")...)
	programs = append(programs, programLinks("bin", "sh")...)
	image, err := r.withLayers(empty.Image, base, programs)
	if err != nil {
		return err
	}
	return r.writeImage(r.file(b, "_image.tar"), r.version, b, image, v1.Config{
		User: "10001:10001", WorkingDir: home, Entrypoint: []string{"/usr/bin/understudy"}, Cmd: []string{"serve"},
		Env:     []string{"PATH=/usr/bin", "UNDERSTUDY_DATA=" + home + "/data", "UNDERSTUDY_IMAGE=1", monitorAwake},
		Volumes: map[string]struct{}{home: {}}, StopSignal: "SIGTERM",
		ExposedPorts: map[string]struct{}{"5672/tcp": {}, "15672/tcp": {}, "7400/tcp": {}, "7500/tcp": {}},
		Healthcheck: &v1.HealthConfig{
			Test:        []string{"CMD", "/usr/bin/understudy", "health", "ready"},
			Interval:    10 * time.Second,
			Timeout:     5 * time.Second,
			StartPeriod: time.Minute,
		},
		Labels: map[string]string{"org.opencontainers.image.licenses": "Apache-2.0"},
	})
}

// tools are the command-line tools of RabbitMQ that the program stands in for.
var tools = []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade"}

// programLinks returns a symbolic link to the program for each name in a directory.
func programLinks(dir string, names ...string) (links []entry) {
	for _, name := range names {
		links = append(links, entry{name: dir + "/" + name, link: "/usr/bin/understudy", mode: 0o777})
	}
	return links
}

// withLayers returns the image with one more layer for each list of files.
func (r *release) withLayers(image v1.Image, layers ...[]entry) (v1.Image, error) {
	for _, entries := range layers {
		var archive bytes.Buffer
		err := r.tar(&archive, entries)
		if err != nil {
			return nil, err
		}
		if image, err = r.withArchive(image, archive.Bytes()); err != nil {
			return nil, err
		}
	}
	return image, nil
}

// withArchive returns the image with a tar archive as one more layer.
func (r *release) withArchive(image v1.Image, archive []byte) (v1.Image, error) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	return mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: r.at}}})
}

// writeImage writes an image to a file, with its settings and the release's labels.
func (r *release) writeImage(file, tag string, b build, image v1.Image, settings v1.Config) error {
	c, err := image.ConfigFile()
	if err != nil {
		return err
	}
	c = c.DeepCopy()
	c.OS = "linux"
	c.Architecture = b.arch
	c.Created = v1.Time{Time: r.at}
	c.Config = settings
	c.Config.Labels = map[string]string{
		"org.opencontainers.image.title":    "Understudy",
		"org.opencontainers.image.version":  r.version,
		"org.opencontainers.image.revision": r.commit,
		"org.opencontainers.image.source":   "https://" + modulePath,
	}
	maps.Copy(c.Config.Labels, settings.Labels)
	image, err = mutate.ConfigFile(mutate.MediaType(image, "application/vnd.docker.distribution.manifest.v2+json"), c)
	if err != nil {
		return err
	}
	reference, err := name.NewTag("understudy:" + tag)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(file, reference, image)
}

// authorities returns the CAs that browsers trust, which the image uses to verify HTTPS servers.
func authorities() string {
	var all strings.Builder
	for root := range bundle.Roots() {
		_ = pem.Encode(&all, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // a Builder never fails
	}
	return all.String()
}

// monitorAwake saves CPU by keeping a thread of the Go runtime awake; see docs/performance.md.
const monitorAwake = "GODEBUG=schedtrace=2147483647"
