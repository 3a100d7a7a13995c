package cli

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/understudy-mq/understudy/internal/loopback"
)

// variant is one way in which an editor, a shell or a person changes a file.
type variant struct {
	save func(clean string) string

	// cause is part of the expected error message if this way of saving a password file changes the
	// password. Every other kind of file must work as if it were unchanged.
	cause string
}

func lineEnds(end string) func(string) string {
	return func(text string) string { return strings.ReplaceAll(text, "\n", end) }
}

func inUTF16(order binary.AppendByteOrder) func(string) string {
	return func(text string) string {
		var raw []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + lineEnds("\r\n")(text))) {
			raw = order.AppendUint16(raw, unit)
		}
		return string(raw)
	}
}

var variants = map[string]variant{
	"CRLF and mark":   {save: func(text string) string { return "\ufeff" + lineEnds("\r\n")(text) }},
	"CR":              {save: lineEnds("\r")},
	"UTF-16LE":        {save: inUTF16(binary.LittleEndian)},
	"UTF-16BE":        {save: inUTF16(binary.BigEndian)},
	"no last end":     {save: func(text string) string { return strings.TrimSuffix(text, "\n") }},
	"blank lines":     {save: func(text string) string { return text + "\n  \n\n" }},
	"trailing blanks": {save: lineEnds(" \t\n"), cause: "trailing space"},
	"comments":        {save: func(text string) string { return "# from the wiki\n" + text + "# end\n" }, cause: "comment"},
}

// fileSettings says which kind of file each setting names.
var fileSettings = map[string]string{
	"default-pass-file":       "password",
	"load-definitions":        "definitions",
	"link-token-file":         "token",
	"link-serve-token-file":   "token",
	"link-fence-token-file":   "fence",
	"tls-cert":                "cert",
	"tls-key":                 "key",
	"tls-ca":                  "cert",
	"web-tls-cert":            "cert",
	"web-tls-key":             "key",
	"admin-tls-cert":          "cert",
	"admin-tls-key":           "key",
	"metrics-tls-cert":        "cert",
	"metrics-tls-key":         "key",
	"admin-ca":                "cert",
	"peer-secret-file":        "password",
	"peer-tls-cert":           "cert",
	"peer-tls-key":            "key",
	"peer-tls-ca":             "cert",
	"link-tls-cert":           "cert",
	"link-tls-key":            "key",
	"link-tls-ca":             "cert",
	"witness-token-file":      "token",
	"witness-tls-cert":        "cert",
	"witness-tls-key":         "key",
	"witness-tls-ca":          "cert",
	"ldap-bind-password-file": "password",
	"ldap-tls-cert":           "cert",
	"ldap-tls-key":            "key",
	"ldap-tls-ca":             "cert",
	"auth-http-tls-cert":      "cert",
	"auth-http-tls-key":       "key",
	"auth-http-tls-ca":        "cert",
	"encryption-key-file":     "master keys",
}

// untriedFiles are the settings that the node of this test cannot use. An invitation is generated, not edited. The others
// need a declared deployment, which excludes this node's settings for replication.
var untriedFiles = []string{"pair-file", "sites-secret-file", "backup-s3-ca", "backup-s3-credentials-file", "restore-identity-file"}

const password = "pä ss#1"

func cleanFiles(t *testing.T) map[string]string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	self := &x509.Certificate{
		NotAfter:              time.Now().AddDate(1, 0, 0),
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	self.Subject.CommonName = "test"
	cert, err := x509.CreateCertificate(rand.Reader, self, self, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	return map[string]string{
		"password":    password + "\n",
		"token":       "the-token-that-may-read\n",
		"fence":       "the-token-that-may-fence\n",
		"definitions": definitionsOf("büro"),
		"master keys": strings.Repeat("0123456789abcdef", 4) + "\n",
		"cert":        string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		"key":         string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})),
	}
}

func TestEverySettingThatNamesAFileHasItsKind(t *testing.T) {
	printed := environment{}.ok(t, "serve", "--print-config")
	for _, m := range regexp.MustCompile(`(?m)^(\S+-(file|cert|key|ca|definitions)): ?(.*)`).FindAllStringSubmatch(printed, -1) {
		isSwitch := m[3] == "false"
		if fileSettings[m[1]] == "" && !isSwitch && !slices.Contains(untriedFiles, m[1]) {
			t.Errorf("%s is missing in fileSettings", m[1])
		}
	}
}

