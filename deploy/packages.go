package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // a format registers itself
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

// packages builds the Debian and RPM packages that files/package.yaml describes.
func (r *release) packages(b build) error {
	text, err := os.Open("files/package.yaml")
	if err != nil {
		return err
	}
	defer text.Close()
	config, err := nfpm.ParseWithEnvMapping(text, func(name string) string {
		return map[string]string{"ARCH": b.arch, "VERSION": r.version, "BINARY": b.binary, "HELP": r.work}[name]
	})
	if err != nil {
		return err
	}
	config.MTime = r.at
	for _, format := range []string{"deb", "rpm"} {
		if err := r.pack(config, format); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) pack(config nfpm.Config, format string) error {
	packager, err := nfpm.Get(format)
	if err != nil {
		return err
	}
	info, err := config.Get(format)
	if err != nil {
		return err
	}
	info = nfpm.WithDefaults(info)
	f, err := os.Create(filepath.Join(r.dist, packager.ConventionalFileName(info)))
	if err != nil {
		return err
	}
	return errors.Join(packager.Package(info, f), f.Close())
}
