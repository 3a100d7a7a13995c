package main

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

// find looks up the full hash and the time of the Git commit to be released.
func (r *release) find(ctx context.Context) error {
	out, err := r.git(ctx, "log", "-1", "--format=%H %cI", r.commit)
	if err != nil {
		return err
	}
	commit, at, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	r.commit = commit
	r.at, err = time.Parse(time.RFC3339, at)
	r.at = r.at.UTC()
	return err
}

func (r *release) git(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", r.source}, args...)...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w: %s", args[0], err, &said)
	}
	return out, nil
}

// build runs `go install` on the module at its version, as any user would.
func (r *release) build(ctx context.Context, systems, archs []string) ([]build, error) {
	if err := r.publish(ctx); err != nil {
		return nil, fmt.Errorf("pack the module: %w", err)
	}
	goenv, err := exec.CommandContext(ctx, "go", "env", "GOMODCACHE", "GOPROXY").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	cache, upstream, _ := strings.Cut(strings.TrimSpace(string(goenv)), "\n")
	var builds []build
	for _, system := range systems {
		for _, arch := range archs {
			builds = append(builds, build{os: system, arch: arch, binary: r.installed(system, arch)})
		}
	}
	for _, b := range builds {
		cmd := exec.CommandContext(ctx, "go", "install", "-trimpath", "-ldflags=-s -w", programPath+"@v"+r.version)
		cmd.Dir = r.work
		cmd.Stderr = os.Stderr
		cmd.Env = append(os.Environ(), "GOPATH="+filepath.Join(r.work, "go"), "GOMODCACHE="+filepath.Join(r.work, "modules"), "GOBIN=",
			"GOPROXY=file://"+r.proxy+",file://"+filepath.Join(cache, "cache", "download")+","+upstream,
			"GOSUMDB=off", "GOFLAGS=", "GOWORK=off", "CGO_ENABLED=0", "GOOS="+b.os, "GOARCH="+b.arch)
		if err := cmd.Run(); err != nil {
			return nil, fmt.Errorf("go install for %s/%s: %w", b.os, b.arch, err)
		}
		if err := r.check(ctx, b); err != nil {
			return nil, err
		}
	}
	return builds, nil
}

// installed returns the path at which `go install` leaves a binary.
func (r *release) installed(system, arch string) string {
	if system == runtime.GOOS && arch == runtime.GOARCH {
		return filepath.Join(r.work, "go", "bin", program)
	}
	return filepath.Join(r.work, "go", "bin", system+"_"+arch, program)
}

// publish writes the module at its version in the layout of a Go module proxy.
func (r *release) publish(ctx context.Context) error {
	dir := filepath.Join(r.proxy, filepath.FromSlash(modulePath), "@v")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	v := module.Version{Path: modulePath, Version: "v" + r.version}
	mod, err := r.git(ctx, "show", r.commit+":go.mod")
	if err != nil {
		return err
	}
	info, err := json.Marshal(map[string]any{"Version": v.Version, "Time": r.at})
	if err != nil {
		return err
	}
	// CreateFromVCS does not recognize a linked worktree, so it gets the main one, which has the same commits.
	gitDir, err := r.git(ctx, "rev-parse", "--path-format=absolute", "--git-common-dir")
	if err != nil {
		return err
	}
	repository := filepath.Dir(strings.TrimSpace(string(gitDir)))
	packed, err := os.Create(filepath.Join(dir, v.Version+".zip"))
	if err != nil {
		return err
	}
	return errors.Join(
		zip.CreateFromVCS(packed, v, repository, r.commit, ""), packed.Close(),
		os.WriteFile(filepath.Join(dir, v.Version+".mod"), mod, 0o644),
		os.WriteFile(filepath.Join(dir, v.Version+".info"), info, 0o644),
		os.WriteFile(filepath.Join(dir, "list"), []byte(v.Version+"\n"), 0o644))
}

// check compares the modules in a program with go.sum, which `go install` does not read.
func (r *release) check(ctx context.Context, b build) error {
	info, err := buildinfo.ReadFile(b.binary)
	if err != nil {
		return err
	}
	sums, err := r.git(ctx, "show", r.commit+":go.sum")
	if err != nil {
		return err
	}
	for _, m := range info.Deps {
		if !strings.Contains("\n"+string(sums), "\n"+m.Path+" "+m.Version+" "+m.Sum+"\n") {
			return fmt.Errorf("the checksum of %s %s differs from go.sum: check GOPROXY and the module cache", m.Path, m.Version)
		}
	}
	return nil
}

// removeAll removes a directory that holds a module cache, which Go makes read-only.
func removeAll(dir string) error {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			err = os.Chmod(path, 0o755)
		}
		return err
	})
	return errors.Join(err, os.RemoveAll(dir))
}
