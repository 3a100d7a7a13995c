package deployment

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// This file gives each target a certificate: of the deployment's CA, or one that the operator provides.

func (w *writer) keepAuthority() (err error) {
	if w.certificates == "" {
		return w.keepGenerated()
	}
	provided, err := readAuthority(filepath.Join(w.certificates, "ca.crt"))
	if err != nil {
		return fmt.Errorf("--certificates: %w", err)
	}
	w.shared["ca.crt"] = provided
	if step := w.rotate["ca"]; step != "" && w.exists("ca.key") { // the operator's CA is the generated one's successor
		generated := w.keepShared("ca.crt", nil)
		w.rotating["ca"] = step
		w.shared["ca.crt"] = joined(generated, provided)
		if step == stepAdd {
			w.authority, err = tls.X509KeyPair(generated, w.keepShared("ca.key", nil))
			w.fail("ca.key", err)
		}
	}
	return w.err
}

func (w *writer) keepGenerated() (err error) {
	key := w.rotated("ca", "ca.key", newKey)
	w.shared["ca.crt"] = w.rotated("ca", "ca.crt", func() ([]byte, error) {
		if next := w.files[rotationFile("ca.key", "new")]; next != nil {
			return newAuthority(next, w.now)
		}
		return newAuthority(key, w.now)
	})
	w.authority, err = tls.X509KeyPair(w.shared["ca.crt"], key) // the first of each
	w.fail("ca.key", err)
	return w.err
}

// addTarget adds the shared files, and a certificate for some names.
func (w *writer) addTarget(dir, password string, names []string) error {
	certify := w.issueFor
	if w.authority.Leaf == nil {
		certify = w.readProvided
	}
	certificate, key, err := certify(dir, names)
	if err != nil {
		return err
	}
	if err := w.verify(certificate, key, names, w.shared["ca.crt"]); err != nil {
		return fmt.Errorf("--certificates: the certificate for %s: %w", filepath.Base(dir), err)
	}
	trusted, err := os.ReadFile(filepath.Join(w.path, "sidecar", "ca.crt"))
	if err == nil && w.certificates != "" && w.verify(certificate, key, names, trusted) != nil {
		return fmt.Errorf("--certificates: no client trusts the CA of %s yet. First rotate ca, or add that CA to your ca.crt alone",
			filepath.Base(dir))
	}
	w.add(dir, w.shared)
	w.add(dir, map[string][]byte{"tls.crt": certificate, "tls.key": key, password: w.password})
	return nil
}

// issueFor returns a new certificate. The key stays, so that no copy in progress pairs two that differ.
func (w *writer) issueFor(dir string, names []string) (certificate, key []byte, err error) {
	key = w.keep(filepath.Join(dir, "tls.key"), newKey)
	certificate, err = issue(w.authority, key, names, w.now)
	w.fail(filepath.Join(dir, "tls.key"), err)
	return certificate, key, w.err
}

func (w *writer) readProvided(dir string, _ []string) (certificate, key []byte, err error) {
	stem := filepath.Join(w.certificates, filepath.Base(dir))
	certificate, err = textfile.ReadPEM(stem + ".crt")
	key, keyErr := textfile.ReadPEM(stem + ".key")
	if err = errors.Join(err, keyErr); err != nil {
		return nil, nil, fmt.Errorf("--certificates: %w", err)
	}
	return certificate, key, nil
}

// verify applies the checks of a client, and notes when the certificate expires.
func (w *writer) verify(certificate, key []byte, names []string, trusted []byte) error {
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: w.now}
	o.Roots.AppendCertsFromPEM(trusted)
	o.Intermediates.AppendCertsFromPEM(certificate)
	for _, name := range names {
		o.DNSName = strings.Replace(name, "*", release+"-1", 1)
		if _, err := pair.Leaf.Verify(o); err != nil {
			return err
		}
	}
	if w.expires.IsZero() || pair.Leaf.NotAfter.Before(w.expires) {
		w.expires = pair.Leaf.NotAfter
	}
	return nil
}
