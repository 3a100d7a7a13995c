package deployment

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const unprotected = "witness: none\nbackup-to: none\n"

func wantRefusal(t *testing.T, dir, text, want string) {
	t.Helper()
	describe(t, dir, text)
	if _, err := Prepare(dir, Description{}, today); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("want an error with %q, got %v for\n%s", want, err, text)
	}
}

func TestARemovedHostIsAFormerHostUntilItIsLost(t *testing.T) {
	for kind, settings := range map[string]string{"": "hosts/c/understudy.yaml", "kubernetes: true\n": "north/values.yaml"} {
		dir, rest := t.TempDir(), kind+unprotected+"settings: {restore-from: /backups}\n"
		rewrite(t, dir, rest+"sites: {east: a, west: b}")
		if err := os.RemoveAll(filepath.Join(dir, "hosts")); err != nil {
			t.Fatal(err)
		}
		wantRefusal(t, dir, rest+"sites: {east: c, west: d}", "no present host stays")
		wantRefusal(t, dir, rest+"sites: {north: c}\nlost: [a]", "lost: [b]")
		for _, step := range []struct{ text, former string }{
			{"sites: {east: a, west: b, north: c}", ""},
			{"sites: {north: c}", "a,b"},
			{"sites: {north: c, west: b}", "a"},
			{"sites: {north: c, west: d}\nlost: [a]", "b"},
			{"sites: {north: c, south: a}\nlost: [b, d]", ""},
		} {
			files, _ := rewrite(t, dir, rest+step.text)
			_, former, _ := strings.Cut(files[settings], "former-hosts: ")
			if former, _, _ = strings.Cut(former, "\n"); former != step.former {
				t.Errorf("after %q, the former hosts are %q", kind+step.text, former)
			}
		}
		rewrite(t, dir, rest+"sites: {east: e}\nlost: [a, c]")
	}
}

func TestARemovedSiteOnKubernetesIsStopped(t *testing.T) {
	dir, rest := t.TempDir(), "kubernetes: true\n"+unprotected
	rewrite(t, dir, rest+"sites: {east: a, west: b}")
	files, changes := rewrite(t, dir, rest+"sites: {east: a}")
	if !slices.Contains(changes, "west stop [b]") || files["west/values.yaml"] != "" {
		t.Errorf("the changes are %q, and the site has the values\n%s", changes, files["west/values.yaml"])
	}
}
