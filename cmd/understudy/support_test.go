package main

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/bundle"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// collectBundle runs support-bundle, and returns the files by their paths below the top directory.
func collectBundle(t *testing.T, s *server, args ...string) map[string]string {
	t.Helper()
	compressed, err := gzip.NewReader(strings.NewReader(s.prints(0,
		"", append([]string{"support-bundle", "-o", "-", "--profile-seconds", "0"}, args...)...)))
	succeeds(t, err)
	files := map[string]string{}
	for archive := tar.NewReader(compressed); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		succeeds(t, err)
		data, err := io.ReadAll(archive)
		succeeds(t, err)
		_, path, _ := strings.Cut(header.Name, "/")
		files[path] = string(data)
	}
}

// wantContents checks the nodes that are in a bundle and those that are missing, and that the list
// of contents agrees with the archive.
func wantContents(t *testing.T, files map[string]string, want string) {
	t.Helper()
	var contents bundle.Contents
	succeeds(t, json.Unmarshal([]byte(files["contents.json"]), &contents))
	var got []string
	listed := 2
	for _, n := range contents.Nodes {
		got = append(got, n.Directory)
		listed += len(n.Files)
		if !strings.Contains(files[n.Directory+"/log.txt"], "starting") || !strings.Contains(files[n.Directory+"/status.json"], "quorum") {
			t.Errorf("%s has no log or no status", n.Directory)
		}
	}
	for _, m := range contents.Missing {
		if !strings.HasSuffix(m.Part, "/queues.json") { // it may need a quorum
			got = append(got, "no "+m.Part)
		}
	}
	if strings.Join(got, ", ") != want || listed != len(files) {
		t.Errorf("want %s in the %d files:\n%s", want, len(files), files["contents.txt"])
	}
}

func TestABundleHasBothSitesAndNeedsNoQuorum(t *testing.T) {
	t.Parallel()
	links := loopback.Addresses(t, 3)
	first := serveNode(t, "--link", links[0])
	second := serveNode(t, "--link", links[1], "--node-id", "2", "--join", first.admin)
	nodetest.Eventually(t, "node 2 votes", func() bool { return first.api().Post("/api/cluster/members/2/promote", nil) == nil })
	var invitation api.Invitation
	body, err := first.api().Do(http.MethodPost, "/api/link/invitations", api.NewInvitation{})
	succeeds(t, errors.Join(err, json.Unmarshal(body, &invitation)))
	standby := serveNode(t, "--link", links[2], "--pair-file", saved(t, invitation.Invitation))
	nodetest.Eventually(t, "the sites reach each other", func() bool {
		_, there := first.api().Get("/api/support/paired/1")
		_, back := standby.api().Get("/api/support/paired/2")
		return there == nil && back == nil
	})
	files := collectBundle(t, first, "--also", standby.admin)
	wantContents(t, files, "site-1/node-1, site-1/node-2, site-2/node-1")
	wantNoSecret(t, files, invitation.Invitation[len(invitation.Invitation)/2:][:24])

	// Node 1 starts again alone, so its process never has a quorum.
	for _, s := range []*server{second, first} {
		s.signal(syscall.SIGKILL)
		s.exit()
	}
	wantContents(t, collectBundle(t, standby), "site-1/node-1, no site-2/node-1, no site-2/node-2")
	path := filepath.Join(t.TempDir(), "bundle")
	first.prints(1, "is the node running?", "support-bundle", "-o", path)
	first.cmd = program(t, first.cmd.Args[1:]...)
	succeeds(t, first.cmd.Start())
	nodetest.Eventually(t, "node 1 accepts a login", func() bool {
		_, err := first.api().Get("/api/support")
		return err == nil
	})
	wantContents(t, collectBundle(t, first), "site-1/node-1, site-2/node-1, no site-1/node-2")
	first.prints(0, "node 2 is not connected", "support-bundle", "-o", path,
		"--profile-seconds", "0", "--data", first.data, "--user", "no:login")
	first.prints(1, "file exists", "support-bundle", "-o", path)
}

func (s *server) api() *adminclient.Client {
	return &adminclient.Client{URL: s.admin, User: "guest:guest"}
}
