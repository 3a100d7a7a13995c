package slapd

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The fixed parts of every test directory.
const (
	Base         = "dc=example,dc=org"
	People       = "ou=people," + Base
	Groups       = "ou=groups," + Base
	BindDN       = "cn=understudy," + Base // the only account that may read
	BindPassword = "password of the bind account"
)

// Server is Debian's OpenLDAP server with its own files and loopback ports. It ends with the test.
type Server struct {
	URL, LDAPS   string // URL also offers StartTLS
	CA, Key      string // PEM files: the certificate for 127.0.0.1, which is its own CA, and its key
	PasswordFile string // holds the password of BindDN

	t   testing.TB
	dir string
	cmd *exec.Cmd
}

const conf = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile DIR/cert.pem
TLSCertificateKeyFile DIR/key.pem
allow bind_anon_dn
sizelimit unlimited
threads 4
sortvals member
database mdb
dbnosync
maxsize 268435456
directory DIR
suffix "` + Base + `"
rootdn "cn=root,` + Base + `"
rootpw root
index objectClass,uid,member eq
access to attrs=userPassword by * auth
access to * by dn="` + BindDN + `" read by * auth
`

const fixedEntries = "dn: " + Base + "\nobjectClass: domain\ndc: example\n\n" +
	"dn: " + People + "\nobjectClass: organizationalUnit\nou: people\n\n" +
	"dn: " + Groups + "\nobjectClass: organizationalUnit\nou: groups\n\n" +
	"dn: " + BindDN + "\nobjectClass: person\ncn: understudy\nsn: understudy\nuserPassword: " + BindPassword + "\n\n"

// PersonDN returns the DN of a user whose name needs no escapes.
func PersonDN(name string) string { return "uid=" + name + "," + People }

// GroupDN returns the DN of a group whose name needs no escapes.
func GroupDN(name string) string { return "cn=" + name + "," + Groups }

// Person returns the LDIF of a user.
func Person(name, password string) string {
	return fmt.Sprintf("dn: %s\nobjectClass: inetOrgPerson\nuid: %s\ncn: %[2]s\nsn: %[2]s\nmail: %[2]s@example.org\nuserPassword: %s\n\n", PersonDN(name), name, password)
}

// Group returns the LDIF of a group with the DNs of its members.
func Group(name string, members ...string) string {
	return fmt.Sprintf("dn: %s\nobjectClass: groupOfNames\ncn: %s\nmember: %s\n\n",
		GroupDN(name), name, strings.Join(append(members, "cn=nobody"), "\nmember: "))
}

// Start starts a directory with the entries, which are LDIF. Like Active Directory, it treats
// a bind with a DN and an empty password as a successful anonymous one.
func Start(t testing.TB, entries ...string) *Server {
	t.Helper()
	dir := t.TempDir()
	addresses := loopback.Addresses(t, 2)
	s := &Server{
		URL: "ldap://" + addresses[0], LDAPS: "ldaps://" + addresses[1], t: t, dir: dir,
		CA: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), PasswordFile: filepath.Join(dir, "password"),
	}
	for name, text := range map[string]string{"slapd.conf": strings.ReplaceAll(conf, "DIR", dir), "password": BindPassword + "\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.run("", "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
		"-subj", "/CN=slapd", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem")
	s.run(fixedEntries+strings.Join(entries, ""), "/usr/sbin/slapadd", "-q", "-f", "slapd.conf")
	t.Cleanup(s.Stop)
	s.Start()
	return s
}

func (s *Server) run(input, name string, args ...string) {
	s.t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = s.dir
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s (make clients installs it): %v\n%s", name, err, out)
	}
}

// Start starts the server after Stop, and waits until it listens.
func (s *Server) Start() {
	s.t.Helper()
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		s.t.Fatal(err)
	}
	defer log.Close()
	s.cmd = exec.Command("/usr/sbin/slapd", "-f", filepath.Join(s.dir, "slapd.conf"), "-h", s.URL+" "+s.LDAPS, "-d", "stats")
	s.cmd.Stderr = log
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	err = harness.Await(harness.Timeout, func(context.Context) error {
		c, err := net.Dial("tcp", strings.TrimPrefix(s.LDAPS, "ldaps://"))
		if err == nil {
			err = c.Close()
		}
		return err
	})
	if err != nil {
		s.t.Fatalf("slapd does not listen: %v\n%s", err, s.Log())
	}
}

// Stop kills the server, if it runs.
func (s *Server) Stop() {
	if s.cmd != nil && s.cmd.Process != nil {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
	}
	s.cmd = nil
}

// Args returns the arguments of serve for a node that searches as the bind account, over TLS.
func (s *Server) Args(servers ...string) []string {
	return []string{
		"--ldap-servers", strings.Join(servers, ","), "--ldap-tls-ca", s.CA, "--ldap-bind-dn",
		BindDN, "--ldap-bind-password-file", s.PasswordFile,
	}
}

// Modify applies changes in LDIF. An entry without a changetype is added.
func (s *Server) Modify(ldif string) {
	s.t.Helper()
	s.run(ldif, "ldapmodify", "-a", "-x", "-H", s.URL, "-D", "cn=root,"+Base, "-w", "root")
}

// Log returns the server's log, which has a line for each request before it is answered.
func (s *Server) Log() string {
	text, _ := os.ReadFile(filepath.Join(s.dir, "log"))
	return string(text)
}
