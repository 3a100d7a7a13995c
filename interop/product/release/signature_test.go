package release

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAnUnchangedSignedReleaseIsVerified(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	const signed = `
keys() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ../key; openssl pkey -in ../key -pubout -out ../pub; }
target() { make -s -C "$0" "$1" KEY="$PWD/../$2" DIST="$PWD"; }
mkdir 'a release'
cd 'a release'
echo a >a.deb
echo b >b.rpm
sha256sum a.deb b.rpm >SHA256SUMS
keys
target sign key
`
	for _, c := range []struct {
		change, says string
		valid        bool
	}{
		{"", "files checked: 2", true},
		{"rm b.rpm", "files checked: 1", true},
		{"target sign pub || true", "must be a private", true},
		{"openssl dgst -sha256 -verify ../pub -signature SHA256SUMS.sig SHA256SUMS", "Verified OK", true},
		{"echo x >>a.deb", "verify: a.deb has changed", false},
		{"echo x >>a.deb; target sign key", "sign: a.deb has changed", false},
		{"cp a.deb b.rpm", "b.rpm has changed", false},
		{"touch .extra", "not a file of the release", false},
		{"echo x >>a.deb; sha256sum a.deb b.rpm >SHA256SUMS", "does not match", false},
		{"keys", "does not match", false},
		{": >SHA256SUMS.sig", "does not match", false},
		{"rm SHA256SUMS.sig", "not signed", false},
		{"rm a.deb b.rpm", "has no file", false},
	} {
		cmd := exec.Command("bash", "-ec", signed+c.change+"\ntarget verify pub", root)
		cmd.Dir = t.TempDir()
		if out, err := cmd.CombinedOutput(); (err == nil) != c.valid || !strings.Contains(string(out), c.says) {
			t.Errorf("after %q: %v, want %q:\n%s", c.change, err, c.says, out)
		}
	}
}
