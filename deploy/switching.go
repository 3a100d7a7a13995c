package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
)

// The user and the volume of RabbitMQ's image.
const (
	rabbitUser = 999
	rabbitHome = "/var/lib/rabbitmq"
)

// rabbitData is in the volume, whether that is mounted at rabbitHome or at its directory mnesia.
const rabbitData = rabbitHome + "/mnesia/understudy"

// switchingImage writes the image that replaces RabbitMQ's: Debian, with RabbitMQ's paths, ports
// and entry point.
func (r *release) switchingImage(b build) error {
	debian, err := r.debianLayer(b.arch)
	if err != nil {
		return err
	}
	image, err := r.withArchive(empty.Image, debian)
	if err != nil {
		return err
	}
	if image, err = r.withLayers(image, r.switchingFiles(b)); err != nil {
		return err
	}
	return r.writeImage(r.file(b, "_rabbitmq-image.tar"), r.version+"-rabbitmq", b, image, v1.Config{
		Entrypoint: []string{"docker-entrypoint.sh"},
		Cmd:        []string{"rabbitmq-server"},
		// No variable sets a listener, because it would override rabbitmq.conf.
		Env: []string{
			"PATH=/opt/rabbitmq/sbin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
			"HOME=" + rabbitHome,
			"LANG=C.UTF-8",
			"RABBITMQ_HOME=/opt/rabbitmq",
			"RABBITMQ_DATA_DIR=" + rabbitHome,
			"UNDERSTUDY_RABBITMQ_CONFIG=true",
			"UNDERSTUDY_DATA=" + rabbitData,
		},
		Volumes:      map[string]struct{}{rabbitHome: {}},
		StopSignal:   "SIGTERM",
		ExposedPorts: map[string]struct{}{"5671/tcp": {}, "5672/tcp": {}, "15671/tcp": {}, "15672/tcp": {}, "15692/tcp": {}},
	})
}

// debianLayer returns a tar archive with Debian's packages.
func (r *release) debianLayer(arch string) ([]byte, error) {
	file := filepath.Join(r.work, "debian.tar")
	cmd := exec.Command("bash", "files/switching/debian.sh", arch, file)
	cmd.Env = append(os.Environ(), fmt.Sprint("SOURCE_DATE_EPOCH=", r.at.Unix()))
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("unpack Debian's packages, which needs apt, dpkg and debian-archive-keyring: %w\n%s", err, out)
	}
	return os.ReadFile(file)
}

// switchingFiles returns the files that the switching image adds to Debian.
func (r *release) switchingFiles(b build) (files []entry) {
	for _, dir := range []string{"etc/rabbitmq/", "etc/rabbitmq/conf.d/", "var/lib/rabbitmq/", "var/log/rabbitmq/"} {
		files = append(files, entry{name: dir, mode: 0o1777, owner: rabbitUser}) // a container may run as any user
	}
	files = append(files, []entry{
		{name: "etc/rabbitmq/conf.d/10-defaults.conf", path: "files/switching/10-defaults.conf", mode: 0o644, owner: rabbitUser},
		{name: "etc/rabbitmq/enabled_plugins", text: "[rabbitmq_management,rabbitmq_prometheus].\n", mode: 0o644, owner: rabbitUser},
		{name: "etc/ssl/certs/ca-certificates.crt", text: authorities(), mode: 0o644},
		// The tools find the node by this file when su or cron has cleared the environment.
		{name: "etc/understudy/understudy.yaml", text: "data: " + rabbitData + "\n", mode: 0o644},
		// An init container of Bitnami's chart includes this script, and copies this directory.
		{name: "opt/bitnami/scripts/liblog.sh", path: "files/switching/liblog.sh", mode: 0o644},
		{name: "opt/bitnami/rabbitmq/plugins/", mode: 0o755},
		// Dockerfiles download plugins into this directory. The node does not read them.
		{name: "opt/rabbitmq/plugins/", mode: 0o755, owner: rabbitUser},
		{name: "plugins", link: "/opt/rabbitmq/plugins", mode: 0o777},
		{name: "usr/bin/understudy", path: b.binary, mode: 0o755},
		{name: "usr/local/bin/apk", path: "files/switching/apk.sh", mode: 0o755},
		{name: "usr/local/bin/docker-entrypoint.sh", path: "files/switching/docker-entrypoint.sh", mode: 0o755},
		{name: "usr/local/bin/rabbitmqadmin", link: "/usr/share/understudy/rabbitmqadmin", mode: 0o777},
		{name: "usr/share/doc/understudy/copyright", path: filepath.Join(r.source, "LICENSE"), mode: 0o644},
	}...)
	for _, dir := range []string{"opt/rabbitmq/sbin", "usr/sbin"} { // su and cron use a PATH without /opt
		files = append(files, programLinks(dir, tools...)...)
		files = append(files, programLinks(dir, "rabbitmq-server")...)
	}
	for _, name := range []string{"rabbitmq-env", "rabbitmq-defaults", "vmware-rabbitmq"} {
		files = append(files, entry{name: "opt/rabbitmq/sbin/" + name, path: "files/switching/unsupported.sh", mode: 0o755})
	}
	return files
}
