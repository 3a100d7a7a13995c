package main

import (
	"bytes"
	"encoding/pem"
	"io"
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
	for _, name := range []string{
		"usr/bin/rabbitmqctl", "usr/bin/rabbitmq-diagnostics", "usr/bin/rabbitmq-plugins", "usr/bin/sh", "bin/sh",
	} {
		programs = append(programs, entry{name: name, link: "/usr/bin/understudy", mode: 0o777})
	}
	image := mutate.MediaType(empty.Image, "application/vnd.docker.distribution.manifest.v2+json")
	for _, entries := range [][]entry{base, programs} {
		var layer bytes.Buffer
		if err := r.tar(&layer, entries); err != nil {
			return err
		}
		l, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(layer.Bytes())), nil })
		if err != nil {
			return err
		}
		if image, err = mutate.Append(image, mutate.Addendum{Layer: l, History: v1.History{Created: v1.Time{Time: r.at}}}); err != nil {
			return err
		}
	}
	image, err := mutate.ConfigFile(image, r.config(image, b))
	if err != nil {
		return err
	}
	tag, err := name.NewTag("understudy:" + r.version)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(r.file(b, "_image.tar"), tag, image)
}

func (r *release) config(image v1.Image, b build) *v1.ConfigFile {
	c, err := image.ConfigFile()
	if err != nil {
		panic(err) // the image is in memory
	}
	c = c.DeepCopy()
	c.OS = "linux"
	c.Architecture = b.arch
	c.Created = v1.Time{Time: r.at}
	c.Config = v1.Config{
		User: "10001:10001", WorkingDir: home, Entrypoint: []string{"/usr/bin/understudy"}, Cmd: []string{"serve"},
		Env:     []string{"PATH=/usr/bin", "UNDERSTUDY_DATA=" + home + "/data", "UNDERSTUDY_IMAGE=1"},
		Volumes: map[string]struct{}{home: {}}, StopSignal: "SIGTERM",
		ExposedPorts: map[string]struct{}{"5672/tcp": {}, "15672/tcp": {}, "7400/tcp": {}, "7500/tcp": {}},
		Healthcheck: &v1.HealthConfig{
			Test:        []string{"CMD", "/usr/bin/understudy", "health", "ready"},
			Interval:    10 * time.Second,
			Timeout:     5 * time.Second,
			StartPeriod: time.Minute,
		},
		Labels: map[string]string{
			"org.opencontainers.image.title":    "Understudy",
			"org.opencontainers.image.version":  r.version,
			"org.opencontainers.image.revision": r.commit,
			"org.opencontainers.image.source":   "https://" + modulePath,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
	return c
}

// authorities returns the CAs that browsers trust, which the image uses to verify HTTPS servers.
func authorities() string {
	var all strings.Builder
	for root := range bundle.Roots() {
		_ = pem.Encode(&all, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // a Builder never fails
	}
	return all.String()
}
