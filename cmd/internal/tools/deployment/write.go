package deployment

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/textfile"
	"github.com/understudy-mq/understudy/internal/tokenfile"
)

// Result describes a written deployment.
type Result struct {
	Directory string `json:"directory"`
	// Targets are the directories of the hosts, or of the sites for Kubernetes, relative to Directory.
	Targets []string  `json:"targets"`
	Renewed bool      `json:"renewed"` // the directory had a deployment, whose secrets were kept
	Expires time.Time `json:"certificates_expire"`
}

// record has the hosts that each site has ever had. A node's id is its position, from 1, so no id is used twice.
type record struct {
	Kubernetes bool                `json:"kubernetes"`
	Hosts      map[string][]string `json:"hosts"`
}

type writer struct {
	*Description
	*directory
	sites     []site
	record    record
	now       time.Time
	authority tls.Certificate
	password  []byte
	shared    map[string][]byte // the files that every node gets
	targets   []string
}

// Write creates a deployment's files in a directory, or updates those of an earlier call.
func Write(path string, d Description, now time.Time) (Result, error) {
	sites, err := d.parse()
	if path == "" { // an unset variable would put the secrets into the working directory
		err = errors.New("the directory's name is empty")
	}
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return Result{}, console.Usagef("%w", err)
	}
	w := &writer{Description: &d, directory: &directory{path: path, files: map[string][]byte{}}, sites: sites, now: now}
	for _, step := range []func() error{w.readRecord, w.readInputs, w.keepSecrets, w.addNodes, w.addClients, w.checkRecord} {
		if err := step(); err != nil {
			return Result{}, err
		}
	}
	text, _ := json.MarshalIndent(w.record, "", "  ") // strings cannot fail
	result := Result{Directory: path, Targets: w.targets, Renewed: w.complete, Expires: now.Add(certificateLife - clockSlack)}
	if err := w.save(append(text, '\n')); err != nil {
		return result, err
	}
	return result, w.setAsideRemoved()
}

// checkRecord refuses to change a node's settings without the record, because the nodes would get other ids. An
// interrupted first run has written the same settings.
func (w *writer) checkRecord() error {
	if len(w.record.Hosts) == 1 && w.Witness != "" && w.Witness != None { // a pair keeps its witness while one site is lost
		return console.Usagef("--witness needs a second --site")
	}
	for name, text := range w.files {
		old, err := os.ReadFile(filepath.Join(w.path, name))
		if !w.complete && filepath.Ext(name) == ".yaml" && err == nil && !bytes.Equal(old, text) {
			return console.Usagef("%s has other settings, but no %s: restore that from your copy, or choose another directory", w.path, recordFile)
		}
	}
	return nil
}

// setAsideRemoved moves the directories of former hosts, so that no loop over the hosts copies secrets to them.
func (w *writer) setAsideRemoved() error {
	for _, hosts := range w.record.Hosts {
		for _, host := range hosts {
			from, to := filepath.Join(w.path, "hosts", host), filepath.Join(w.path, "removed", host)
			if _, err := os.Stat(from); err != nil || checkHost(host) != nil || slices.Contains(w.targets, filepath.Join("hosts", host)) {
				continue
			}
			if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.RemoveAll(to), os.Rename(from, to)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *writer) readRecord() error {
	w.record = record{Kubernetes: w.Kubernetes, Hosts: map[string][]string{}}
	text, err := os.ReadFile(filepath.Join(w.path, recordFile))
	if w.complete = err == nil; errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, &w.record)
	}
	w.fail(recordFile, err)
	if w.err == nil && (w.record.Kubernetes != w.Kubernetes || len(w.record.Hosts) == 0) {
		return console.Usagef("%s has another kind of deployment: check --kubernetes, or choose another directory", w.path)
	}
	for _, s := range w.sites {
		for name, hosts := range w.record.Hosts {
			if at := slices.IndexFunc(s.hosts, func(h string) bool { return slices.Contains(hosts, h) }); at >= 0 && name != s.name {
				return console.Usagef("%s belongs to site %s in %s: a host cannot change its site", s.hosts[at], name, w.path)
			}
		}
	}
	return w.err
}

// readInputs reads the files that the description names.
func (w *writer) readInputs() error {
	if _, err := w.Store.Read(); err != nil {
		return console.Usagef("%w", err)
	}
	w.shared = map[string][]byte{}
	for _, x := range []struct{ flag, path, name string }{
		{"witness-ca", w.WitnessCA, "witness-ca.crt"}, {"witness-token-file", w.WitnessToken, "witness-token"},
		{"s3-ca", w.Store.CA, "s3-ca.crt"}, {"s3-credentials-file", w.Store.Credentials, "s3-credentials"},
	} {
		read := os.ReadFile
		if strings.HasSuffix(x.name, ".crt") {
			read = readAuthority
		}
		if x.path != "" {
			text, err := read(x.path)
			if err != nil {
				return console.Usagef("--%s: %w", x.flag, err)
			}
			w.shared[x.name] = text
		}
	}
	if w.WitnessToken == "" {
		return nil
	}
	lines := tokenfile.Parse(w.shared["witness-token"])
	if len(lines) == 0 || (!strings.HasPrefix(w.Witness, "consul") && !strings.Contains(lines[0], ":")) {
		return console.Usagef("--witness-token-file must hold Consul's token, etcd's USER:PASSWORD, or S3's ACCESS_KEY:SECRET_KEY")
	}
	return nil
}

func readAuthority(path string) ([]byte, error) {
	text, err := textfile.ReadPEM(path)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(text) {
		err = fmt.Errorf("%s has no PEM certificate", path)
	}
	return text, err
}

func newSecret() ([]byte, error) { return []byte(rand.Text() + rand.Text() + "\n"), nil }

func (w *writer) keepSecrets() (err error) {
	key := w.keepShared("ca.key", newKey)
	certificate := w.keepShared("ca.crt", func() ([]byte, error) { return newAuthority(key, w.now) })
	w.authority, err = tls.X509KeyPair(certificate, key)
	w.fail("ca.key", err)
	w.password = w.keepShared("password", newSecret)
	w.shared["ca.crt"] = certificate
	w.shared["sites-secret"] = w.keepShared("sites-secret", newSecret)
	w.shared["peer-secret"] = w.keepShared("peer-secret", newSecret)
	return w.err
}

// addTarget adds the shared files and a new certificate. The key stays, so that no copy in progress pairs two that differ.
func (w *writer) addTarget(dir, password string, names []string) {
	key := w.keep(filepath.Join(dir, "tls.key"), newKey)
	certificate, err := issue(w.authority, key, names, w.now)
	w.fail(filepath.Join(dir, "tls.key"), err)
	w.add(dir, w.shared)
	w.add(dir, map[string][]byte{"tls.crt": certificate, password: w.password})
}
