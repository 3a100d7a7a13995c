package deployment

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var today = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func pair() Description {
	return Description{
		Sites:   []string{"east=10.0.0.1, A2.example.com,fd00::3", "west=b1,b2,b3"},
		Witness: "etcd://10.0.2.1:2379/mq", BackupTo: "s3://backups/mq", Namespace: "apps",
	}
}

func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if info, err := e.Info(); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("others can read %s (error: %v)", name, err)
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func tryWrite(dir string, d Description, now time.Time) error {
	p, err := Prepare(dir, d, now)
	if err != nil {
		return err
	}
	return p.Write()
}

func write(t *testing.T, dir string, d Description, now time.Time) map[string]string {
	t.Helper()
	if err := tryWrite(dir, d, now); err != nil {
		t.Fatal(err)
	}
	return filesIn(t, dir)
}

func verify(files map[string]string, dir, name string, now time.Time) error {
	own, err := tls.X509KeyPair([]byte(files[dir+"/tls.crt"]), []byte(files[dir+"/tls.key"]))
	if err == nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(files["sidecar/ca.crt"]))
		_, err = own.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: now})
	}
	return err
}

func TestEachCertificateIsValidForItsOwnHostOnly(t *testing.T) {
	files := write(t, t.TempDir(), pair(), today)
	hosts := []string{"10.0.0.1", "a2.example.com", "fd00::3", "b1"}
	for _, host := range hosts {
		for _, name := range hosts {
			if err := verify(files, "hosts/"+host, name, today); (err == nil) != (name == host) {
				t.Errorf("the certificate of %s, for %s: %v", host, name, err)
			}
		}
	}
	for name, text := range files {
		if text == files["ca.key"] && name != "ca.key" {
			t.Errorf("%s has the CA's key", name)
		}
	}
}

// Python 3.13 verifies with OpenSSL's X509_V_FLAG_X509_STRICT, which requires these parts of RFC 5280.
func TestTheCertificatesPassAStrictVerification(t *testing.T) {
	files := write(t, t.TempDir(), pair(), today)
	parse := func(name string) *x509.Certificate {
		c, err := tls.X509KeyPair([]byte(files[name+".crt"]), []byte(files[name+".key"]))
		if err != nil {
			t.Fatal(err)
		}
		return c.Leaf
	}
	ca, node := parse("ca"), parse("hosts/b1/tls")
	criticalConstraints := func(e pkix.Extension) bool { return e.Id.String() == "2.5.29.19" && e.Critical }
	for rule, holds := range map[string]bool{
		"the CA's basic constraints are critical": ca.IsCA && slices.ContainsFunc(ca.Extensions, criticalConstraints),
		"the CA's key may sign certificates":      ca.KeyUsage&x509.KeyUsageCertSign != 0,
		"the CA has a key identifier":             len(ca.SubjectKeyId) > 0,
		"the node names that identifier":          bytes.Equal(node.AuthorityKeyId, ca.SubjectKeyId),
		"the node's key may not sign them":        !node.IsCA && node.KeyUsage == x509.KeyUsageDigitalSignature,
		"the node is a server":                    slices.Contains(node.ExtKeyUsage, x509.ExtKeyUsageServerAuth),
		"the node has an alternative name":        len(node.DNSNames) > 0,
		"both have subjects":                      len(ca.Subject.Names) > 0 && len(node.Subject.Names) > 0,
	} {
		if !holds {
			t.Errorf("it is not true that %s", rule)
		}
	}
}

func TestWritingAgainRenewsAndAddsButKeepsSecretsAndIDs(t *testing.T) {
	dir, d, later := t.TempDir(), pair(), today.AddDate(3, 0, 0)
	before := write(t, dir, d, today)
	d.Sites[1] = "west=b4,b3,b1"
	after := write(t, dir, d, later)
	for name, text := range before {
		changes := strings.HasSuffix(name, "tls.crt") || strings.Contains(name+text, "b2")
		if after[name] != text && !changes {
			t.Errorf("%s has changed", name)
		}
	}
	for host, id := range map[string]string{"b1": "1", "b3": "3", "b4": "4"} {
		if err := verify(after, "hosts/"+host, host, later); err != nil {
			t.Error(err)
		}
		if settings := after["hosts/"+host+"/understudy.yaml"]; !strings.Contains(settings, "node-id: "+id+"\n") {
			t.Errorf("%s has the settings\n%s", host, settings)
		}
	}
}

