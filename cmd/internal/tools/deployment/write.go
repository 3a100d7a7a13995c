package deployment

import (
	"bytes"
	"crypto/rand"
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

	"filippo.io/age"

	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/secretfile"
	"github.com/understudy-mq/understudy/internal/textfile"
)

// Result describes a written deployment.
type Result struct {
	Directory string `json:"directory"`
	// Targets are the directories of the hosts, or of the sites for Kubernetes, relative to Directory.
	Targets []string  `json:"targets"`
	Renewed bool      `json:"renewed"` // the directory had a deployment, whose secrets were kept
	Expires time.Time `json:"certificates_expire"`
	Changes []Change  `json:"changes"`
	// Rotating has the step of each secret that is being replaced.
	Rotating map[string]string `json:"rotating,omitempty"`
}

// record has the hosts that each site has ever had. A node's id is its position, from 1, so no id is used twice.
type record struct {
	Kubernetes bool                `json:"kubernetes"`
	Hosts      map[string][]string `json:"hosts"`
	// Former has those of Hosts that the last write has not listed.
	Former []string `json:"former,omitempty"`
	// BackupKey is the public key to which backups are encrypted. A deployment of 0.7.0 has none.
	BackupKey string `json:"backup_key,omitempty"`
	// Rotating has the step of each secret that is being replaced.
	Rotating map[string]string `json:"rotating,omitempty"`
	// Digests identify the files of those secrets, which are random and so cannot be guessed from them.
	Digests map[string]string `json:"digests,omitempty"`
}

type writer struct {
	*Description
	*directory
	sites     []site
	record    record
	now       time.Time
	authority authority
	password  []byte
	shared    map[string][]byte // the files that every node gets
	targets   []string
	own       map[string]map[string]string // the operator's settings, by host
	rotating  map[string]string            // the steps that rotated has taken
	expires   time.Time                    // of the first certificate to do so

	arrivals   map[string]string // the action of each new target
	departures []Change
}

// ignored keeps Git from adding the secrets.
const ignored = "*\n!.gitignore\n!" + descriptionFile + "\n!" + recordFile + "\n"

// Plan is a deployment that is ready to be written.
type Plan struct {
	Result
	w *writer
}

// Prepare reads the description in a directory, changes it by the fields of flags that are set, and makes the files in memory.
func Prepare(path string, flags Description, now time.Time) (*Plan, error) {
	if path == "" { // an unset variable would put the secrets into the working directory
		return nil, console.Usagef("the directory's name is empty")
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	f, err := openFile(path, flags)
	if err != nil {
		return nil, console.Usage(err)
	}
	d, err := f.decode()
	if err != nil {
		return nil, console.Usage(err)
	}
	w := &writer{Description: &d, directory: &directory{path: path, files: map[string][]byte{}}, now: now}
	w.rotating, w.own = map[string]string{}, map[string]map[string]string{}
	w.arrivals = map[string]string{}
	if err := w.makeFiles(); err != nil && w.err == nil {
		return nil, console.Usage(f.explain(err))
	} else if err != nil {
		return nil, err
	}
	if f.edited != nil {
		w.files[descriptionFile] = f.edited
	}
	result := Result{Directory: path, Targets: w.targets, Renewed: w.complete, Expires: w.expires, Changes: w.changes(), Rotating: d.rotate}
	return &Plan{result, w}, nil
}

func (w *writer) makeFiles() (err error) {
	if w.sites, err = w.parse(); err != nil {
		return err
	}
	for _, step := range []func() error{
		w.readRecord, w.recordHosts, w.readInputs, w.keepAuthority, w.keepSecrets, w.keepBackupKey, w.checkRotation,
		w.addNodes, w.addClients, w.checkRecord,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	if rules, _ := os.ReadFile(filepath.Join(w.path, ".gitignore")); !bytes.Contains(textfile.Decode(rules), []byte(ignored)) {
		w.files[".gitignore"] = bytes.TrimLeft(joined(rules, []byte(ignored)), "\n")
	}
	return nil
}

// Write saves the files.
func (p *Plan) Write() error {
	w := p.w
	text, _ := json.MarshalIndent(w.record, "", "  ") // strings cannot fail
	for _, c := range w.departures {                  // so that no loop over the targets copies secrets to them
		if !slices.Contains(w.targets, c.Target) && filepath.IsLocal(c.Target) && w.exists(c.Target) {
			w.removed = append(w.removed, c.Target)
		}
	}
	return w.save(append(text, '\n'))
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

func (w *writer) readRecord() error {
	w.record = record{Kubernetes: w.Kubernetes, Hosts: map[string][]string{}, Digests: map[string]string{}}
	text, err := os.ReadFile(filepath.Join(w.path, recordFile))
	if w.complete = err == nil; errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(textfile.Decode(text), &w.record)
	}
	w.fail(recordFile, err)
	if w.err == nil && (w.record.Kubernetes != w.Kubernetes || len(w.record.Hosts) == 0) {
		return console.Usagef("%s has another kind of deployment: check --kubernetes, or choose another directory", w.path)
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
	form := "NAME:SECRET"
	if strings.HasPrefix(w.Witness, "consul") {
		form = "TOKEN"
	}
	if _, err := secretfile.Login(w.shared["witness-token"], form); err != nil {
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

func (w *writer) keepSecrets() error {
	w.password = w.keepShared("password", newSecret)
	for _, name := range []string{"sites-secret", "peer-secret"} {
		w.shared[name] = w.rotated(name, name, newSecret)
	}
	return w.err
}

// keepBackupKey adds the private key of the backups, which no host gets. An older deployment gets none by itself: the
// operator's copy of the directory would lack it, and the new backups could be restored by nobody.
func (w *writer) keepBackupKey() error {
	if !w.exists(backupKeyFile) && w.complete && w.record.BackupKey == "" {
		return nil
	}
	text := w.rotated("backup-key", backupKeyFile, func() ([]byte, error) {
		public, private, err := backup.GenerateKey()
		return fmt.Appendf(nil, "# public key: %s\n%s\n", public, private), err
	})
	lines, textErr := secretfile.Tokens(text)
	key, err := age.ParseX25519Identity(strings.Join(lines[:min(len(lines), 1)], ""))
	if textErr != nil || err != nil { // the error may quote the key
		w.fail(backupKeyFile, errors.New("it does not begin with a key of understudy backup generate-key"))
		return w.err
	}
	w.record.BackupKey = key.Recipient().String()
	return w.err
}
