package rabbitconf

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// keyFiles writes public.pem, and private.pem with a private key, and returns their directory.
func keyFiles(t testing.TB) string {
	dir, key := t.TempDir(), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{
		"public.pem":  {Type: "PUBLIC KEY", Bytes: public},
		"private.pem": {Type: "PRIVATE KEY", Bytes: key},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func shown(x *Translation) string {
	var b strings.Builder
	b.WriteString(x.String())
	for _, f := range x.Blockers {
		fmt.Fprintf(&b, "blocker: %s\n  %s\n", f.What, f.Remedy)
	}
	for _, f := range x.Differences {
		fmt.Fprintf(&b, "different: %s\n  %s\n", f.What, f.Remedy)
	}
	return b.String()
}

// Every secret in the test data is the word hunter2, so that a leak is easy to detect.
func TestScripts(t *testing.T) {
	t.Chdir(keyFiles(t))
	datadriven.RunTest(t, script, func(t *testing.T, d *datadriven.TestData) string {
		x := translateText(d.Input)
		if text := shown(x) + fmt.Sprint(x.Lines); strings.Contains(text, "hunter2") || strings.Contains(text, "PRIVATE KEY") {
			t.Errorf("a secret is shown:\n%s", text)
		}
		if has := strings.Contains(string(x.Definitions()), "hunter2"); has != strings.Contains(x.String(), "client_secret") {
			t.Errorf("the definitions must have the client's secret and no other:\n%s", x.Definitions())
		}
		return shown(x)
	})
}

var script, _ = filepath.Abs("testdata/translations.txt")

// testdata/keys.txt has the keys that the schemas of RabbitMQ 4.2's plugins define. A key that is
// added to a working file must change the result, cause a finding, or be declared unnecessary.
func TestNoKeyOfRabbitMQIsDroppedWithoutAnAnswer(t *testing.T) {
	keys, err := os.ReadFile("testdata/keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	const base = "auth_ldap.servers.9 = a\nauth_ldap.dn_lookup_attribute = uid\nauth_ldap.dn_lookup_base = dc=x\n" +
		"auth_oauth2.resource_server_id = a\nauth_oauth2.issuer = https://a\nauth_oauth2.resource_servers.1.id = 1\n" +
		"management.oauth_enabled = true\nmanagement.oauth_client_id = a\n"
	before := translateText(base)
	for key := range strings.FieldsSeq(string(keys)) {
		x := translateText(base + key + " = other\n")
		answer := x.Lines[key]
		changed := shown(x)+string(x.Definitions()) != shown(before)+string(before.Definitions())
		needsPartner := slices.ContainsFunc([]string{"_bind.password", "use_ssl", "use_starttls", ".disabled"}, func(s string) bool {
			return strings.HasSuffix(key, s)
		})
		if answer == "" || (!changed && !needsPartner && !strings.HasPrefix(answer, nothingToSet)) {
			t.Errorf("%s: %q", key, answer)
		}
	}
}

func FuzzEveryLoginKeyIsAnswered(f *testing.F) {
	f.Add("auth_backends.1.authz = ldap\nauth_ldap.servers. = '\nauth_oauth2.resource_servers..id =\nauth_backends.. = x\nauth_oauth2.scope_aliases.\\ = \"")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "signing_keys") || strings.Contains(text, "cacertfile") {
			return // these settings would make the test read arbitrary files
		}
		x := translateText(text)
		if got, want := slices.Sorted(maps.Keys(x.Lines)), slices.Sorted(maps.Keys(x.values)); !slices.Equal(got, want) {
			t.Errorf("answered %q of %q", got, want)
		}
	})
}

func translateText(text string) *Translation { return Translate(rabbitfile.Skim(text).Values(), nil) }