func TestPrometheusKeepsAPasswordThatNoHostGets(t *testing.T) {
	dir, name := t.TempDir(), "prometheus/"+MonitoringPassword
	password := write(t, dir, pair(), today)[name]
	for other, text := range write(t, dir, pair(), today) {
		if strings.Contains(text, strings.TrimSpace(password)) != (other == name) {
			t.Errorf("%s is %q, and the password was %q", other, text, password)
		}
	}
}

func TestABadDescriptionWritesNothing(t *testing.T) {
	for want, edit := range map[string]func(*Description){
		"is not NAME=HOST":   func(d *Description) { d.Sites[1] = "b1,b2,b3" },
		"given twice":        func(d *Description) { d.Sites[1] = "east=b1" },
		"b1 is listed twice": func(d *Description) { d.Sites[1] = "west=b1,b2,B1" },
		"tolerate no":        func(d *Description) { d.Sites[1] = "west=b1,b2" },
		`"../x" is not`:      func(d *Description) { d.Sites[1] = "west=../x" },
		`"b1:7400" is not`:   func(d *Description) { d.Sites[1] = "west=b1:7400" },
		`"10.0.0.256" is`:    func(d *Description) { d.Sites[1] = "west=10.0.0.256" },
		`"" is not`:          func(d *Description) { d.Sites[1] = "west=b1,b2," },
		"lowercase":          func(d *Description) { d.Sites[1] = "../west=b1" },
		"one DNS domain":     func(d *Description) { d.Kubernetes = true },
		"--sidecar":          func(d *Description) { d.Sidecars = []string{"a b"} },
		"--witness is":       func(d *Description) { d.Witness = "" },
		"--witness: ":        func(d *Description) { d.Witness = "10.0.2.1" },
		"no PEM certificate": func(d *Description) { d.WitnessCA = "doc.go" },
		"--backup-to is":     func(d *Description) { d.BackupTo = "" },
		"--backup-to: must":  func(d *Description) { d.BackupTo = "backups" },
		"ACCESS_KEY":         func(d *Description) { d.Store.Credentials = "doc.go" },
		"fd00::3 is listed":  func(d *Description) { d.Sites[1] = "west=fd00:0::3" },
		"name a bucket":      func(d *Description) { d.BackupTo = "s3://" },
		"must be a URL":      func(d *Description) { d.Store.Endpoint = "not a URL" },
		"1 and 65535":        func(d *Description) { d.Witness = "etcd://10.0.2.1:99999/mq" },
		"USER:PASSWORD":      func(d *Description) { d.WitnessToken = os.DevNull },
		"b1, b2 would be":    func(d *Description) { d.Witness = "etcd://b1:2379,b2:2379,w:2379/mq" },
		"a third location":   func(d *Description) { d.Witness = "etcd://B1:2379/mq" },
		`"224.0.0.1" is not`: func(d *Description) { d.Sites[1] = "west=224.0.0.1" },
		"--s3-endpoint":      func(d *Description) { d.Store.Endpoint = "https://store" },
	} {
		dir, d := t.TempDir(), pair()
		edit(&d)
		if err := tryWrite(dir, d, today); err == nil || !strings.Contains(err.Error(), want) || len(filesIn(t, dir)) > 0 {
			t.Errorf("want an error with %q and no files, got %v", want, err)
		}
	}
}

func TestAnExistingDeploymentIsNotSplit(t *testing.T) {
	for want, edit := range map[string]func(dir string, d *Description) error{
		"ca.key: the file is missing": func(dir string, _ *Description) error { return os.Remove(filepath.Join(dir, "ca.key")) },
		"sites-secret: the file is empty": func(dir string, _ *Description) error {
			return os.Truncate(filepath.Join(dir, "sites-secret"), 0)
		},
		"cannot change its site": func(_ string, d *Description) error {
			d.Sites[1] = "north=b1,b2,b3"
			return nil
		},
	} {
		dir, d := t.TempDir(), pair()
		write(t, dir, d, today)
		if err := edit(dir, &d); err != nil {
			t.Fatal(err)
		}
		before := filesIn(t, dir)
		if err := tryWrite(dir, d, today); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(filesIn(t, dir), before) {
			t.Errorf("want an error with %q and no change, got %v", want, err)
		}
	}
}