// For each way in which an editor may alter a file, the test starts one node with all its files
// saved that way, and runs the subcommands that read files. A secret is always checked against its
// clean form, so that equal damage cannot match.
func TestFilesAsPeopleSaveThemGiveTheCleanResultOrNameTheCause(t *testing.T) {
	t.Parallel()
	clean := cleanFiles(t)
	for name, v := range variants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			saved := map[string]string{}
			for kind, text := range clean {
				saved[kind] = write(t, kind, v.save(text))
			}
			if v.cause != "" {
				_, log := serve(t, "--config", write(t, "settings", settings(t, saved, loopback.Addresses(t, 6))))
				matches(t, log, "default-pass-file.*"+v.cause)
				saved["password"] = write(t, "password", clean["password"])
			}
			addresses := loopback.Addresses(t, 6)
			text := settings(t, saved, addresses)
			printed := func(text string) string {
				return environment{}.ok(t, "serve", "--print-config", "--config", write(t, "settings", text))
			}
			if got, want := printed(v.save(text)), printed(text); got != want {
				t.Errorf("the settings are\n%s\nwant\n%s", got, want)
			}
			if ready, log := serve(t, "--config", write(t, "settings", v.save(text))); !ready {
				t.Fatal(log)
			}
			e := environment{
				"UNDERSTUDY_ADMIN_URL=https://" + addresses[0], "UNDERSTUDY_ADMIN_CA=" + saved["cert"], "UNDERSTUDY_USER=admin:" + password,
			}
			matches(t, e.ok(t, "definitions", "import", saved["definitions"]), `0 created, 0 changed, 5 unchanged`)
			matches(t, e.ok(t, "queues", "list"), `^büro all`)
			for _, token := range []string{saved["token"], write(t, "token", clean["token"]), write(t, "fence", clean["fence"])} {
				e.ok(t, "backup", "run", "--source", addresses[1], "--to", t.TempDir(), "--link-token-file", token,
					"--link-tls-ca", saved["cert"], "--link-tls-cert", saved["cert"], "--link-tls-key", saved["key"])
			}
			add := e.command(t, "users", "add", "ops", "-", "management")
			add.Stdin = strings.NewReader(v.save(clean["password"]))
			if out, err := add.CombinedOutput(); err == nil {
				e.ok(t, "queues", "list", "--user", "ops:"+password)
			} else if v.cause == "" || !strings.Contains(string(out), v.cause) {
				t.Errorf("a password on standard input: %s", out)
			}
		})
	}
}

// settings returns a settings file. The first two addresses are the admin port and the link port.
func settings(t *testing.T, files map[string]string, addresses []string) string {
	text := fmt.Sprintf("data: %s\ngroups: 1\ndisk-free-min: 0\ndefault-user: admin\nloopback-users:\n  - jürgen\n",
		filepath.Join(t.TempDir(), "data"))
	for i, key := range []string{"admin", "link", "amqp", "amqps", "peer", "web-mqtts"} {
		text += key + ": " + addresses[i] + "\n"
	}
	text += "witness: consul://" + addresses[1] + "/mq\n"                       // never answers, so clients are refused
	text += "ldap-servers: ldaps://" + addresses[1] + "\nldap-bind-dn: cn=mq\n" // unused without rules
	for _, question := range []string{"user", "vhost", "resource"} {            // unused for local users
		text += "auth-http-" + question + "-path: https://" + addresses[1] + "\n"
	}
	for key, kind := range fileSettings {
		text += key + ": " + files[kind] + "\n"
	}
	return text
}

// serve starts a node, and returns its log once it is ready or has exited.
func serve(t *testing.T, args ...string) (ready bool, log string) {
	cmd := environment{}.command(t, append([]string{"serve"}, args...)...)
	stderr, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer stderr.Close()
	cmd.Stderr = stderr
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	text, err := os.ReadFile(stderr.Name())
	must(t, err)
	return strings.HasPrefix(line, "ready"), string(text)
}
