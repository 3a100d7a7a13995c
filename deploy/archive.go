package main

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/CycloneDX/cyclonedx-gomod/pkg/generate/bin"
	"github.com/rs/zerolog"
)

// entry is a file of an archive or a layer; a directory if it has no path, text or link.
type entry struct {
	name  string
	path  string // file with the content, unless text is set
	text  string
	link  string // the target of a symbolic link
	mode  int64
	owner int
}

// archive writes the binary and its licence; for Linux also the settings, unit and compose files.
func (r *release) archive(b build) error {
	folder := strings.TrimSuffix(filepath.Base(r.file(b, "")), ".tar.gz")
	f, err := os.Create(r.file(b, ".tar.gz"))
	if err != nil {
		return err
	}
	entries := []entry{
		{name: folder + "/" + program, path: b.binary, mode: 0o755},
		{name: folder + "/LICENSE", path: filepath.Join(r.source, "LICENSE"), mode: 0o644},
	}
	if b.os == "linux" {
		for _, name := range []string{
			program + ".yaml", program + ".service", "compose.yaml", "compose.standby.yaml", "compose.witness.yaml",
			"compose.protocols.yaml", "compose.sidecar.yaml", "sidecar-pod.yaml", "sidecar.env", program + "-sidecar.service",
			"prometheus.yml",
		} {
			entries = append(entries, entry{name: folder + "/" + name, path: "files/" + name, mode: 0o644})
		}
	}
	packed := gzip.NewWriter(f)
	return errors.Join(r.tar(packed, entries), packed.Close(), f.Close())
}

func (r *release) tar(out io.Writer, entries []entry) error {
	w := tar.NewWriter(out)
	for _, e := range entries {
		text := []byte(e.text)
		h := &tar.Header{
			Name:     e.name,
			Mode:     e.mode,
			Uid:      e.owner,
			Gid:      e.owner,
			ModTime:  r.at,
			Typeflag: tar.TypeReg,
			Format:   tar.FormatPAX,
		}
		switch {
		case e.path != "":
			var err error
			if text, err = os.ReadFile(e.path); err != nil {
				return err
			}
		case e.link != "":
			h.Typeflag = tar.TypeSymlink
			h.Linkname = e.link
		case e.text == "":
			h.Typeflag = tar.TypeDir
		}
		h.Size = int64(len(text))
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if _, err := w.Write(text); err != nil {
			return err
		}
	}
	return w.Close()
}

// bom lists the modules of the program, in CycloneDX.
func (r *release) bom(b build) error {
	g, err := bin.NewGenerator(b.binary, bin.WithLogger(zerolog.Nop()), bin.WithIncludeStdlib(true))
	if err != nil {
		return err
	}
	list, err := g.Generate()
	if err != nil {
		return err
	}
	f, err := os.Create(r.file(b, ".cdx.json"))
	if err != nil {
		return err
	}
	return errors.Join(cyclonedx.NewBOMEncoder(f, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(list), f.Close())
}

// sums writes the checksums of all files, for sha256sum -c.
func (r *release) sums() error {
	files, err := filepath.Glob(filepath.Join(r.dist, "*"))
	if err != nil {
		return err
	}
	var lines strings.Builder
	for _, path := range files {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		sum := sha256.New()
		_, err = io.Copy(sum, f)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		fmt.Fprintf(&lines, "%x  %s\n", sum.Sum(nil), filepath.Base(path))
	}
	return os.WriteFile(filepath.Join(r.dist, "SHA256SUMS"), []byte(lines.String()), 0o644)
}