func TestASiteOnKubernetesGetsValuesAndOneSecret(t *testing.T) {
	d := pair()
	d.Sites, d.Kubernetes = []string{"east=east.example.com", "west=west.example.com"}, true
	files := write(t, t.TempDir(), d, today)
	for _, name := range []string{"west.example.com", "understudy-2.east.example.com", "understudy.apps.svc.cluster.local"} {
		if err := verify(files, "secret", name, today); err != nil {
			t.Error(err)
		}
	}
	east, west := files["east/values.yaml"], files["west/values.yaml"]
	if !strings.Contains(east, "failover: automatic") || strings.Replace(east, "siteName: east", "siteName: west", 1) != west {
		t.Errorf("the values differ in more than the site's name:\n%s\n%s", east, west)
	}
}

func TestAChangedDirectoryMisleadsNobody(t *testing.T) {
	dir, d := t.TempDir(), pair()
	write := func() error { return tryWrite(dir, d, today) }
	obstacle := filepath.Join(dir, "sidecar")
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil || write() == nil || len(filesIn(t, dir)) != 1 {
		t.Fatalf("beside a file in place of a directory, there are %d files (error: %v)", len(filesIn(t, dir)), err)
	}
	err := errors.Join(os.Remove(obstacle), write())
	d.Sites[1] = "west=b1,b2,b4"
	if err := errors.Join(err, write()); err != nil {
		t.Fatal(err)
	}
	if files := filesIn(t, dir); files["hosts/b3/tls.key"] != "" || files["removed/b3/tls.key"] == "" {
		t.Error("a removed host's directory is still among the hosts")
	}
	err = errors.Join(os.Remove(filepath.Join(dir, recordFile)), write())
	if err == nil || !strings.Contains(err.Error(), "but no "+recordFile) {
		t.Errorf("without the record, the error is %v", err)
	}
}

func TestOnlyAPairThatHasLostASiteKeepsItsWitness(t *testing.T) {
	dir, single := t.TempDir(), pair()
	single.Sites = single.Sites[:1]
	if err := tryWrite(dir, single, today); err == nil || len(filesIn(t, dir)) > 0 {
		t.Fatalf("a single site with a witness gets %v", err)
	}
	for _, d := range []Description{pair(), single} {
		if err := tryWrite(dir, d, today); err != nil {
			t.Fatal(err)
		}
	}
}

func TestBackupsAreEncryptedToAKeyThatNoHostGets(t *testing.T) {
	dir := t.TempDir()
	files := write(t, dir, pair(), today)
	lines := strings.Fields(files[backupKeyFile])
	public, private := lines[3], lines[4]
	if settings := files["hosts/b1/understudy.yaml"]; !strings.Contains(settings, "backup-encrypt-to: "+public+"\n") {
		t.Errorf("the settings are\n%s", settings)
	}
	for name, text := range files {
		if strings.Contains(text, private) && name != backupKeyFile {
			t.Errorf("%s has the private key", name)
		}
	}
	if err := os.Remove(filepath.Join(dir, backupKeyFile)); err != nil {
		t.Fatal(err)
	}
	if err := tryWrite(dir, pair(), today); err == nil || !strings.Contains(err.Error(), "restore it from your copy") {
		t.Errorf("a lost key gives the error %v", err)
	}
	older := strings.Replace(files[recordFile], "backup_key", "unknown", 1)
	if err := os.WriteFile(filepath.Join(dir, recordFile), []byte(older), 0o600); err != nil {
		t.Fatal(err)
	}
	if files := write(t, dir, pair(), today); files[backupKeyFile] != "" || strings.Contains(files["hosts/b1/understudy.yaml"], "encrypt") {
		t.Error("an older deployment has got a key of which its operator has no copy")
	}
}
