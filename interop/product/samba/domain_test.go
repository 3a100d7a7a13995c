//go:build interop

package samba

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unicode/utf16"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	base     = "DC=example,DC=test"
	password = "Correct-horse-1" // every account has this password
	bindName = "understudy@example.test"
)

func dnOf(name string) string { return "CN=" + goldap.EscapeDN(name) + ",CN=Users," + base }

// domain is a running domain controller for example.test, whose NetBIOS name is CORP.
type domain struct {
	ca, passwordFile string
	admin            *goldap.Conn
}

const smbConf = `[global]
netbios name = DC
realm = EXAMPLE.TEST
workgroup = CORP
server role = active directory domain controller
server services = ldap
interfaces = 127.0.0.1
bind interfaces only = yes
tls certfile = DIR/cert.pem
tls keyfile = DIR/key.pem
tls cafile =
log file = DIR/log
pid directory = DIR
ncalrpc dir = DIR/rpc
winbindd socket directory = DIR/winbind
ntp signd socket directory = DIR/ntp
posix:eadb = DIR/attributes.tdb
xattr_tdb:file = DIR/xattr.tdb
vfs objects = dfs_samba4 acl_xattr xattr_tdb
`

// startDomain provisions and starts the domain. The test must be in its own network namespace.
func startDomain(t *testing.T) *domain {
	dir := t.TempDir()
	run := func(name string, args ...string) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s (make clients FOR=samba installs it): %v\n%s", name, err, out)
		}
	}
	d := &domain{ca: filepath.Join(dir, "cert.pem"), passwordFile: filepath.Join(dir, "password")}
	must(t, os.WriteFile(d.passwordFile, []byte(password), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "smb.conf"), []byte(strings.ReplaceAll(smbConf, "DIR", dir)), 0o600))
	run("ip", "link", "set", "lo", "up")
	run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=dc",
		"-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem")
	run("samba-tool", "domain", "provision", "--configfile", filepath.Join(dir, "smb.conf"), "--targetdir", dir, "--server-role=dc",
		"--realm=EXAMPLE.TEST", "--domain=CORP", "--dns-backend=NONE", "--host-name=dc", "--host-ip=127.0.0.1", "--adminpass", password)

	var output strings.Builder
	server := exec.Command("/usr/sbin/samba", "--interactive", "--model=single", "--configfile", filepath.Join(dir, "etc", "smb.conf"),
		"--option=old password allowed period=0") // like Windows, Samba otherwise accepts the previous password for an hour
	server.Stdout = &output
	server.Stderr = &output
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
		if t.Failed() {
			t.Logf("samba:\n%s", &output)
		}
	})
	d.connect(t)
	d.addUser(t, "Understudy", "understudy", bindName)
	return d
}

// connect waits for the server, and binds as its administrator.
func (d *domain) connect(t *testing.T) {
	pem, err := os.ReadFile(d.ca)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	must(t, harness.Await(harness.Timeout, func(context.Context) (err error) {
		d.admin, err = goldap.DialURL("ldaps://127.0.0.1", goldap.DialWithTLSConfig(&tls.Config{RootCAs: roots}))
		return err
	}))
	t.Cleanup(func() { _ = d.admin.Close() })
	d.admin.SetTimeout(harness.Timeout)
	must(t, d.admin.Bind("Administrator@example.test", password))
}

// unicodePwd returns a password as Active Directory takes it.
func unicodePwd(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(`"` + text + `"`)) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return string(b)
}

func (d *domain) addUser(t *testing.T, name, account, principal string) {
	t.Helper()
	r := goldap.NewAddRequest(dnOf(name), nil)
	for attribute, value := range map[string]string{
		"objectClass": "user", "sAMAccountName": account, "userPrincipalName": principal,
		"userAccountControl": "512", "unicodePwd": unicodePwd(password),
	} {
		r.Attribute(attribute, []string{value})
	}
	must(t, d.admin.Add(r))
}

func (d *domain) addGroup(t *testing.T, name, member string) {
	t.Helper()
	r := goldap.NewAddRequest(dnOf(name), nil)
	r.Attribute("objectClass", []string{"group"})
	r.Attribute("member", []string{dnOf(member)})
	must(t, d.admin.Add(r))
}

func (d *domain) set(t *testing.T, dn, attribute, value string) {
	t.Helper()
	r := goldap.NewModifyRequest(dn, nil)
	r.Replace(attribute, []string{value})
	if err := d.admin.Modify(r); err != nil {
		t.Fatalf("setting %s of %s: %v", attribute, dn, err)
	}
}
