package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

var chartVersion = regexp.MustCompile(`(?m)^version: .*$`)

// chart writes the Helm chart as `helm package` does, with the release's version and with copies in place of links.
func (r *release) chart() error {
	var entries []entry
	err := fs.WalkDir(os.DirFS("chart"), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && name != "Chart.yaml" {
			entries = append(entries, entry{name: program + "/" + name, path: filepath.Join("chart", name), mode: 0o644})
		}
		return err
	})
	if err != nil {
		return err
	}
	about, err := os.ReadFile("chart/Chart.yaml")
	if err != nil {
		return err
	}
	text := chartVersion.ReplaceAllLiteralString(string(about), fmt.Sprintf("version: %s\nappVersion: %[1]q", r.version))
	entries = append([]entry{{name: program + "/Chart.yaml", text: text, mode: 0o644}}, entries...)
	f, err := os.Create(filepath.Join(r.dist, program+"-"+r.version+".tgz"))
	if err != nil {
		return err
	}
	packed := gzip.NewWriter(f)
	return errors.Join(r.tar(packed, entries), packed.Close(), f.Close())
}

// monitoring writes the alerts for Prometheus and the dashboard for Grafana.
func (r *release) monitoring() error {
	for _, name := range []string{"alerts.yaml", "dashboard.json"} {
		text, err := os.ReadFile(filepath.Join("monitoring", name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(r.dist, program+"_"+r.version+"_"+name), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
