package deployment

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// ownAuthority returns a directory with a new CA and its certificates for the described hosts, and the line that names it.
func ownAuthority(t *testing.T) (dir, line string) {
	t.Helper()
	issued, _ := rewrite(t, t.TempDir(), described)
	dir = t.TempDir()
	files := map[string]string{"ca.crt": issued["ca.crt"]}
	for _, host := range []string{"a1", "a2", "a3", "b1"} {
		files[host+".crt"], files[host+".key"] = issued["hosts/"+host+"/tls.crt"], issued["hosts/"+host+"/tls.key"]
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir, "certificates: " + dir + "\n"
}

func TestEveryKindOfCAChangesOnlyByItsRotation(t *testing.T) {
	_, first := ownAuthority(t)
	_, second := ownAuthority(t)
	dir, from := t.TempDir(), described
	before, _ := rewrite(t, dir, from)
	for _, to := range []string{described, described + first, described + second, described} {
		original := before
		step := func(text string) {
			t.Helper()
			after, _ := rewrite(t, dir, text)
			wantCompatible(t, before, after)
			wantCompatible(t, after, before)
			before = after
		}
		wantNoShortcut := func(text string) {
			t.Helper()
			if from != to {
				wantRefusal(t, dir, text, "certificates")
			}
		}
		wantNoShortcut(to)
		step(to + "rotate: {ca: add}")
		wantNoShortcut(to)
		wantNoShortcut(from + "rotate: {ca: use}")
		step(from)
		if before["sidecar/ca.crt"] != original["sidecar/ca.crt"] {
			t.Errorf("an abandoned rotation has changed the CA of\n%s", from)
		}
		for _, line := range []string{"rotate: {ca: add}", "rotate: {ca: add}", "rotate: {ca: use}", ""} {
			step(to + line)
		}
		wantNoShortcut(from)
		for _, name := range []string{"sidecar/ca.crt", "hosts/a1/tls.key"} {
			if strings.Contains(before[name], original[name]) {
				t.Errorf("%s has outlasted the change to\n%s", name, to)
			}
		}
		from = to
	}
}

func TestTheOperatorsCertificatesAreCheckedAndUsed(t *testing.T) {
	own, line := ownAuthority(t)
	dir := t.TempDir()
	files, _ := rewrite(t, dir, described+line)
	if files["hosts/b1/tls.crt"] != filesIn(t, own)["b1.crt"] || verify(files, "hosts/b1", "b1", today) != nil {
		t.Error("the host lacks the operator's certificate")
	}
	wantRefusal(t, dir, described+line+"rotate: {ca: add}", "put the new one there")
	for _, kind := range []string{".crt", ".key"} {
		if err := os.WriteFile(filepath.Join(own, "b1"+kind), []byte(files["hosts/a1/tls"+kind]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	wantRefusal(t, dir, described+line, "valid for a1, not b1")
}
